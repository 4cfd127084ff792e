"""Recovery at the start: the entries and snapshots that it finds, and the files that it leaves for the next start."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import pytest

from actcd.core.raft.messages import ConfState, Entry, EntryType, HardState, Snapshot, SnapshotMetadata
from actcd.core.types import Index, MemberId, Term
from actcd.wal.codec import Metadata
from actcd.wal.errors import SnapshotNotFound, WalFailed
from actcd.wal.log import WriteAheadLog
from actcd.wal.recovery import Recovered, entries_before, read_log, recover
from actcd.wal.snapshots import Snapshotter
from tests.support.memory_filesystem import MemoryFileSystem
from tests.support.torn_logs import zeroed
from tests.support.values import with_data
from tests.unit.wal.logs import content, replace, segments
from tests.unit.wal.logs import snapshot as snapshot_at

WAL = Path("/data/wal")
SNAP = Path("/data/snap")
SEGMENT_SIZE_BYTES = 1000


def entry(index: int, term: int = 1) -> Entry:
    """Return an entry of some size."""
    return Entry(Term(term), Index(index), EntryType.NORMAL, b"x" * 200)


def state(commit: int, term: int = 1) -> HardState:
    return HardState(Term(term), MemberId(1), Index(commit))


def new_log(fs: MemoryFileSystem) -> WriteAheadLog:
    """Return a new log beside an empty snap folder."""
    fs.make_folder(SNAP)
    return WriteAheadLog.create(WAL, fs, Metadata(MemberId(1), 2), segment_size_bytes=SEGMENT_SIZE_BYTES)


def started(fs: MemoryFileSystem) -> Recovered:
    """End the last process, then recover."""
    fs.end_process()
    return recover(WAL, fs, Snapshotter(SNAP, fs, 1), segment_size_bytes=SEGMENT_SIZE_BYTES)


def test_an_uncommitted_snapshot_stays_invalid(fs: MemoryFileSystem) -> None:
    """Its record was torn before the commit. When the log has passed its index, the store is not at that state."""
    log = new_log(fs)
    log.append([entry(1)], state(1))
    torn = Snapshot(SnapshotMetadata(ConfState((MemberId(1),)), Index(4), Term(2)))
    Snapshotter(SNAP, fs, 1).save(torn)
    log.append([], None, torn)
    log = started(fs).log
    log.append([entry(index, term=2) for index in range(2, 6)], state(5, term=2))
    log.sync()
    assert started(fs).start == (0, 0)
    assert fs.list(SNAP) == []


def test_an_older_snapshot_is_found_further_back(fs: MemoryFileSystem) -> None:
    """The log may not know the snapshot of the latest file. The record of the other one may be in an old segment."""
    log = new_log(fs)
    log.append([entry(1), entry(2)], state(2))
    log.sync()
    noted, unnoted = (Snapshot(SnapshotMetadata(ConfState((MemberId(1),)), Index(index), Term(1))) for index in (2, 20))
    for snapshot in (noted, unnoted):
        Snapshotter(SNAP, fs, 0).save(snapshot)
    log.append([], None, noted)
    for index in range(3, 21):
        log.append([entry(index)], state(index))
        log.sync()
    assert started(fs).snapshot == noted


@pytest.mark.parametrize("changes", range(30))
def test_the_names_of_segments_are_durable_too(fs: MemoryFileSystem, changes: int) -> None:
    """A process may die between naming a segment and making the name durable."""
    log = new_log(fs)
    fs.changes_left = changes
    with suppress(WalFailed):
        for index in range(1, 12):
            log.append([entry(index)], state(0))
            log.sync()
    log, replay, *_ = started(fs)
    entries = [*replay.entries, entry(len(replay.entries) + 1)]
    log.append(entries[-1:], state(0))
    log.sync()
    fs.crash()
    assert started(fs).replay.entries == entries


@pytest.fixture
def fs() -> MemoryFileSystem:
    """An empty disk."""
    return MemoryFileSystem()


def test_entries_before_a_snapshot_are_found_only_if_they_continue_the_store(fs):
    """The leader's snapshot at 4 has replaced other entries, which are still in the log."""
    received, own = (Snapshot(SnapshotMetadata(ConfState((MemberId(1),)), Index(at), Term(3))) for at in (4, 18))
    log = new_log(fs)
    log.append([entry(index, term=2) for index in range(1, 6)], state(2, term=2))
    log.append([], state(4, term=3), received)
    for index in range(5, 21):
        log.append([entry(index, term=3)], state(index, term=3))
        log.sync()
    log.append([], None, own)
    for start in (4, 9, 17):
        assert entries_before(own, (start, 3), WAL, fs) == [entry(index, term=3) for index in range(start + 1, 19)]
    for start in ((0, 0), (2, 2), (9, 2)):
        assert entries_before(own, start, WAL, fs) is None
    fs.remove(WAL / fs.list(WAL)[0])
    assert entries_before(own, (4, 3), WAL, fs) is None


def with_torn_end(fs):
    """Leave three segments with ten entries and a torn one, a snapshot at 9, and a damaged later one."""
    log = new_log(fs)
    for index in range(1, 11):
        log.append([entry(index)], state(index))
        log.sync()
    Snapshotter(SNAP, fs, 0).save(snapshot_at(9))
    fs.create(SNAP / f"{1:016x}-{10:016x}.snap").close()
    log.append([entry(11)], None, snapshot_at(9))
    log.close()
    _, _, last = segments(fs)
    replace(fs, last, content(fs, last).rstrip(b"\0")[:-60])


@pytest.mark.parametrize(
    ("index", "term", "found"),
    [(10, 1, [entry(9), entry(10)]), (10, 2, None), (11, 1, None)],
    ids=["the last entry", "another term", "the torn entry"],
)
def test_entries_before_a_snapshot_are_found_only_if_they_lead_to_it(fs, index, term, found):
    with_torn_end(fs)
    assert entries_before(snapshot_at(index, term), (8, 1), WAL, fs) == found


def test_reading_the_log_changes_nothing_and_finds_the_same_as_a_start(fs):
    with_torn_end(fs)
    fs.changes_left = 0
    found = read_log(WAL, fs, Snapshotter(SNAP, fs, 0))
    recovered = started(fs)
    assert found == (recovered.snapshot, recovered.replay)
    assert (recovered.start, recovered.replay.entries) == ((9, 1), [entry(10)])


def test_a_start_without_a_snapshot_for_its_deleted_segments_is_refused_and_changes_nothing(fs):
    with_torn_end(fs)
    for folder in (WAL, SNAP):
        fs.remove(folder / fs.list(folder)[0])
    fs.changes_left = 0
    with pytest.raises(SnapshotNotFound):
        recover(WAL, fs, Snapshotter(SNAP, fs, 0))


def test_a_snapshot_is_used_if_only_the_torn_write_has_its_commit(fs):
    log = new_log(fs)
    Snapshotter(SNAP, fs, 0).save(snapshot_at(1))
    log.append([entry(1)], None, snapshot_at(1))
    log.append([with_data(entry(2), b"x" * 1000)], state(1))
    fs.end_process()
    [name] = segments(fs)
    replace(fs, name, zeroed(content(fs, name), [512]))
    assert started(fs).start == (1, 1)
