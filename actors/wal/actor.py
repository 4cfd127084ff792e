"""WalActor: writes the raft log and raft's snapshot files.

wal/write_scheduler.py decides the order of writes, and this actor performs them.

Everything that arrives during a sync is written and synced together. The first Append of a batch sends a marker to the
actor itself. Mailboxes keep their order, so when the marker arrives, everything sent before it is staged.

A sync may block for as long as the disk does. Therefore it never runs on the loop, which continues to serve requests,
but in the kernel or on a thread (wal/background_sync.py). If several clients write, the loop prepares the next batch
during this time. A single client waits only for this sync, so the loop stays awake for it, because waking up would
take longer.

A full disk is tolerated: a write without space leaves the log unchanged and is repeated on each tick. DiskSpaceActor
makes this rare. Any other failure ends the process, because a failed sync may have lost data.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, ClassVar, Final, NamedTuple, assert_never, final, override

from actcd.actors.messages.apply import EmptyStoreLog
from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.wal import Append, DropOldSegments, ObserveDiskFull, ObserveStalls, SaveSnapshot, WalMessage
from actcd.actors.messages.worker import Work
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.address import Delivery
from actcd.actors.wal.full_disk import FullDiskTracker
from actcd.actors.wal.stall_detector import StallDetector
from actcd.core.metrics import SYNC_BOUNDS_S, Histogram, Sample
from actcd.core.raft.messages import Snapshot  # noqa: TC001 - a compiled NamedTuple wants it when it runs
from actcd.wal.errors import DiskFull
from actcd.wal.write_scheduler import WriteScheduler

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    import structlog

    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.wal.background_sync import BackgroundSync
    from actcd.wal.log import WriteAheadLog
    from actcd.wal.snapshots import Snapshotter

SHORT_SYNC_S: Final = 0.001
"""The loop stays awake for syncs only while they take less than this many seconds."""

SLOW_SYNC_S = 1.0
"""Longer syncs are logged as warnings (etcd's threshold)."""

TEARDOWN_SYNC_S = 5.0
"""Maximum time to wait for a running sync at shutdown."""

STAGED_BYTES_MAX = 64 << 20
"""When more than this is staged, it is written without processing the rest of the mailbox first."""


_SYNCED: Final = 0
_SAVED: Final = 1
_REMOVED: Final = 2
_PREPARED: Final = 3
"""Tokens of the jobs of the syncer and the janitor."""


class _Flush:
    """Sent to the actor itself. All entries before it are staged when it arrives."""


class _SyncEnded(NamedTuple):
    """Sent to the actor itself: a sync in the kernel has finished."""

    error: OSError | None


class _Release(NamedTuple):
    """Sent back by ApplyActor: the store needs no entry before the *recorded* snapshot, even without its own log."""

    recorded: Snapshot


@final
class WalActor(NodeActor[WalMessage | Reply | _Flush | _SyncEnded | _Release]):
    """Makes the log durable.

    Owns: the open segment, the snapshot files. Tells: the receivers in a message's *after*; DiskSpaceActor, for each
    write without space and when there is space again; ApplyActor, before it releases a segment; the syncer. Fails
    when: a write or sync fails for any other reason.
    """

    needs_loop: ClassVar[bool] = True

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        log: WriteAheadLog,
        snapshots: Snapshotter,
        syncer: Address[Work],
        janitor: Address[Work],
        background: BackgroundSync | None,
        stall_s: float,
        clock: Clock,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*background* makes syncs in the kernel, watched by this actor's loop.

        *syncer* is a worker used only by this actor.

        *janitor* deletes files and preallocates segments, which takes many milliseconds. A sync of more than *stall_s*
        counts as stalled.
        """
        super().__init__(dispatcher)
        self._log = log
        self._snapshots = snapshots
        self._syncer = syncer
        self._janitor = janitor
        self._background = background
        self._clock = clock
        self._logger = logger
        self._order = WriteScheduler(log.hard_state)
        self._store: Address[EmptyStoreLog] | None = None
        self._flush_scheduled = False
        self._syncer_syncs = False
        self._has_unhandled_error = False
        """Whether a failed sync waits in the mailbox. A stop must not repeat it."""
        self._writing_since_s = 0.0
        self._stalls = StallDetector(stall_s, logger)
        self._full_disk = FullDiskTracker(self._order, logger)
        self._alone = False
        self._syncs_are_short = True
        self._written_bytes = 0
        self._write_times = Histogram(SYNC_BOUNDS_S)
        self._sync_times = Histogram(SYNC_BOUNDS_S)
        self._save_times = Histogram(SYNC_BOUNDS_S)

    def setup(self) -> None:
        """Let the loop watch for the end of syncs."""
        if self._background is not None:
            self._background.watch(self._notice_end)

    @override
    def handle(self, message: WalMessage | Reply | _Flush | _SyncEnded | _Release) -> None:
        match message:
            case Append():
                self._stage(message)
            case ObserveStalls():
                self._stalls.observer, self._alone = message
            case _Flush():
                self._flush_scheduled = False
                self._write()
            case _SyncEnded():
                self._has_unhandled_error = False
                self._finish_write(_timed(partial(self._log.synced, message.error), self._clock, self._writing_since_s))
                self._write()
            case Reply():
                self._handle_reply(message)
            case _Release():
                self._delete_replaced(message.recorded)
            case SaveSnapshot():
                self._store = message.store
                self._order.save(message.snapshot, installs=message.installs)
                self._save_next_file()
            case DropOldSegments():
                if segments := self._log.take_needless():
                    self._janitor.tell(Work(_REMOVED, partial(self._log.remove, segments), self.actor_ref))
            case ObserveDiskFull():
                self._full_disk.add_observer(message.observer)
            case Tick():
                if self._background is not None and self._background.busy:
                    self._background.poll()  # in case the loop missed the end of a sync
                self._try_again()
                self._full_disk.tick()
                self._stalls.tick(message.now_s, self._writing_since_s if self._order.writing else None)
            case Collect():
                message.reply_to.tell(Collected(message.round, self._samples()))
            case _:
                assert_never(message)

    def teardown(self) -> None:
        """Write everything staged, because a marker sent after the stop message is not delivered.

        If the syncer's thread is still using the log, it stays open, and staged entries are dropped. None of them has
        been acknowledged.
        """
        if self._background is not None:
            self._background.close()
            errors: list[OSError | None] = []
            self._background.ended = errors.append
            if not self._background.wait(TEARDOWN_SYNC_S) or any(errors):
                return
        if self._syncer_syncs or self._has_unhandled_error:
            return
        with suppress(DiskFull):
            if self._order.writing:
                self._order.written()
            while (batch := self._order.next_write()) is not None:
                self._log.append(batch.entries, batch.hard_state, batch.snapshot)
                self._log.sync()
                self._order.written()
        with suppress(DiskFull):
            self._log.close()

    def _stage(self, append: Append) -> None:
        must_sync, after = append.must_sync, append.after
        staged_bytes = self._order.stage(append.entries, append.hard_state, after, must_sync=must_sync)
        # A new commit index alone is not worth a write. It is written with the next entries, or on the next tick.
        worth_a_write = must_sync or after
        if staged_bytes >= STAGED_BYTES_MAX or (worth_a_write and self.actor_inbox.empty()):
            self._write()  # enough data, or no further messages to combine
        elif worth_a_write and not self._flush_scheduled:
            self._flush_scheduled = True
            self.actor_ref.tell(_Flush())

    def _write(self) -> None:
        """Write and sync batches, until a sync continues in the background or nothing is left."""
        while (batch := self._order.next_write()) is not None:
            started_s = self._writing_since_s = self._clock.monotonic_s()
            try:
                size_bytes = self._log.append(batch.entries, batch.hard_state, batch.snapshot)
            except DiskFull as error:
                self._refuse_write(error)
                return
            self._written_bytes += size_bytes
            self._write_times.observe(self._clock.monotonic_s() - started_s)
            if not batch.must_sync:
                self._finish_write(None)
            elif not self._log.waits_for_disk:
                self._finish_write(_timed(self._log.sync, self._clock))
            elif not self._begin_in_background(lone=len(batch.entries) == 1):
                self._syncer_syncs = True
                self._syncer.tell(Work(_SYNCED, partial(_timed, self._log.sync, self._clock), self.actor_ref))

    def _begin_in_background(self, *, lone: bool) -> bool:
        """Start a sync in the background, and stay awake for that of a *lone* entry.

        Return False if it must run elsewhere.
        """
        background, descriptor = self._background, self._log.descriptor
        if background is None or descriptor < 0:  # negative also if the log has more to do than a sync
            return False
        try:
            background.begin(descriptor)
        except OSError as error:
            self._logger.warning("the kernel rejects syncs; a thread makes them from now on", error=str(error))
            background.close()
            self._background = None
            return False
        # Several members may share a machine. If they polled, they would take the processors from each other.
        if lone and self._alone and self._syncs_are_short:
            background.stay_awake()
        return True

    def _notice_end(self, error: OSError | None) -> None:
        """Turn the end of a sync into a message to this actor, so that errors in processing it end the process."""
        self._has_unhandled_error = error is not None
        self._dispatcher.run_and_drain(lambda: self.actor_ref.tell(_SyncEnded(error)))

    def _handle_reply(self, message: Reply) -> None:
        if message.token == _SYNCED:
            self._syncer_syncs = False
            self._finish_write(message.outcome)
            self._write()
        elif message.token == _SAVED:
            self._finish_file(message.outcome)

    def _finish_write(self, outcome: object) -> None:
        """Continue after a sync. *outcome* is its duration in seconds, or an error."""
        self._stalls.end_write()
        if isinstance(outcome, DiskFull):
            self._refuse_write(outcome)  # the log has reverted the writes
            return
        batch = self._order.written()
        if isinstance(outcome, float):
            self._sync_times.observe(outcome)
            self._syncs_are_short = outcome < SHORT_SYNC_S
            if outcome > SLOW_SYNC_S:
                self._logger.warning("slow fdatasync", took_s=round(outcome, 3), expected_s=SLOW_SYNC_S)
        for waiting in batch.after:
            waiting.send()
        if batch.snapshot is not None:
            self._finish_snapshot(batch.snapshot)
        preparation = self._log.take_preparation()
        if preparation is not None:
            self._janitor.tell(Work(_PREPARED, preparation, self.actor_ref))

    def _refuse_write(self, error: DiskFull) -> None:
        self._order.write_refused()
        self._full_disk.note_refusal(error)

    def _samples(self) -> list[Sample]:
        return [
            Sample("etcd_disk_wal_write_bytes_total", self._written_bytes),
            Sample("etcd_disk_wal_write_duration_seconds", self._write_times.distribution()),
            # The time of a sync in the kernel includes the time until the loop processes its end.
            Sample("etcd_disk_wal_fsync_duration_seconds", self._sync_times.distribution()),
            Sample("etcd_snap_fsync_duration_seconds", self._save_times.distribution()),
            Sample("etcd_debugging_snap_save_total_duration_seconds", self._save_times.distribution()),
        ]

    def _save_next_file(self) -> None:
        snapshot = self._order.next_file()
        if snapshot is not None:
            job = partial(_timed, partial(self._snapshots.save, snapshot), self._clock)
            self._syncer.tell(Work(_SAVED, job, self.actor_ref))

    def _finish_file(self, outcome: object) -> None:
        if isinstance(outcome, DiskFull):
            self._order.file_refused()
            self._full_disk.note_refusal(outcome)
            return
        assert isinstance(outcome, float), outcome
        self._save_times.observe(outcome)
        self._order.file_saved()
        self._save_next_file()
        self._write()

    def _finish_snapshot(self, recorded: Snapshot) -> None:
        self._logger.info("saved raft snapshot", index=recorded.metadata.index, term=recorded.metadata.term)
        if self._store is not None and self._log.can_release(before=recorded.metadata.index):
            self._store.tell(EmptyStoreLog(Delivery(self.actor_ref, _Release(recorded))))
        else:
            self._delete_replaced(recorded)

    def _delete_replaced(self, recorded: Snapshot) -> None:
        """Delete what the snapshot *recorded* replaces: earlier segments, and files of older snapshots."""
        segments = self._log.release(before=recorded.metadata.index)
        job = partial(_remove, self._log, segments, self._snapshots, recorded)
        self._janitor.tell(Work(_REMOVED, job, self.actor_ref))

    def _try_again(self) -> None:
        self._order.room()
        self._save_next_file()
        self._write()


def _timed(write: Callable[[], object], clock: Clock, since_s: float | None = None) -> float | DiskFull:
    """Call *write*, and return the seconds from *since_s*, or from now, until its end."""
    began_s = clock.monotonic_s() if since_s is None else since_s
    try:
        write()
    except DiskFull as error:
        return error
    return clock.monotonic_s() - began_s


def _remove(log: WriteAheadLog, segments: Sequence[Path], snapshots: Snapshotter, recorded: Snapshot) -> None:
    """Delete files, on the janitor's thread."""
    log.remove(segments)
    snapshots.purge(recorded)
