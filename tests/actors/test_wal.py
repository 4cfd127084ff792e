"""WalActor: batches of writes, messages that wait for syncs, and full disks."""

from __future__ import annotations

import errno
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import pytest

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.disk_space import DiskFullUpdate
from actcd.actors.messages.raft import DiskStallUpdate
from actcd.actors.messages.wal import Append, ObserveDiskFull, ObserveStalls, SaveSnapshot
from actcd.actors.runtime.address import Delivery
from actcd.actors.wal import actor as wal_module
from actcd.actors.wal.actor import WalActor
from actcd.core.raft.log import RaftLog
from actcd.core.raft.messages import ConfState, Entry, EntryType, HardState, Snapshot, SnapshotMetadata
from actcd.core.types import Index, MemberId, Term
from actcd.wal.codec import Metadata
from actcd.wal.errors import WalFailed
from actcd.wal.log import WriteAheadLog, valid_snapshots
from actcd.wal.snapshots import Snapshotter
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeMailbox
from tests.support.memory_filesystem import MemoryFile, MemoryFileSystem

if TYPE_CHECKING:
    from actcd.actors.messages.worker import Work
    from actcd.wal.background_sync import BackgroundSync

WAL = Path("/wal")
SNAP = Path("/snap")
DESCRIPTOR = 42
STALL_S = 1.0
SEGMENT_SIZE_BYTES = 8192
MAX_WALS = 2


def entry(index: int, data: bytes = b"data") -> Entry:
    return Entry(Term(1), Index(index), EntryType.NORMAL, data)


def state(commit: int) -> HardState:
    return HardState(Term(1), MemberId(1), Index(commit))


class Kernel:
    """Accepts syncs of a disk in memory, and completes them when the test asks for it."""

    def __init__(self, fs: MemoryFileSystem) -> None:
        self._fs = fs
        self.busy = self.refuses = self.closed = False
        self.awake_count = 0
        self.ended: Any = None

    def watch(self, ended: Any) -> None:
        self.ended = ended

    def begin(self, descriptor: int) -> None:
        assert descriptor == DESCRIPTOR
        if self.refuses:
            raise OSError("not any more")
        self.busy = True

    def poll(self) -> None:
        """Do nothing: the test completes the syncs."""

    def work(self, error: OSError | None = None) -> None:
        """Complete the current sync."""
        assert self.busy
        self.busy = False
        if error is None:
            for name in self._fs.list(WAL):
                self._fs.open(WAL / name).fdatasync()
        self.ended(error)

    def stay_awake(self) -> None:
        self.awake_count += 1

    def wait(self, _timeout_s: float) -> bool:
        if self.busy:
            self.work()
        return not self.busy

    def close(self) -> None:
        self.closed = True


