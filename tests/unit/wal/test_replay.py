"""Which entries a start reads after a snapshot, and which logs it refuses."""

import pytest

from actcd.core.raft.messages import Entry, EntryType
from actcd.wal.errors import SnapshotNotFound, WalCorrupt
from actcd.wal.log import WriteAheadLog, valid_snapshots
from actcd.wal.record import STATE, frame_crc, frame_record
from tests.support.memory_filesystem import MemoryFileSystem
from tests.unit.wal.logs import (
    FIRST_NAME,
    FOLDER,
    FROM_THE_START,
    content,
    entry,
    fill,
    new_log,
    note_snapshot,
    reopened,
    replace,
    segments,
    state,
)

ENTRIES = [entry(1), entry(2), entry(3, term=2), entry(4, term=2), entry(5, term=3)]


def with_snapshot(index, term, commit):
    """Return a disk with ENTRIES, then the record of a snapshot, and then a hard state."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append(ENTRIES, state(0, term=3))
    note_snapshot(log, index, term)
    log.append([], state(commit, term=4))
    log.close()
    return fs


@pytest.mark.parametrize("last", ENTRIES, ids=lambda each: f"index {each.index}")
def test_a_snapshot_that_matches_its_entry_removes_no_other(last):
    """That also holds at the first and the last entry of a term, and for a start from before the snapshot."""
    fs = with_snapshot(last.index, last.term, commit=5)
    assert reopened(fs, last.index, last.term).entries == ENTRIES[last.index :]
    assert reopened(fs).entries == ENTRIES


@pytest.mark.parametrize(
    ("index", "term"),
    [(1, 4), (3, 1), (4, 3), (5, 4), (6, 3), (9, 4)],
    ids=["first", "term of the entry before", "term of the entry after", "last", "next", "far ahead"],
)
def test_a_snapshot_of_another_history_replaces_the_entries_only_when_it_is_committed(index, term):
    fs = with_snapshot(index, term, commit=index - 1)
    assert valid_snapshots(FOLDER, fs) == {FROM_THE_START}
    assert reopened(fs).entries == ENTRIES
    fs = with_snapshot(index, term, commit=index)
    assert valid_snapshots(FOLDER, fs) == {FROM_THE_START, (index, term)}
    assert reopened(fs, index, term).entries == []
    with pytest.raises(WalCorrupt):
        reopened(fs)


def test_a_start_requires_the_commit_of_its_snapshot_only_on_request():
    committed, uncommitted = with_snapshot(4, 2, commit=4), with_snapshot(4, 2, commit=3)
    assert (
        WriteAheadLog.open(FOLDER, committed, (4, 2), segment_size_bytes=1, if_committed=True)[1].entries == ENTRIES[4:]
    )
    with pytest.raises(SnapshotNotFound):
        WriteAheadLog.open(FOLDER, uncommitted, (4, 2), if_committed=True)
    assert reopened(uncommitted, 4, 2).entries == ENTRIES[4:]


@pytest.mark.parametrize(
    ("kind", "data"),
    [(EntryType.NORMAL, b""), (EntryType.CONF_CHANGE, b"change"), (EntryType.CONF_CHANGE_V2, b"")],
    ids=["a new leader's", "a change of members", "the end of a joint configuration"],
)
def test_each_kind_of_entry_is_read(kind, data):
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([Entry(1, 1, kind, data)], None)
    log.close()
    assert reopened(fs).entries == [Entry(1, 1, kind, data)]


def test_a_segment_without_metadata_in_its_head_is_refused():
    fs = MemoryFileSystem()
    new_log(fs).close()
    replace(fs, FIRST_NAME, frame_crc(0) + frame_record(STATE, b"", 0)[0])
    with pytest.raises(WalCorrupt):
        reopened(fs)


def test_bytes_after_the_end_of_an_earlier_segment_cut_nothing():
    """The next segment continues its checksum, so no record is missing."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 30)
    log.close()
    replace(fs, FIRST_NAME, content(fs, FIRST_NAME) + bytes(512) + b"remains")
    replay = reopened(fs)
    assert (len(replay.entries), replay.cut) == (30, None)


def test_a_torn_end_is_cut_from_the_last_of_several_segments():
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 30)
    log.close()
    _, last = segments(fs)
    replace(fs, last, content(fs, last).rstrip(b"\0")[:-60])
    assert reopened(fs).cut.file == last
    replay = reopened(fs)
    assert (len(replay.entries), replay.cut) == (29, None)
