"""The files of the log: when a segment begins, its name, and when it is unlocked and deleted."""

import errno

import pytest

from actcd.files.errors import FileLocked
from actcd.files.filesystem import PosixFileSystem
from actcd.wal.errors import DiskFull, SnapshotNotFound, WalFailed
from actcd.wal.log import WriteAheadLog, exists
from actcd.wal.recovery import recover
from actcd.wal.segment import segment_names
from actcd.wal.snapshots import Snapshotter
from tests.support.memory_filesystem import MemoryFileSystem
from tests.unit.wal.logs import (
    FIRST_NAME,
    FOLDER,
    FROM_THE_START,
    METADATA_HERE,
    SEGMENT_SIZE_BYTES,
    content,
    entry,
    fill,
    new_log,
    open_log,
    reopened,
    replace,
    resembling,
    segments,
    snapshot,
    state,
    written_bytes,
)

SIZE = {"segment_size_bytes": SEGMENT_SIZE_BYTES}
SECOND_NAME = "0000000000000001-000000000000000a.wal"


def first_indexes(fs):
    return [name.first_index for name in segment_names(FOLDER, fs)]


def add_segment(log, fs):
    """Write hard states, but no entry, until the next segment begins."""
    count = len(segments(fs))
    for _ in range(SEGMENT_SIZE_BYTES // 24):
        log.append([], log.hard_state)
    log.sync()
    assert len(segments(fs)) == count + 1


def with_three_segments(fs, max_wals):
    """Return a log whose segments begin at the indexes 0, 11 and 21."""
    log = new_log(fs, max_wals)
    for first in (1, 11):
        fill(log, first, first + 9)
        add_segment(log, fs)
    return log


LAST_WRITES = {
    "none": ([], None, 4),
    "a further entry": ([entry(4)], None, 5),
    "an entry that replaces two": ([entry(2, term=2)], None, 3),
    "a snapshot of earlier entries": ([], snapshot(1), 4),
    "a leader's snapshot": ([], snapshot(9, term=2), 10),
}


@pytest.mark.parametrize(("entries", "recorded", "first_index"), LAST_WRITES.values(), ids=LAST_WRITES)
@pytest.mark.parametrize("restarts", [False, True])
def test_a_segment_is_named_after_the_next_entry(entries, recorded, first_index, restarts):
    """With a lower index, a start would skip the segment before it, and a snapshot would delete needed entries."""
    fs = MemoryFileSystem()
    first = [entry(1), entry(2), entry(3)]
    log = WriteAheadLog.create(FOLDER, fs, METADATA_HERE, entries=first, hard_state=state(1), **SIZE)
    log.append(entries, None, recorded)
    if restarts:
        log.close()
        log, _ = open_log(fs)
    add_segment(log, fs)
    assert first_indexes(fs) == [0, first_index]


def test_a_segment_continues_the_last_sync_if_later_writes_were_undone():
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 3)
    log.append([entry(4, term=2)], state(4, term=2))
    fs.next_sync_error = errno.ENOSPC
    with pytest.raises(DiskFull):
        log.sync()
    add_segment(log, fs)
    log.close()
    assert (first_indexes(fs), reopened(fs).hard_state) == ([0, 4], state(3))


@pytest.mark.parametrize(("room_bytes", "count"), [(1, 1), (0, 2)])
def test_the_sync_that_fills_a_segment_begins_the_next_and_is_not_left_to_the_kernel(tmp_path, room_bytes, count):
    measured, fs = MemoryFileSystem(), PosixFileSystem()
    fill(new_log(measured), 1, 1)
    log = WriteAheadLog.create(tmp_path, fs, METADATA_HERE, segment_size_bytes=written_bytes(measured) + room_bytes)
    log.append([entry(1)], state(1))
    descriptor = log.descriptor
    log.close()
    assert (len(fs.list(tmp_path)), descriptor == -1) == (count, count == 2)


@pytest.mark.parametrize(
    ("before", "kept"), [(1, [0, 11, 21]), (11, [0, 11, 21]), (12, [11, 21]), (21, [11, 21]), (22, [21])]
)
def test_a_segment_is_released_when_the_next_one_begins_before_the_snapshot(before, kept):
    """As in etcd, a snapshot at the first index of a segment keeps the one before it."""
    fs = MemoryFileSystem()
    log = with_three_segments(fs, max_wals=1)
    assert log.can_release(before=before) is (kept[0] > 0)
    log.remove(log.release(before=before))
    assert first_indexes(fs) == kept
    assert not log.can_release(before=before)


def test_all_released_segments_are_unlocked():
    fs = MemoryFileSystem()
    with_three_segments(fs, max_wals=0).release(before=22)
    for name in segments(fs)[:2]:
        fs.open(FOLDER / name).lock()


def test_each_released_segment_can_be_taken_at_once():
    fs = MemoryFileSystem()
    log = with_three_segments(fs, max_wals=5)
    for before, kept in [(12, [11, 21]), (22, [21])]:
        log.release(before=before)
        log.remove(log.take_needless())
        assert first_indexes(fs) == kept


def test_a_log_that_begins_at_the_snapshot_releases_nothing():
    fs = MemoryFileSystem()
    log = with_three_segments(fs, max_wals=1)
    log.remove(log.release(before=12))
    assert log.release(before=11) == []


@pytest.mark.parametrize(
    "opened",
    [
        lambda fs: WriteAheadLog.create(FOLDER / "new", fs, METADATA_HERE, **SIZE),
        lambda fs: WriteAheadLog.open(FOLDER, fs, FROM_THE_START, **SIZE)[0],
        lambda fs: recover(FOLDER, fs, Snapshotter(FOLDER.parent, fs, 0), **SIZE).log,
    ],
    ids=["create", "open", "recover"],
)
def test_no_segment_is_deleted_by_default(opened):
    fs = MemoryFileSystem()
    new_log(fs).close()
    log = opened(fs)
    fill(log, 1, 30)
    assert log.can_release(before=30)
    assert log.release(before=30) == log.take_needless() == []


def test_a_removal_skips_missing_segments_and_reports_other_errors():
    fs = MemoryFileSystem()
    log = with_three_segments(fs, max_wals=1)
    needless = log.release(before=22)
    fs.changes_left = 1
    with pytest.raises(WalFailed):
        log.remove(needless)
    fs.changes_left = None
    log.remove(needless)
    assert first_indexes(fs) == [21]


def test_a_new_log_is_locked_from_the_start():
    fs = MemoryFileSystem()
    new_log(fs)
    with pytest.raises(FileLocked):
        open_log(fs)


@pytest.mark.parametrize("name", resembling(SECOND_NAME))
def test_a_file_that_only_resembles_a_segment_is_neither_read_nor_deleted(name):
    fs = MemoryFileSystem()
    with_three_segments(fs, max_wals=1).close()
    replace(fs, name, b"foreign")
    log, replay = open_log(fs, max_wals=1)
    log.remove(log.release(before=22))
    assert (len(replay.entries), len(fs.list(FOLDER)), content(fs, name)) == (20, 2, b"foreign")


@pytest.mark.parametrize("name", ["0.tmp", "first.tmp.bak", "First.tmp", "lost+found.old", f"{FIRST_NAME}.broken"])
def test_other_files_are_no_log_and_prevent_a_new_one(name):
    fs = MemoryFileSystem()
    fs.make_folder(FOLDER / "lost+found")
    replace(fs, name, b"remains")
    assert not exists(FOLDER, fs)
    with pytest.raises(SnapshotNotFound):
        open_log(fs)
    with pytest.raises(WalFailed):
        new_log(fs)
