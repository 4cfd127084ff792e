"""ArchiveActor: records every change of the store into an archive, from which any moment can be restored.

    extensions:
    - actor: "actcd.extensions.archive:ArchiveActor"
      options: {to: "s3://backups/etcd", every-s: 1}

The recording runs in a process of its own (archive/writing/child_process.py), whose calls this actor forwards. If
several members have this extension, one of them writes, and another one takes over when it ends.
"""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
from contextlib import suppress
from dataclasses import dataclass, field
from multiprocessing.connection import Connection
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final, NamedTuple, final, override

from pykka import ActorDeadError

from actcd.actors.extensions.option_files import options_working_dir
from actcd.archive.buckets.places import read_place
from actcd.archive.errors import ArchiveError
from actcd.archive.format.encryption import Recipients
from actcd.archive.format.layout import codecs
from actcd.archive.timelines.retention import Policy
from actcd.archive.writing.messages import Answer, Call, Close, Ended, Failed, Log, Open, Start
from actcd.archive.writing.options import BASE_EVERY_S, EVERY_S, Options, Status
from actcd.archive.writing.source import CALLS
from actcd.core.extension_faults import HANGS_AFTER_S
from actcd.core.metrics import Sample
from actcd.extension import CallResult, ExtensionActor, StreamEnded, StreamMessage
from actcd.files.owners import make_folder
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.core.seats.recovery import Predecessor
    from actcd.extension import Founding

STOP_S: Final = 2.0
"""Time for the last changes when the member stops. The process goes on alone if it needs longer."""
AGAIN_S: Final = 60.0
"""Pause after an archive was refused, for example because it is that of another cluster."""
BATCHED_EVERY_S_MIN: Final = 0.2
"""Shorter intervals leave no time for the delay of a batched watch."""
WORK: Final = "archive"
_KEPT: Final = Policy()


class Flush:
    """Sent to itself: send the accumulated messages to the process."""


class Begin:
    """Sent to itself: start the process."""


class FromProcess(NamedTuple):
    """A message of the process; None: it has ended."""

    message: object


class _NotGiven(tuple[str, ...]):
    """The default of a list. It differs from an empty one in the file, as a template without values leaves it."""

    __slots__ = ()


@dataclass(frozen=True)
class ArchiveOptions:
    """Where the archive is, and how often it is written."""

    to: Annotated[str, Input.PLACE]
    """A folder, s3://BUCKET/PREFIX, gs:// or az://. Credentials are taken from the member's environment."""
    every_s: Annotated[float, Input.DURATION] = EVERY_S
    """Changes reach the archive within this time."""
    base_every_s: Annotated[float, Input.DURATION] = BASE_EVERY_S
    """Time between copies of the whole store, from which restores start."""
    work_dir: Annotated[str, Input.WRITTEN_PATH] = ""
    """For temporary files of the size of the store; by default, the system's folder."""
    encrypt_to: tuple[str, ...] = _NotGiven()
    """Public keys of age, or files with them."""
    prune: bool = False
    """Whether the writer removes old segments each hour, according to the options of `policy`."""
    keep_days: float = _KEPT.detail
    keep_hourly_days: float = _KEPT.hourly
    keep_daily_days: float = _KEPT.daily
    keep_weekly_days: float = _KEPT.weekly
    restore_on_start: bool = field(default=False, compare=False)
    """Whether a single member without data, or the first of empty seats, restores the last state of the archive."""
    restore_bump_revision: Annotated[int | None, Input.NUMBER] = field(default=None, compare=False)
    """The value of --bump-revision for `restore_on_start`. By default, the revision rises as in any restore."""
    start_anew: bool = field(default=False, compare=False)
    """Whether a member without data may found an empty cluster although the archive has data, or with
    `restore_on_start`, although there is no archive."""

    @property
    def policy(self) -> Policy:
        """What pruning keeps."""
        return Policy(self.keep_days, self.keep_hourly_days, self.keep_daily_days, self.keep_weekly_days)

    def __post_init__(self) -> None:
        """Check the values, and that this Python can write an archive.  Raises ValueError."""
        if not self.to:
            raise ValueError("the option to must not be empty")
        try:
            place = read_place(self.to)
        except ArchiveError as error:
            raise ValueError(f"to: {error}") from error
        vars(self).update(to=place.resolved(options_working_dir()))
        if self.every_s <= 0 or self.base_every_s <= 0:
            raise ValueError("every-s and base-every-s must be more than 0")
        if not all(each >= 0 for each in (*self.policy, self.restore_bump_revision or 0)):  # also refuses NaN
            raise ValueError("the keep options and restore-bump-revision must not be negative or NaN")
        if self.policy != _KEPT and not self.prune:
            raise ValueError("the keep options need prune: true")
        if self.restore_bump_revision and not self.restore_on_start:
            raise ValueError("restore-bump-revision needs restore-on-start: true")
        if self.encrypt_to:
            try:
                Recipients(self.encrypt_to)
            except ArchiveError as error:
                raise ValueError(f"encrypt-to: {error}") from error
        elif not isinstance(self.encrypt_to, _NotGiven):
            raise ValueError("encrypt-to has no key, so nothing would be encrypted; give it one, or remove it")
        try:
            codecs()
        except ArchiveError as error:
            raise ValueError(str(error)) from error