class Disk:
    """A WalActor on a disk in memory, optionally with kernel syncs."""

    def __init__(
        self, monkeypatch: pytest.MonkeyPatch, *, kernel: bool = False, segment_size_bytes: int = SEGMENT_SIZE_BYTES
    ) -> None:
        self.descriptors = [DESCRIPTOR if kernel else -1]
        """The last one is that of all files; the syncs of those without one take no time."""
        monkeypatch.setattr(MemoryFile, "descriptor", property(lambda _file: self.descriptors[-1]))
        self.dispatcher = TestDispatcher()
        self.fs = MemoryFileSystem()
        self.fs.make_folder(SNAP)
        self.fs.make_folder(WAL.parent)
        log = WriteAheadLog.create(
            WAL,
            self.fs,
            Metadata(MemberId(1), 2),
            segment_size_bytes=segment_size_bytes,
            max_wals=MAX_WALS,
        )
        self.kernel = Kernel(self.fs)
        self.syncer, self.janitor = FakeMailbox(), FakeMailbox()
        self.journal: list[Any] = []
        self.writer = FakeMailbox()
        self.wal = self.dispatcher.spawn(
            WalActor,
            log=log,
            snapshots=Snapshotter(SNAP, self.fs, 5),
            syncer=self.syncer,
            janitor=self.janitor,
            background=cast("BackgroundSync", self.kernel) if kernel else None,
            stall_s=STALL_S,
            clock=self.dispatcher.clock,
            logger=self.dispatcher.logger,
        )
        self.raft = FakeMailbox()
        self.dispatcher.tell(self.wal, ObserveStalls(self.raft, alone=True))

    def append(self, index: int, *, must_sync: bool = True, data: bytes = b"data") -> None:
        """Append the entry at *index*, then record ``index`` in the journal."""
        after = (Delivery(FakeMailbox(self.journal), index),)
        self.wal.actor_ref.tell(Append([entry(index, data)], state(index), after, must_sync))

    def pass_time(self, duration_s):
        """Let time pass, with ten ticks in each STALL_S."""
        for _ in range(round(10 * duration_s / STALL_S)):
            self.dispatcher.clock.now_s += STALL_S / 10
            self.dispatcher.tell(self.wal, Tick(self.dispatcher.clock.now_s))

    def observe(self) -> None:
        self.dispatcher.tell(self.wal, ObserveDiskFull(self.writer))

    def work(self) -> None:
        """Run the syncer's jobs, and deliver their results."""
        for work in cast("list[Work]", self.syncer.take()):
            work.reply_to.tell(Reply(work.token, work.job()))
        self.dispatcher.run()

    def slow_down(self) -> None:
        """Append the first entry, and leave the next syncs to the syncer."""
        self.append(1)
        self.dispatcher.run()
        self.descriptors.append(DESCRIPTOR)

    def durable(self) -> list[int]:
        """Return the indexes in the log after a power failure."""
        self.fs.crash()
        _, replay = WriteAheadLog.open(WAL, self.fs, (Index(0), Term(0)), segment_size_bytes=SEGMENT_SIZE_BYTES)
        return [each.index for each in replay.entries]


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> Disk:
    return Disk(monkeypatch)


def test_queued_entries_share_one_sync(disk: Disk) -> None:
    """A busy log needs one fdatasync per batch, not per entry."""
    syncs = disk.fs.syncs
    for index in range(1, 6):
        disk.append(index)
    disk.dispatcher.run()
    assert disk.fs.syncs == syncs + 1
    assert disk.journal == [1, 2, 3, 4, 5]


def test_no_message_is_sent_before_its_entries_are_durable(disk: Disk) -> None:
    """If a power failure could revoke an acknowledged entry, a write would be lost."""
    disk.append(1)
    disk.append(2)
    disk.dispatcher.deliver_one()
    assert disk.journal == []
    disk.dispatcher.run()
    assert disk.journal == [1, 2]
    assert disk.durable() == [1, 2]


def test_a_single_entry_does_not_wait(disk: Disk) -> None:
    """No other message is in the mailbox, so there is no batch to gather. A single client's put takes no extra turn."""
    disk.append(1)
    disk.dispatcher.deliver_one()
    assert disk.journal == [1]
    assert disk.durable() == [1]


def test_entries_during_a_batch_are_the_next_batch(disk: Disk) -> None:
    """The marker ends a batch, so a continuous stream of appends cannot delay the sync forever."""
    disk.append(1)
    disk.append(2)
    disk.dispatcher.deliver_one()
    disk.append(3)
    syncs = disk.fs.syncs
    disk.dispatcher.deliver_one()
    disk.dispatcher.deliver_one()  # the marker, sent before the third append
    assert (disk.fs.syncs, disk.journal) == (syncs + 1, [1, 2])
    disk.dispatcher.run()
    assert disk.journal == [1, 2, 3]


