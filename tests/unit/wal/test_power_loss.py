"""The disk fails at each step of an operation: the failure is reported, and a power loss then leaves a usable log."""

import errno
from itertools import count

import pytest

from actcd.wal.errors import WalFailed
from actcd.wal.log import WriteAheadLog, exists
from actcd.wal.recovery import recover
from actcd.wal.snapshots import Snapshotter
from tests.support.memory_filesystem import MemoryFileSystem
from tests.unit.wal.logs import (
    FIRST_NAME,
    FOLDER,
    METADATA_HERE,
    SEGMENT_SIZE_BYTES,
    content,
    entry,
    fill,
    new_log,
    note_snapshot,
    open_log,
    reopened,
    replace,
    segments,
    snapshot,
    state,
)

SNAP = FOLDER.with_name("snap")


class Disk(MemoryFileSystem):
    """Has a folder for snapshots, and knows its open files."""

    def __init__(self):
        super().__init__()
        self.files = []
        self.make_folder(SNAP)

    def create(self, path):
        self.files.append(super().create(path))
        return self.files[-1]

    def open(self, path):
        self.files.append(super().open(path))
        return self.files[-1]

    def expect_all_closed(self):
        for file in self.files:
            with pytest.raises(OSError, match=rf"Errno {errno.EBADF}"):
                file.size()


def interrupted(prepare, operation, keeps):
    """Yield a disk for each step at which *operation* can fail, and one after its success, each after a power loss."""
    for changes in count():
        fs = Disk()
        prepared = prepare(fs)
        fs.changes_left = changes
        try:
            operation(fs, prepared)
        except WalFailed:
            has_ended = False
        else:
            has_ended = True
        fs.crash_keeping(keeps)
        yield fs, has_ended
        if has_ended:
            return


def started(fs, _=None):
    return recover(FOLDER, fs, Snapshotter(SNAP, fs, 0), segment_size_bytes=SEGMENT_SIZE_BYTES)


def damaged(fs):
    """Leave five entries and a torn one, and return their segment.

    The snapshot at 2 is valid, that at 4 is damaged, and the log has no record of that at 9.
    """
    log = new_log(fs)
    fill(log, 1, 5)
    for index in (2, 4):
        Snapshotter(SNAP, fs, 0).save(snapshot(index))
        note_snapshot(log, index, 1)
    log.append([entry(6)], None)
    log.close()
    file = fs.create(SNAP / fs.list(SNAP)[-1])
    file.fdatasync()
    file.close()
    Snapshotter(SNAP, fs, 0).save(snapshot(9))
    replace(fs, FIRST_NAME, torn := content(fs, FIRST_NAME).rstrip(b"\0")[:-60])
    return torn


each_loss = pytest.mark.parametrize("keeps", ["names", "contents"])


@each_loss
def test_a_new_log_is_complete_or_missing(keeps):
    def create(fs, _):
        WriteAheadLog.create(FOLDER, fs, METADATA_HERE, segment_size_bytes=SEGMENT_SIZE_BYTES)

    for fs, has_ended in interrupted(lambda _: None, create, keeps):
        if has_ended or exists(FOLDER, fs):
            assert reopened(fs).metadata == METADATA_HERE


@each_loss
def test_the_change_to_the_next_segment_keeps_all_synced_entries(keeps):
    def prepare(fs):
        log = new_log(fs)
        log.append([entry(1, size=SEGMENT_SIZE_BYTES)], None)
        return log

    def change(fs, log):
        try:
            log.sync()
        except WalFailed:
            fs.changes_left = None
            with pytest.raises(WalFailed):
                log.append([entry(2)], None)
            raise

    found = [(len(reopened(fs).entries), len(segments(fs))) for fs, _ in interrupted(prepare, change, keeps)]
    assert {entry_count for entry_count, _ in found[1:]} == {1}
    assert found[-1] == (1, 2)


@each_loss
def test_a_repair_keeps_the_entries_and_the_damaged_bytes(keeps):
    torn = damaged(Disk())
    for fs, has_ended in interrupted(damaged, started, keeps):
        if has_ended or content(fs, FIRST_NAME) != torn:
            assert content(fs, f"{FIRST_NAME}.broken") == torn
        replay = started(fs).replay
        assert replay.entries == [entry(3), entry(4), entry(5)]
        assert not (has_ended and replay.cut)
        assert fs.list(SNAP) == [f"{1:016x}-{2:016x}.snap", f"{1:016x}-{4:016x}.snap.broken"]


def test_a_start_that_fails_leaves_no_file_open():
    for changes in count():
        fs = Disk()
        damaged(fs)
        fs.changes_left = changes
        try:
            started(fs)
        except WalFailed:
            fs.expect_all_closed()
        else:
            break


def test_entries_that_a_failed_sync_left_in_the_cache_are_durable_after_a_start():
    fs = Disk()
    log = new_log(fs)
    log.append([entry(1)], state(1))
    fs.next_sync_error = errno.EIO
    with pytest.raises(WalFailed):
        log.sync()
    fs.end_process()
    _, replay = open_log(fs)
    fs.crash()
    assert reopened(fs).entries == replay.entries == [entry(1)]


@pytest.mark.parametrize("opens", [False, True], ids=["create", "open"])
def test_the_name_of_the_logs_folder_is_durable_before_the_first_entry(opens):
    """Etcd creates its log in another folder, and renames that."""
    fs, other = Disk(), FOLDER.with_name("wal.tmp")
    fs.make_folder(other)
    if opens:
        WriteAheadLog.create(other, fs, METADATA_HERE, segment_size_bytes=SEGMENT_SIZE_BYTES).close()
    fs.rename(other, FOLDER)
    fill(open_log(fs)[0] if opens else new_log(fs), 1, 1)
    fs.crash()
    assert reopened(fs).entries == [entry(1)]


def test_a_closed_log_is_durable():
    fs = Disk()
    log = new_log(fs)
    log.append([entry(1)], state(1))
    log.close()
    fs.crash()
    assert reopened(fs).entries == [entry(1)]


def test_a_torn_write_with_an_earlier_snapshot_does_not_lower_the_commit_index():
    fs = Disk()
    log = new_log(fs)
    fill(log, 1, 5)
    log.append([entry(6)], state(6), snapshot(2))
    log.close()
    replace(fs, FIRST_NAME, content(fs, FIRST_NAME).rstrip(b"\0")[:-60])
    assert reopened(fs).hard_state == state(5)