@final
class ArchiveActor(ExtensionActor):
    """Calls the member for the process that writes the archive.

    Owns: the process.  Tells: the node.  Fails when: the process ends.
    """

    Options = ArchiveOptions

    @classmethod
    @override
    def before_founding(cls, options: ArchiveOptions, founding: Founding) -> None:
        from actcd.extensions.archive_start import guard_founding  # only needed without data

        restores, bump = options.restore_on_start, options.restore_bump_revision
        guard_founding(founding, options.to, restores=restores, bump=bump, starts_anew=options.start_anew)

    @classmethod
    @override
    def predecessor(
        cls, options: ArchiveOptions, cluster_ids: Sequence[int], given_up: Callable[[], bool]
    ) -> Predecessor | None:
        from actcd.extensions.archive_start import archived_cluster  # only needed for a new cluster

        return archived_cluster(options.to, cluster_ids, given_up)

    def setup(self) -> None:
        """Start the process."""
        self._options: ArchiveOptions = self.node.options
        self._process: subprocess.Popen[bytes] | None = None
        self._line: Connection | None = None
        self._tokens: dict[int, int] = {}
        """The process' token of each call, by the node's token."""
        self._streams: dict[int, int] = {}
        """The node's token of each stream, by the process' token."""
        self._outbox: list[NamedTuple] = []
        self._failure_count = 0
        if self._options.work_dir:
            with suppress(OSError):  # only bases need it, and each failed one is reported
                make_folder(Path(self._options.work_dir), None)
        self._begin()

    @override
    def handle(self, message: object) -> None:
        match message:
            case StreamMessage(token=token) if token in self._tokens:
                self._send(Answer(self._tokens[token], message.message))
            case StreamEnded(token=token) if token in self._tokens:
                self._streams.pop(self._tokens[token], None)
                self._send(Ended(self._tokens.pop(token), message.status.code, message.status.message))
            case CallResult(token=token) if token in self._tokens:
                answered, status = self._tokens.pop(token), message.status
                if message.response is None:
                    self._send(Ended(answered, status.code, status.message))
                else:
                    self._send(Answer(answered, message.response.SerializeToString()))
            case FromProcess() if self._process is not None:
                self._serve(message.message)
            case Flush():
                self._flush()
            case Begin():
                self._begin()
            case _:
                pass  # the leader is of no interest, and closed streams may still have messages

    def teardown(self) -> None:
        """End the process. It writes the changes that it has received."""
        self._end()

    def _begin(self) -> None:
        ours, its = socket.socketpair()
        with its:
            self._process = subprocess.Popen(  # noqa: S603 - actcd itself
                [sys.executable, "-P", "-m", "actcd.archive.writing.child_process", str(its.fileno())],
                pass_fds=[its.fileno()],
            )
        self._line = Connection(ours.detach())
        name = f"{self.node.member_name}-{self.node.member_id:x}"
        given = self._options
        policy = given.policy if given.prune else None
        options = Options(name, given.every_s, given.base_every_s, given.work_dir, given.encrypt_to, policy)
        self._line.send(Start(given.to, options._replace(has_restored_log=self.node.is_restored)))
        threading.Thread(target=_listen, args=(self._line, self._pass_on), daemon=True).start()

    def _pass_on(self, message: FromProcess) -> None:
        """Run on the listening thread. While the process reports, waiting for it in `_flush` is no hang."""
        self.node.allow_time(HANGS_AFTER_S)
        self.actor_ref.tell(message)

    def _end(self) -> None:
        self._flush()
        process, line = self._process, self._line
        self._process = self._line = None
        for token in self._streams.values():
            self.node.close(token)
        self._streams.clear()
        self._tokens.clear()
        if line is not None:
            with suppress(OSError), socket.fromfd(line.fileno(), socket.AF_UNIX, socket.SOCK_STREAM) as ours:
                ours.shutdown(socket.SHUT_RDWR)  # both threads that use the line notice it
        if process is not None:
            with suppress(subprocess.TimeoutExpired):
                process.wait(STOP_S)

    def _send(self, message: NamedTuple) -> None:
        """Queue a message for the process, until the messages now in the mailbox are handled."""
        if not self._outbox:
            self.actor_ref.tell(Flush())
        self._outbox.append(message)

    def _flush(self) -> None:
        """Send to the process. If it is slow, this actor waits, and the member keeps the changes for it."""
        messages, self._outbox = self._outbox, []
        if messages and self._line is not None:
            with suppress(OSError):  # the process has ended, which _listen notices
                self._line.send(messages)

    def _serve(self, message: object) -> None:
        match message:
            case Call():
                request, response = CALLS[message.method]
                token = self.node.call(message.method, request.FromString(message.request), response)
                self._tokens[token] = message.token
            case Open():
                token = self.node.open_stream(message.method, batched=self._options.every_s >= BATCHED_EVERY_S_MIN)
                self._tokens[token] = message.token
                self._streams[message.token] = token
                self.node.send(token, message.request, last=message.last)
            case Close():
                token = self._streams.pop(message.token, 0)
                if token:
                    self._tokens.pop(token, None)
                    self.node.close(token)
            case Status():
                self.node.publish([Sample(name, value, (self._options.to,)) for name, value in message.metrics()])
                if message.error or message.failing_count:
                    self.node.health.note_failure(WORK, message.error or "a job of the archive has failed")
                else:
                    self.node.health.note_success(WORK)
            case Log():
                fields = dict(message.fields)
                getattr(self.node.logger, message.level)(fields.pop("event"), **fields)
            case Failed():
                self.node.logger.error("the archive cannot be written", error=message.reason, wait_s=AGAIN_S)
                self.node.health.note_failure(WORK, message.reason)
                self._end()
                self._failure_count += 1  # no lag is reported, because the last known lag would hide the failure
                failures = {"failing_jobs": 1, "failures_total": self._failure_count}
                self.node.publish(
                    [Sample(f"actcd_archive_{name}", failures[name], (self._options.to,)) for name in failures]
                )
                self.node.later(AGAIN_S, Begin())
            case None:
                raise RuntimeError("the process that writes the archive has ended")


def _listen(line: Connection, tell: Callable[[FromProcess], None]) -> None:
    """Pass on the messages of the process, until it ends."""
    with suppress(ActorDeadError):
        with suppress(EOFError, OSError):
            while True:
                tell(FromProcess(line.recv()))
        tell(FromProcess(None))