def test_a_large_batch_does_not_wait_for_its_marker(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    """Staged entries occupy memory, so their size is bounded."""
    monkeypatch.setattr(wal_module, "STAGED_BYTES_MAX", 10)
    disk.append(1, data=b"x" * 10)
    disk.dispatcher.deliver_one()
    assert disk.journal == [1]


def test_a_commit_index_alone_needs_no_sync(disk: Disk) -> None:
    """It can be computed again, and is synced with the next entries."""
    syncs = disk.fs.syncs
    disk.dispatcher.tell(disk.wal, Append((), state(1), (), must_sync=False))
    assert disk.fs.syncs == syncs


def test_slow_syncs_move_to_the_syncer(disk: Disk) -> None:
    """During a slow sync the loop serves others, and gathers the next batch."""
    disk.slow_down()
    disk.append(2)
    disk.dispatcher.run()
    disk.append(3)
    disk.dispatcher.run()
    assert disk.journal == [1]
    assert len(disk.syncer.messages) == 1
    disk.work()
    assert disk.journal == [1, 2]
    disk.work()
    assert disk.journal == [1, 2, 3]


@pytest.fixture
def with_kernel(monkeypatch: pytest.MonkeyPatch) -> Disk:
    """A disk with kernel syncs."""
    return Disk(monkeypatch, kernel=True)


def test_while_the_kernel_syncs_the_next_batch_is_gathered(with_kernel: Disk) -> None:
    """The loop is free during the sync, and no message is sent before its end."""
    with_kernel.append(1)
    with_kernel.append(2)
    with_kernel.dispatcher.run()
    assert (with_kernel.journal, with_kernel.kernel.busy) == ([], True)
    with_kernel.append(3)
    with_kernel.append(4)
    with_kernel.dispatcher.run()
    assert with_kernel.journal == []
    with_kernel.kernel.work()
    with_kernel.dispatcher.run()
    assert (with_kernel.journal, with_kernel.kernel.busy) == ([1, 2], True)
    with_kernel.kernel.work()
    with_kernel.dispatcher.run()
    assert with_kernel.journal == [1, 2, 3, 4]
    assert with_kernel.syncer.messages == []


@pytest.mark.parametrize("alone", [True, False])
def test_the_loop_never_waits_for_the_disk(with_kernel: Disk, *, alone: bool) -> None:
    """A stalled sync would block all answers, and in a cluster the transfer of leadership."""
    with_kernel.dispatcher.tell(with_kernel.wal, ObserveStalls(with_kernel.raft, alone=alone))
    with_kernel.append(1)
    with_kernel.dispatcher.run()
    assert with_kernel.journal == []
    with_kernel.kernel.work()
    with_kernel.dispatcher.run()
    assert with_kernel.journal == [1]


def test_the_next_segment_is_not_created_on_the_loop(with_kernel: Disk) -> None:
    """That waits for the disk as well, so the syncer does it together with the sync."""
    with_kernel.append(1, data=b"x" * SEGMENT_SIZE_BYTES)
    with_kernel.dispatcher.run()
    assert (with_kernel.journal, with_kernel.kernel.busy) == ([], False)
    with_kernel.work()
    assert with_kernel.journal == [1]


@pytest.mark.parametrize(("alone", "expected"), [(True, [1, 1, 2]), (False, [0, 0, 0])])
def test_a_single_member_stays_awake_while_syncs_are_short(with_kernel, alone, expected):
    with_kernel.dispatcher.tell(with_kernel.wal, ObserveStalls(with_kernel.raft, alone=alone))
    counts = []
    for index, took_s in enumerate([0.002, 0.0002, 0.0002], 1):
        with_kernel.append(index)
        with_kernel.dispatcher.run()
        with_kernel.dispatcher.clock.pass_s(took_s)
        with_kernel.kernel.work()
        with_kernel.dispatcher.run()
        counts.append(with_kernel.kernel.awake_count)
    assert (counts, with_kernel.journal) == (expected, [1, 2, 3])


def test_a_stalled_kernel_sync_is_reported(with_kernel: Disk) -> None:
    """Other members then lead. Waiting messages are sent when the sync ends after all."""
    with_kernel.dispatcher.tell(with_kernel.wal, ObserveStalls(with_kernel.raft, alone=False))
    with_kernel.append(1)
    with_kernel.dispatcher.run()
    with_kernel.pass_time(STALL_S * 1.2)
    assert with_kernel.raft.take() == [DiskStallUpdate(stalled=True)]
    with_kernel.kernel.work()
    with_kernel.dispatcher.run()
    assert with_kernel.raft.take() == [DiskStallUpdate(stalled=False)]
    assert with_kernel.journal == [1]


def test_a_pause_of_the_process_during_a_sync_is_no_stall(with_kernel):
    """Otherwise each pause of a virtual machine would cost a busy cluster its leader."""
    with_kernel.append(1)
    with_kernel.pass_time(STALL_S * 0.5)
    with_kernel.dispatcher.clock.now_s += STALL_S * 5
    with_kernel.pass_time(STALL_S * 0.9)
    assert with_kernel.raft.take() == []
    with_kernel.pass_time(STALL_S * 0.3)
    assert with_kernel.raft.take() == [DiskStallUpdate(stalled=True)]


def test_a_full_disk_during_a_kernel_sync_is_survived(with_kernel: Disk) -> None:
    """As without the kernel, the batch is written again, before later ones."""
    with_kernel.append(1)
    with_kernel.append(2)
    with_kernel.dispatcher.run()
    with_kernel.append(3)
    with_kernel.dispatcher.run()
    with_kernel.kernel.work(OSError(errno.ENOSPC, "no room"))
    with_kernel.dispatcher.run()
    with_kernel.dispatcher.tell(with_kernel.wal, Tick(1.0))
    while with_kernel.kernel.busy:
        with_kernel.kernel.work()
        with_kernel.dispatcher.run()
    assert with_kernel.journal == [1, 2, 3]
    assert with_kernel.durable() == [1, 2, 3]


def test_any_other_failure_of_a_kernel_sync_is_fatal(with_kernel: Disk) -> None:
    """After such an error, the contents of the disk are unknown."""
    with_kernel.append(1)
    with_kernel.append(2)
    with_kernel.dispatcher.run()
    with_kernel.kernel.work(OSError(errno.EIO, "the disk is gone"))
    with pytest.raises(WalFailed):
        with_kernel.dispatcher.run()
    assert with_kernel.journal == []


def test_the_syncer_replaces_a_kernel_that_rejects_syncs(with_kernel: Disk) -> None:
    """Writes continue, whatever the reason is."""
    with_kernel.kernel.refuses = True
    with_kernel.append(1)
    with_kernel.append(2)
    with_kernel.dispatcher.run()
    assert (with_kernel.journal, with_kernel.kernel.closed) == ([], True)
    with_kernel.work()
    assert with_kernel.journal == [1, 2]
    with_kernel.append(3)
    with_kernel.dispatcher.run()
    assert with_kernel.journal == [1, 2]
    with_kernel.work()
    assert with_kernel.journal == [1, 2, 3]


def test_a_stop_waits_for_the_kernel(with_kernel: Disk) -> None:
    """In a program that continues, a log closed during a sync would stay locked."""
    with_kernel.append(1)
    with_kernel.append(2)
    with_kernel.dispatcher.run()
    with_kernel.append(3)
    with_kernel.dispatcher.run()
    with_kernel.wal.teardown()
    assert not with_kernel.kernel.busy
    log, replay = WriteAheadLog.open(WAL, with_kernel.fs, (Index(0), Term(0)), segment_size_bytes=SEGMENT_SIZE_BYTES)
    log.close()
    assert [each.index for each in replay.entries] == [1, 2, 3]
    assert with_kernel.durable() == [1, 2, 3]


def test_a_sync_that_ended_after_the_stop_is_complete(with_kernel: Disk) -> None:
    """The actor no longer handled messages when the sync ended. The log is closed nevertheless."""
    with_kernel.append(1)
    with_kernel.append(2)
    with_kernel.dispatcher.run()
    with_kernel.kernel.work()
    with_kernel.wal.teardown()
    log, _ = WriteAheadLog.open(WAL, with_kernel.fs, (Index(0), Term(0)), segment_size_bytes=SEGMENT_SIZE_BYTES)
    log.close()


def test_a_stop_does_not_repeat_a_failed_sync_that_waits_in_the_mailbox(with_kernel, monkeypatch):
    with_kernel.append(1)
    with_kernel.dispatcher.run()
    with monkeypatch.context() as patches:
        patches.setattr(with_kernel.wal.actor_ref, "tell", lambda _: None)
        patches.setattr(WriteAheadLog, "sync", lambda _: pytest.fail("the sync was repeated"))
        with_kernel.kernel.work(OSError(errno.ENOSPC, "full"))
        with_kernel.wal.teardown()


def test_a_stalled_sync_and_its_end_are_reported_once(disk: Disk) -> None:
    """A leader with a stalled disk must not keep its leadership by heartbeats (etcd issue 15247)."""
    disk.descriptors.append(DESCRIPTOR)
    disk.dispatcher.tell(disk.wal, ObserveStalls(disk.raft, alone=False))
    disk.append(1)
    disk.dispatcher.run()
    for _ in range(3):
        disk.pass_time(STALL_S * 0.6)
    assert disk.raft.take() == [DiskStallUpdate(stalled=True)]
    disk.work()
    assert disk.raft.take() == [DiskStallUpdate(stalled=False)]
    assert disk.journal == [1]


def test_slow_syncs_are_not_a_stall(disk: Disk) -> None:
    """Each sync is timed by itself. A busy disk is no reason for an election."""
    disk.dispatcher.tell(disk.wal, ObserveStalls(disk.raft, alone=False))
    for index in range(1, 5):
        disk.append(index)
        disk.dispatcher.run()
        disk.pass_time(STALL_S * 0.9)
        disk.work()
    assert disk.raft.take() == []


def test_a_slow_sync_is_logged(disk: Disk) -> None:
    """Operators of slow disks find etcd's message in the log."""
    disk.fs.on_sync = lambda: disk.dispatcher.clock.pass_s(1.5)
    disk.append(1)
    disk.dispatcher.run()
    assert disk.dispatcher.logged("slow fdatasync")[0]["took_s"] == 1.5


def test_a_write_without_space_is_kept_and_retried(disk: Disk) -> None:
    """An operator can free space, and raft still counts on the entries in flight."""
    disk.observe()
    disk.fs.capacity_bytes = disk.fs.used_bytes()
    disk.append(1, data=b"x" * 2 * SEGMENT_SIZE_BYTES)
    disk.dispatcher.run()
    assert disk.journal == []
    assert disk.writer.take() == [DiskFullUpdate(full=False), DiskFullUpdate(full=True)]
    disk.dispatcher.tell(disk.wal, Tick(0.5))
    assert disk.writer.take() == [DiskFullUpdate(full=True)]
    disk.fs.capacity_bytes = None
    disk.dispatcher.tell(disk.wal, Tick(1.0))
    assert disk.journal == [1]
    assert not disk.writer.last(DiskFullUpdate).full
    assert disk.durable() == [1]


@pytest.mark.parametrize("where", ["here", "on the syncer"])
def test_a_sync_without_space_is_retried_in_order(disk: Disk, where: str) -> None:
    """The log undoes the batch, so it must be written again, before later ones."""
    disk.observe()
    if where == "on the syncer":
        disk.slow_down()
    disk.fs.next_sync_error = errno.ENOSPC
    disk.append(2 if where == "on the syncer" else 1)
    disk.dispatcher.run()
    last = len(disk.journal) + 2
    disk.append(last)
    disk.dispatcher.run()
    disk.work()
    assert disk.journal == list(range(1, last - 1))
    assert disk.writer.take() == [DiskFullUpdate(full=False), DiskFullUpdate(full=True)]
    disk.dispatcher.tell(disk.wal, Tick(1.0))
    disk.work()
    disk.work()
    assert disk.journal == list(range(1, last + 1))
    disk.dispatcher.tell(disk.wal, Tick(2.0))
    assert not disk.writer.last(DiskFullUpdate).full
    assert disk.durable() == list(range(1, last + 1))


def test_any_other_failure_of_a_sync_is_fatal(disk: Disk) -> None:
    """After such an error, only a start that reads the disk knows its contents."""
    disk.fs.next_sync_error = errno.EIO
    disk.append(1)
    with pytest.raises(WalFailed):
        disk.dispatcher.run()
    assert disk.journal == []


def test_a_new_observer_is_notified_of_a_full_disk(disk: Disk) -> None:
    """Without a notification, an observer would assume that there is space."""
    disk.fs.capacity_bytes = disk.fs.used_bytes()
    disk.append(1, data=b"x" * 2 * SEGMENT_SIZE_BYTES)
    disk.dispatcher.run()
    disk.observe()
    assert disk.writer.take() == [DiskFullUpdate(full=True)]


def snapshot(index: int) -> Snapshot:
    return Snapshot(SnapshotMetadata(ConfState((MemberId(1),)), Index(index), Term(1)), b"members")


def test_a_snapshots_file_is_there_before_its_record(disk: Disk) -> None:
    """If a start found the record without the file, it would have no state to start from."""
    disk.append(1)
    disk.dispatcher.run()
    disk.dispatcher.tell(disk.wal, SaveSnapshot(snapshot(1)))
    assert disk.fs.list(SNAP) == []
    assert (1, 1) not in valid_snapshots(WAL, disk.fs)
    [work] = disk.syncer.take()
    answer = work.job()
    assert len(disk.fs.list(SNAP)) == 1
    assert (1, 1) not in valid_snapshots(WAL, disk.fs)
    disk.dispatcher.tell(disk.wal, Reply(work.token, answer))
    assert (1, 1) in valid_snapshots(WAL, disk.fs)
    assert disk.dispatcher.logged("saved raft snapshot") != []


def test_old_segments_are_removed_in_the_background(disk: Disk) -> None:
    """Deleting a segment takes as long as dozens of syncs, and would delay clients."""
    for index in range(1, 6):
        disk.append(index, data=b"x" * SEGMENT_SIZE_BYTES)
        disk.dispatcher.run()
    disk.dispatcher.tell(disk.wal, SaveSnapshot(snapshot(5)))
    disk.work()
    names = disk.fs.list(WAL)
    assert len(names) == 6
    for work in cast("list[Work]", disk.janitor.take()):
        disk.dispatcher.tell(disk.wal, Reply(work.token, work.job()))
    assert disk.fs.list(WAL) == names[3:]  # from the segment on that has the entry before the snapshot
    disk.append(6)
    disk.dispatcher.run()
    assert disk.journal == [1, 2, 3, 4, 5, 6]


def test_a_snapshots_record_waits_for_the_current_sync(disk: Disk) -> None:
    """Only one thread at a time may use the log."""
    disk.slow_down()
    disk.dispatcher.tell(disk.wal, SaveSnapshot(snapshot(1)))
    [work] = disk.syncer.take()
    disk.append(2)
    disk.dispatcher.run()
    disk.dispatcher.tell(disk.wal, Reply(work.token, work.job()))
    assert (1, 1) not in valid_snapshots(WAL, disk.fs)
    disk.work()
    assert (1, 1) in valid_snapshots(WAL, disk.fs)


def test_a_snapshot_without_space_is_saved_later(disk: Disk) -> None:
    """Until then, the log keeps all entries that the snapshot would replace, and continues."""
    disk.observe()
    disk.append(1)
    disk.dispatcher.run()
    disk.fs.capacity_bytes = disk.fs.used_bytes()
    disk.dispatcher.tell(disk.wal, SaveSnapshot(snapshot(1)))
    disk.work()
    assert disk.writer.last(DiskFullUpdate).full
    disk.append(2)
    disk.dispatcher.run()
    assert disk.journal == [1, 2]
    disk.fs.capacity_bytes = None
    disk.dispatcher.tell(disk.wal, Tick(1.0))
    assert not disk.writer.last(DiskFullUpdate).full
    assert (1, 1) not in valid_snapshots(WAL, disk.fs)
    disk.work()
    assert (1, 1) in valid_snapshots(WAL, disk.fs)


def leaders(index: int, term: int) -> Snapshot:
    """Return a snapshot from the leader of *term*."""
    return Snapshot(SnapshotMetadata(ConfState((MemberId(1), MemberId(2))), Index(index), Term(term)), b"members")


def of_term(term: int, first: int, last: int) -> list[Entry]:
    return [Entry(Term(term), Index(index), EntryType.NORMAL, b"data") for index in range(first, last + 1)]


def started(fs: MemoryFileSystem, max_snapshots: int = 5) -> tuple[Index, list[tuple[int, int]]]:
    """Start as after a kill; return the first index, and index and term of each following entry."""
    fs.end_process()
    newest = Snapshotter(SNAP, fs, max_snapshots).newest(valid_snapshots(WAL, fs))
    at = (Index(0), Term(0)) if newest is None else (newest.metadata.index, newest.metadata.term)
    _, replay = WriteAheadLog.open(WAL, fs, at, segment_size_bytes=SEGMENT_SIZE_BYTES)
    return RaftLog(replay.entries, at).first, [(each.index, each.term) for each in replay.entries]


def test_entries_before_a_leaders_snapshot_are_written_before_it(with_kernel: Disk) -> None:
    """After the snapshot's record, entries of the deposed leader would seem to follow the snapshot."""
    with_kernel.dispatcher.tell(with_kernel.wal, ObserveStalls(with_kernel.raft, alone=False))
    with_kernel.dispatcher.tell(
        with_kernel.wal, Append(of_term(5, 1, 115), HardState(Term(5), MemberId(1), Index(90)), ())
    )
    with_kernel.dispatcher.tell(with_kernel.wal, Append(of_term(5, 116, 120), None, ()))
    with_kernel.dispatcher.tell(with_kernel.wal, SaveSnapshot(leaders(110, 7), installs=True))
    installs = Delivery(FakeMailbox(with_kernel.journal), "replaces the store")
    with_kernel.dispatcher.tell(with_kernel.wal, Append((), HardState(Term(7), MemberId(0), Index(110)), (installs,)))
    with_kernel.dispatcher.tell(with_kernel.wal, Append(of_term(7, 111, 111), None, ()))
    with_kernel.kernel.work()
    with_kernel.dispatcher.run()
    with_kernel.kernel.work()
    with_kernel.dispatcher.run()
    assert (with_kernel.kernel.busy, with_kernel.journal) == (False, []), (
        "the rest goes on from a file that is not there yet"
    )
    with_kernel.work()
    with_kernel.kernel.work()
    with_kernel.dispatcher.run()
    assert with_kernel.journal == ["replaces the store"]
    assert started(with_kernel.fs) == (111, [(111, 7)])


def test_a_stop_before_a_leaders_snapshot_is_saved_writes_no_later_entries(disk: Disk) -> None:
    """Without the snapshot's record, they would follow earlier entries with a gap."""
    disk.dispatcher.tell(disk.wal, Append(of_term(5, 1, 3), HardState(Term(5), MemberId(1), Index(3)), ()))
    disk.dispatcher.tell(disk.wal, SaveSnapshot(leaders(110, 7), installs=True))
    disk.dispatcher.tell(disk.wal, Append(of_term(7, 111, 112), HardState(Term(7), MemberId(0), Index(110)), ()))
    disk.dispatcher.stop(disk.wal)
    assert started(disk.fs) == (1, [(1, 5), (2, 5), (3, 5)])


def test_the_janitor_prepares_the_next_segment(disk: Disk) -> None:
    """Preallocation can take a tenth of a second, and all members reach it at the same time."""
    disk.append(1, data=b"x" * (SEGMENT_SIZE_BYTES // 2))
    disk.dispatcher.run()
    assert (disk.journal, len(disk.fs.list(WAL))) == ([1], 1)
    [preparation] = disk.janitor.take()
    disk.dispatcher.tell(disk.wal, Reply(preparation.token, preparation.job()))
    assert "0.tmp" in disk.fs.list(WAL)


def test_an_old_snapshot_stays_until_the_log_knows_the_new_one(disk: Disk) -> None:
    """A member that had joined by a snapshot could not start again if it was killed in between."""
    disk.wal._snapshots = Snapshotter(SNAP, disk.fs, 1)
    disk.dispatcher.tell(disk.wal, SaveSnapshot(leaders(100, 1), installs=True))
    disk.dispatcher.tell(disk.wal, Append(of_term(1, 101, 130), HardState(Term(1), MemberId(0), Index(130)), ()))
    disk.work()
    disk.dispatcher.tell(disk.wal, SaveSnapshot(leaders(130, 1)))
    for work in cast("list[Work]", disk.syncer.take() + disk.janitor.take()):
        work.job()
    assert len(disk.fs.list(SNAP)) == 2
    assert started(disk.fs, 1)[0] == 101


def test_old_snapshots_are_removed_once_the_log_knows_a_newer_one(disk: Disk) -> None:
    """The configured number of snapshots stays."""
    disk.wal._snapshots = Snapshotter(SNAP, disk.fs, 1)
    disk.dispatcher.tell(disk.wal, Append(of_term(1, 1, 130), HardState(Term(1), MemberId(0), Index(130)), ()))
    for index in (100, 130):
        disk.dispatcher.tell(disk.wal, SaveSnapshot(leaders(index, 1)))
        disk.work()
    assert len(disk.fs.list(SNAP)) == 2
    for removal in cast("list[Work]", disk.janitor.take()):
        removal.job()
    assert disk.fs.list(SNAP) == ["0000000000000001-0000000000000082.snap"]


def test_a_stop_writes_staged_entries(disk: Disk) -> None:
    """The marker after the stop is never handled, so staged entries and the commit index would be lost."""
    disk.append(1)
    disk.dispatcher.stop(disk.wal)
    assert disk.durable() == [1]


def test_a_stop_on_a_slow_disk_syncs_directly(disk: Disk) -> None:
    """The syncer would still use the files while they are closed."""
    disk.slow_down()
    disk.append(2)
    disk.dispatcher.stop(disk.wal)
    assert disk.syncer.messages == []
    assert disk.durable() == [1, 2]


def test_a_stop_leaves_the_log_to_the_current_sync(disk: Disk) -> None:
    """Closing the files during the sync would look like a disk failure."""
    disk.slow_down()
    disk.append(2)
    disk.dispatcher.run()
    disk.append(3)
    disk.dispatcher.stop(disk.wal)
    disk.work()
    assert disk.journal == [1]
    assert disk.durable() == [1, 2]


def test_a_stop_on_a_full_disk_is_not_a_crash(disk: Disk) -> None:
    """No client was notified of the unwritten entries, so this is not a crash."""
    disk.fs.next_sync_error = errno.ENOSPC
    disk.append(1)
    disk.dispatcher.stop(disk.wal)
    assert disk.dispatcher.crashes == []
    assert disk.durable() == []
