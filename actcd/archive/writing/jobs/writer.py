"""WriterActor: begins and ends the sessions of a writer, and knows its state."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Final, final, override

from actcd.actors.runtime.actor import NodeActor
from actcd.archive.errors import BrokenTimeline, OtherHistory
from actcd.archive.timelines.identity import UnusableArchive
from actcd.archive.timelines.writer_lock import WriterProgress
from actcd.archive.writing.error_log import ErrorLog
from actcd.archive.writing.events import Received
from actcd.archive.writing.jobs import messages as m
from actcd.archive.writing.jobs.lock import LockActor
from actcd.archive.writing.jobs.probe import ProbeActor
from actcd.archive.writing.jobs.receive import Uncomparable
from actcd.archive.writing.jobs.session import Session
from actcd.archive.writing.options import Status
from actcd.archive.writing.source import Borrowed
from actcd.client.errors import Unavailable

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.actor import Dispatcher
    from actcd.archive.writing.jobs.job import World

STOP_S: Final = 10.0
"""Time for the last changes when the recording is stopped."""
_OUTAGE_S_MIN: Final = 5.0
"""The end of an outage of this length ends the pauses of uploads. Shorter ones cause only short pauses, and may recur
without end."""
_STANDBY_REPORT_MS: Final = 15_000
"""A writer that stands by reports at least this often. Otherwise its lag grows."""


@final
class WriterActor(NodeActor[object]):
    """Coordinates the jobs. It never blocks on the store or the bucket, so it can always report its status.

    Owns: the session with its buffer of changes, and the errors of all jobs. Tells: the jobs. Fails when: never by
    itself; an archive that is refused ends it with that error.
    """

    def __init__(
        self, dispatcher: Dispatcher, world: World, process: str, ended: Callable[[Exception | None], None]
    ) -> None:
        """*process* is a new random name. *ended* is called once, after Stop or with the reason of a refusal."""
        super().__init__(dispatcher)
        self._world = world
        self._process = process
        self._ended: Callable[[Exception | None], None] | None = ended
        self._errors = ErrorLog(world.logger, world.clocks)
        self._lock_source = Borrowed(world.source)
        self._session: Session | None = None
        self._number = 0
        self._progress = WriterProgress()
        self._is_broken = self._is_stopping = False
        self._refusal: UnusableArchive | None = None
        self._idle: Status | None = None
        """The state when the last session ended, or another writer was last seen; None before that."""
        self._lag_from_ms = world.clocks().monotonic_ms
        """The monotonic time from which the lag of that state grows."""

    @override
    def setup(self) -> None:
        world = self._world
        if world.objects.open_endpoint:
            world.logger.warning("the archive is reached without TLS", endpoint=world.objects.open_endpoint)
        self._lock = world.host.spawn(
            LockActor, world._replace(source=self._lock_source), self.actor_ref.tell, self._process
        )

    @override
    def handle(self, message: object) -> None:
        match message:
            case m.OfSession():
                if self._session is not None and message.session == self._number:
                    self._pass_on(self._session, message.message)
            case m.Report():
                message.reply.set_result(self._status())
            case m.Acquired() if not self._is_stopping:
                self._begin(message)
            case m.StandingBy():
                self._stand_by(message)
            case m.Displaced():
                self._is_broken = False
                self._close()
            case m.Failed(error=UnusableArchive() as refusal):
                self._refusal = refusal
                self._stop()
            case m.Failed(error=BrokenTimeline()) if self._session is not None:
                self._fail(self._session, message)
            case m.Failed() if not self._is_stopping:
                self._errors.note(message.job, message.error, delays_backup=message.delays_backup)
                if self._session is None:
                    self._errors.keep_only(message.job)
                self._lag_from_ms = min(self._lag_from_ms, self._world.clocks().monotonic_ms)
            case m.Recovered():
                self._errors.clear(message.job)
                if self._session is not None and message.failed_for_s >= _OUTAGE_S_MIN:
                    self._session.retry_uploads()
            case m.Stop(is_overdue=False):
                self._stop()
            case m.Stop() | m.Released():
                ended, self._ended = self._ended, None
                if ended is not None:
                    ended(self._refusal)
        if self._session is not None and self._session.is_ending and self._session.is_flushed:
            self._close()

    def _status(self) -> Status:
        errors = self._errors
        if self._session is not None:
            found = self._session.status()
        elif self._idle is None and len(errors):  # the archive may have been behind long before this start
            found = Status(lag_s=inf)
        else:
            idle, waited_ms = self._idle or Status(), max(self._world.clocks().monotonic_ms - self._lag_from_ms, 0)
            found = idle._replace(lag_s=idle.lag_s + waited_ms / 1000)
        return found._replace(error=errors.current, failing_count=len(errors), failure_count=errors.failure_count)

    def _begin(self, start: m.Acquired) -> None:
        self._errors.clear()
        self._number = number = self._number + 1
        self._is_broken = False
        tell = self.actor_ref.tell
        self._session = Session(self._world, start, self._errors, lambda message: tell(m.OfSession(number, message)))

    def _stand_by(self, seen: m.StandingBy) -> None:
        self._errors.clear()
        self._idle = Status(lag_revisions=seen.lag_revisions, revision=seen.revision, timeline=seen.timeline)
        next_ms = self._world.clocks().monotonic_ms + _STANDBY_REPORT_MS
        self._lag_from_ms = next_ms if seen.behind_since_ms is None else seen.behind_since_ms

    def _pass_on(self, session: Session, message: object) -> None:
        try:
            session.handle(message)
        except (OtherHistory, Unavailable) as error:
            message = m.Failed("session", error)
        if isinstance(message, m.Recovered):
            self._errors.clear(message.job)
        elif isinstance(message, m.Failed):
            self._fail(session, message)
        if not isinstance(message, Received) and session.progress != self._progress:
            self._progress = session.progress
            self._lock.tell(self._progress)

    def _fail(self, session: Session, failed: m.Failed) -> None:
        """Record the failure of a job. End the session if the store has changed, or another writer may do better."""
        error = failed.error
        if isinstance(error, UnusableArchive):
            self._refusal = error
            self._stop()
        elif isinstance(error, OtherHistory | Uncomparable):
            if isinstance(error, OtherHistory) and not session.is_ending:
                self._world.logger.warning("the store's history is not that of the archive", reason=str(error))
                self._is_broken = isinstance(error, BrokenTimeline)
            session.end()
        elif not session.is_ending or failed.job == "changes":
            self._errors.note(failed.job, error, delays_backup=failed.delays_backup)
            if isinstance(error, Unavailable) and failed.job in {ProbeActor.name, "session"} and session.is_flushed:
                session.end()

    def _stop(self) -> None:
        if not self._is_stopping:
            self._is_stopping = True
            self._lock_source.close()
            self._world.host.later(STOP_S, self.actor_ref, m.Stop(is_overdue=True))
            if self._session is None:
                self._lock.tell(m.Release(WriterProgress(), is_last=True))
            else:
                self._session.end()

    def _close(self) -> None:
        """End the session, and let LockActor release the lock."""
        session, self._session = self._session, None
        if session is not None:
            session.close()
            self._idle, self._lag_from_ms = session.status()._replace(writing=False), self._world.clocks().monotonic_ms
            self._progress = WriterProgress()
            self._lock.tell(m.Release(session.progress, self._is_broken, self._is_stopping))

    @override
    def teardown(self) -> None:
        self._lock_source.close()
        if self._session is not None:
            self._session.close()
