"""The whole log on a simulated disk: writing, recovery, corruption and full disks."""

from __future__ import annotations

import errno
import os
import time
from concurrent.futures import ThreadPoolExecutor
from random import Random
from typing import TYPE_CHECKING

import pytest

from actcd.core.raft.messages import Entry, EntryType, HardState, Snapshot, SnapshotMetadata
from actcd.core.types import Index, MemberId, Term
from actcd.files.errors import FileLocked
from actcd.files.filesystem import PosixFileSystem
from actcd.wal.errors import DiskFull, SnapshotNotFound, WalCorrupt, WalFailed
from actcd.wal.log import WriteAheadLog, exists, valid_snapshots
from actcd.wal.record import CRC, ENTRY, METADATA, SNAPSHOT, STATE, RecordReader, frame_crc, frame_record
from actcd.wal.segment import reserve
from tests.support.encoders import encode_entry
from tests.support.memory_filesystem import MemoryFile, MemoryFileSystem
from tests.unit.wal.logs import (
    CONF_STATE,
    FIRST_NAME,
    FOLDER,
    FROM_THE_START,
    METADATA_HERE,
    SEGMENT_SIZE_BYTES,
    content,
    entry,
    fill,
    kinds,
    new_log,
    note_snapshot,
    open_log,
    reopened,
    replace,
    segments,
    state,
)

if TYPE_CHECKING:
    from pathlib import Path


def test_a_new_log_is_etcds() -> None:
    """It has a checksum, the metadata and the snapshot of index 0, in a preallocated file with etcd's name."""
    fs = MemoryFileSystem()
    assert not exists(FOLDER, fs)
    new_log(fs).close()
    assert exists(FOLDER, fs)
    assert fs.list(FOLDER) == [FIRST_NAME]
    assert fs.list(FOLDER) == [FIRST_NAME]
    metadata, crc = frame_record(METADATA, bytes.fromhex("08b424 10f8ac01"), 0)
    snapshot, _ = frame_record(SNAPSHOT, bytes.fromhex("0800 1000"), crc)
    expected = frame_crc(0) + metadata + snapshot
    assert content(fs, FIRST_NAME) == expected.ljust(SEGMENT_SIZE_BYTES, b"\0")


def test_a_new_log_may_begin_with_entries() -> None:
    """They are durable together with the log. Without them, the member would not know its cluster."""
    fs = MemoryFileSystem()
    fs.make_folder(FOLDER.parent)
    first = [entry(1), entry(2)]
    WriteAheadLog.create(FOLDER, fs, METADATA_HERE, entries=first, hard_state=state(2))
    fs.crash()
    log, replay = open_log(fs)
    assert (list(replay.entries), replay.hard_state) == (first, state(2))
    log.append([entry(3)], state(3))
    log.close()
    assert [each.index for each in reopened(fs).entries] == [1, 2, 3]


def test_a_new_log_is_created_atomically() -> None:
    """It survives a crash right after its creation. A partly created one is created again."""
    fs = MemoryFileSystem()
    fs.make_folder(FOLDER)
    fs.create(FOLDER / "first.tmp").write_at(0, b"left over" * 1000)
    assert not exists(FOLDER, fs)
    new_log(fs)
    fs.crash()
    assert fs.list(FOLDER.parent) == ["wal"]
    replay = reopened(fs)
    assert (replay.metadata, replay.entries, replay.cut) == (METADATA_HERE, [], None)
    assert replay.hard_state == HardState(Term(0), MemberId(0), Index(0))


@pytest.mark.parametrize("name", ["lost+found", ".snapshot"])
def test_a_new_log_is_created_in_an_empty_volume(name: str) -> None:
    """The operator may have mounted one there, which contains a folder of its file system."""
    fs = MemoryFileSystem()
    fs.make_folder(FOLDER / name)
    assert not exists(FOLDER, fs)
    new_log(fs).close()
    assert set(fs.list(FOLDER)) == {FIRST_NAME, name}


def test_a_new_log_removes_nothing() -> None:
    """A folder with any contents, above all a log, is rejected and stays unchanged."""
    fs = MemoryFileSystem()
    new_log(fs).close()
    with pytest.raises(WalFailed, match=f"a new log needs an empty folder, but this one contains {FIRST_NAME}"):
        new_log(fs)
    assert fs.list(FOLDER) == [FIRST_NAME]


def test_a_missing_log_is_an_error() -> None:
    """All functions raise WalFailed, with the reason."""
    fs = MemoryFileSystem()
    assert not exists(FOLDER, fs)
    with pytest.raises(WalFailed, match="No such file"):
        valid_snapshots(FOLDER, fs)
    with pytest.raises(WalFailed, match="No such file"):
        open_log(fs)


def test_synced_entries_survive_a_crash() -> None:
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(1), entry(2)], state(0))
    log.append([], state(2))
    log.sync()
    log.append([entry(3)], state(3))
    fs.crash()
    replay = reopened(fs)
    assert (replay.entries, replay.hard_state, replay.cut) == ([entry(1), entry(2)], state(2), None)


def test_a_batch_is_one_write_and_one_sync() -> None:
    """The number of entries does not matter."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    writes, syncs = fs.writes, fs.syncs
    size = log.append([entry(index) for index in range(1, 8)], state(3))
    log.sync()
    assert (fs.writes - writes, fs.syncs - syncs) == (1, 1)
    assert len(content(fs, FIRST_NAME).rstrip(b"\0")) == pytest.approx(size + 100, abs=60)
    log.sync()
    assert log.append([], None) == 0
    assert log.append([], HardState(Term(0), MemberId(0), Index(0))) == 0
    log.sync()
    assert (fs.writes - writes, fs.syncs - syncs) == (1, 1)
    log.close()


def test_a_full_segment_is_followed_by_the_next() -> None:
    """Each begins with the running checksum, the metadata and the last hard state.

    The padding of the previous one is removed.
    """
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 60)
    log.close()
    names = segments(fs)
    assert names[:2] == [FIRST_NAME, "0000000000000001-000000000000001b.wal"]
    assert fs.list(FOLDER) == names
    for name in names[1:]:
        assert kinds(content(fs, name))[:3] == [CRC, METADATA, STATE]
    for name in names[:-1]:
        reader = RecordReader(name, content(fs, name), None)
        assert ENTRY in [record.kind for record in iter(reader.next, None)]
        assert SEGMENT_SIZE_BYTES <= reader.offset == len(content(fs, name)) < SEGMENT_SIZE_BYTES + 200
    assert len(content(fs, names[-1])) == SEGMENT_SIZE_BYTES
    replay = reopened(fs)
    assert replay.entries == [entry(index) for index in range(1, 61)]
    assert replay.hard_state == state(60)


def test_the_next_segment_is_ready_ahead() -> None:
    """Its space is reserved if there is enough, and released when the log is closed."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    assert log.take_preparation() is None
    fill(log, 1, 20)
    prepare = log.take_preparation()
    assert (fs.list(FOLDER), log.take_preparation()) == ([FIRST_NAME], None)
    prepare()
    assert fs.list(FOLDER) == ["0.tmp", FIRST_NAME]
    assert len(content(fs, "0.tmp")) == SEGMENT_SIZE_BYTES
    fill(log, 21, 45)
    log.take_preparation()()
    assert fs.list(FOLDER) == [*segments(fs), "1.tmp"]
    log.close()
    prepare()  # a job that runs late
    assert fs.list(FOLDER) == segments(fs)


def test_preparations_on_another_thread_damage_no_segment(tmp_path: Path) -> None:
    """A job may run at any moment of the change to the next segment."""
    fs, size = PosixFileSystem(), {"segment_size_bytes": SEGMENT_SIZE_BYTES}
    log = WriteAheadLog.create(tmp_path / "wal", fs, METADATA_HERE, **size)
    fill(log, 1, 20)
    prepare = log.take_preparation()
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(fill, log, 21, 400)
        while not writing.done():
            prepare()
            time.sleep(0)
        writing.result()
    log.close()
    log, replay = WriteAheadLog.open(tmp_path / "wal", fs, FROM_THE_START, **size)
    log.close()
    assert replay.entries == [entry(index) for index in range(1, 401)]


def test_an_opened_log_goes_on() -> None:
    """Checksum, names and the last hard state continue after a restart, in any segment."""
    fs = MemoryFileSystem()
    new_log(fs).close()
    for first in range(1, 91, 7):
        log, replay = open_log(fs)
        assert replay.entries == [entry(index) for index in range(1, first)]
        assert replay.hard_state.commit == first - 1
        fill(log, first, first + 6)
        log.close()
    assert len(segments(fs)) > 3


def test_a_log_has_a_single_writer() -> None:
    """A second writer would destroy it."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 40)
    with pytest.raises(FileLocked, match="fileutil: file already locked"):
        open_log(fs)
    log.close()
    reopened(fs)


def test_a_failed_open_keeps_no_lock() -> None:
    """After the error, the log can still be opened correctly."""
    fs = MemoryFileSystem()
    new_log(fs).close()
    with pytest.raises(SnapshotNotFound):
        open_log(fs, 5, 1)
    reopened(fs)


def test_later_entries_replace_earlier_ones() -> None:
    """A new leader overwrites uncommitted entries from its first index on."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(index) for index in range(1, 6)], state(2))
    log.append([entry(3, term=2), entry(4, term=2)], state(2, term=2))
    log.close()
    assert reopened(fs).entries == [entry(1), entry(2), entry(3, term=2), entry(4, term=2)]


def test_a_snapshot_is_where_reading_starts() -> None:
    """Entries up to it are skipped, and so are segments that end before it."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 60)
    note_snapshot(log, 50, 1)
    fs.crash()
    assert valid_snapshots(FOLDER, fs) == {FROM_THE_START, (50, 1)}
    replace(fs, FIRST_NAME, b"not read")
    replay = reopened(fs, 50, 1)
    assert replay.entries == [entry(index) for index in range(51, 61)]
    assert (replay.hard_state, replay.metadata) == (state(60), METADATA_HERE)


def test_a_snapshot_ahead_of_the_commit_is_not_valid() -> None:
    """Its record was synced, but the hard state that belongs to it was not."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(1)], state(1))
    note_snapshot(log, 9, 2)
    log.close()
    assert valid_snapshots(FOLDER, fs) == {FROM_THE_START}


def test_a_torn_hard_state_takes_no_snapshot_away() -> None:
    """Whatever a power failure leaves of the last write, the start finds the snapshot that it needs."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 10)
    note_snapshot(log, 9, 1)
    synced_to = len(fs.open(FOLDER / FIRST_NAME).read_at(0, SEGMENT_SIZE_BYTES).rstrip(b"\0"))
    log.append([], state(10))
    log.close()
    whole = fs.open(FOLDER / FIRST_NAME).read_at(0, SEGMENT_SIZE_BYTES)
    for kept in range(synced_to + 8, len(whole.rstrip(b"\0"))):
        replace(fs, FIRST_NAME, whole[:kept].ljust(len(whole), b"\0"))
        assert (9, 1) in valid_snapshots(FOLDER, fs), kept


def test_a_leaders_snapshot_replaces_another_history() -> None:
    """Old entries after the snapshot must not reappear after a restart."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(index) for index in range(1, 13)], state(2))
    note_snapshot(log, 10, 3)
    log.append([], state(10, term=3))
    log.close()
    assert reopened(fs, 10, 3).entries == []
    log, _ = open_log(fs, 10, 3)
    log.append([entry(11, term=3)], None)
    log.close()
    assert reopened(fs, 10, 3).entries == [entry(11, term=3)]


def test_segments_after_a_leaders_snapshot_are_named_by_it() -> None:
    """The name of the next segment tells readers where to start. It must be neither too low nor too high."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(index) for index in range(1, 41)], state(2))
    note_snapshot(log, 1000, 3)
    log.append([], state(1000, term=3))
    log.sync()
    assert segments(fs)[-1] == f"{1:016x}-{1001:016x}.wal"
    log.append([entry(1001, term=3)], None)
    log.close()
    assert reopened(fs, 1000, 3).entries == [entry(1001, term=3)]


def test_a_power_failure_keeps_all_or_nothing_of_a_leaders_snapshot() -> None:
    """Entries that follow the snapshot must not appear after those that it replaced."""
    snapshot = Snapshot(SnapshotMetadata(CONF_STATE, Index(4), Term(3)))
    for seed in range(40):
        fs = MemoryFileSystem()
        log = new_log(fs)
        log.append([entry(index) for index in range(1, 7)], state(2))
        log.sync()
        log.append([entry(5, term=3, size=900), entry(6, term=3, size=900)], state(6, term=3), snapshot)
        fs.crash(Random(seed))
        if (4, 3) in valid_snapshots(FOLDER, fs):
            assert {each.term for each in reopened(fs, 4, 3).entries} <= {3}
        else:
            assert reopened(fs).entries == [entry(index) for index in range(1, 7)]


def test_a_start_from_before_a_leaders_snapshot_is_refused() -> None:
    """If the file of the snapshot is damaged, an older one cannot replace it.

    Entries in between are missing or of another history.
    """
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(index) for index in range(1, 7)], state(2))
    log.append([entry(5, term=3)], state(5, term=3), Snapshot(SnapshotMetadata(CONF_STATE, Index(4), Term(3))))
    log.close()
    with pytest.raises(WalCorrupt, match="expected to start from the snapshot of index 4, term 3"):
        reopened(fs)


def test_entries_that_were_replaced_before_the_start_do_not_come_back() -> None:
    """One entry of a new leader replaces all that followed, even if reading begins right after it."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(index) for index in range(1, 6)], state(2))
    log.append([entry(3, term=2)], state(3, term=2))
    note_snapshot(log, 3, 2)
    log.close()
    assert reopened(fs, 3, 2).entries == []


@pytest.mark.parametrize(
    ("index", "term", "message"),
    [(7, 1, "index 7, term 1: the log has no record of it"), (1, 0, "the log has no record of it")],
)
def test_an_unknown_snapshot_is_refused(index: int, term: int, message: str) -> None:
    """A start from a snapshot that the log does not know would skip or repeat entries."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 10)
    log.close()
    with pytest.raises(SnapshotNotFound, match=message):
        reopened(fs, index, term)


def test_a_snapshot_of_another_term_is_refused() -> None:
    """Two snapshots of one index belong to two histories."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 10)
    note_snapshot(log, 5, 1)
    log.close()
    with pytest.raises(WalCorrupt, match="expected a snapshot of term 2, found term 1"):
        reopened(fs, 5, 2)


def test_release_unlocks_old_segments() -> None:
    """Segments that end before the index are unlocked. Those beyond the number to keep are removed."""
    fs = MemoryFileSystem()
    log = new_log(fs, max_wals=3)
    fill(log, 1, 200)
    before = segments(fs)
    assert len(before) == 8
    log.remove(log.release(before=Index(1)))
    assert segments(fs) == before
    needless = log.release(before=Index(100))
    log.remove(needless)
    log.remove(needless)  # this round was requested before the previous one had ended
    names = segments(fs)
    held = [name for name in names if int(name[17:33], 16) < 100]
    assert len(held) == 1
    log.remove(log.release(before=Index(201)))
    assert segments(fs) == before[-3:]
    fill(log, 201, 210)
    log.close()
    assert exists(FOLDER, fs)


def test_segments_are_removed_in_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    """Removing a segment in one step would delay the next sync."""
    fs = MemoryFileSystem()
    log = new_log(fs, max_wals=1)
    fill(log, 1, 200)
    removed: list[Path] = []
    monkeypatch.setattr(fs, "remove_in_pieces", removed.append)
    needless = log.release(before=Index(201))
    log.remove(needless)
    assert removed == needless != []
    log.close()


def test_without_a_limit_all_segments_stay() -> None:
    """With a limit of 0 no segment is removed. Others may read released segments."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 100)
    assert log.release(before=Index(90)) == []
    names = segments(fs)
    assert names[0] == FIRST_NAME
    file = fs.open(FOLDER / FIRST_NAME)
    file.lock()
    file.close()
    log.close()


def test_missing_segments_are_detected() -> None:
    """There are different errors for a gap in the sequence and for a log that starts too late."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 100)
    log.close()
    names = segments(fs)
    fs.remove(FOLDER / names[1])
    with pytest.raises(WalCorrupt, match="expected segment 0000000000000001, found segment 0000000000000002"):
        reopened(fs)
    fs.remove(FOLDER / names[0])
    with pytest.raises(SnapshotNotFound, match="the log starts after it"):
        reopened(fs)


def test_a_tail_cut_anywhere_gives_a_prefix() -> None:
    """All complete records are recovered. The rest is reported and kept in another file."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    reader = RecordReader("x", content(fs, FIRST_NAME), None)
    list(iter(reader.next, None))
    head = reader.offset
    ends = []
    for index in range(1, 7):
        head += log.append([entry(index, size=40 + index)], None)
        ends.append(head)
    log.close()
    whole = content(fs, FIRST_NAME)
    for size in range(ends[0], ends[-1]):
        data = whole[:size]
        replace(fs, FIRST_NAME, data)
        replay = reopened(fs)
        kept = [index for index, end in enumerate(ends, start=1) if end <= size]
        assert replay.entries == [entry(index, size=40 + index) for index in kept], size
        if size == ends[len(kept) - 1]:
            assert replay.cut is None
        else:
            good = ends[len(kept) - 1]
            assert replay.cut == (FIRST_NAME, good, size - good, False)
            assert content(fs, f"{FIRST_NAME}.broken") == data
        assert content(fs, FIRST_NAME) == whole[: ends[len(kept) - 1]].ljust(SEGMENT_SIZE_BYTES, b"\0")


def test_a_repaired_log_goes_on() -> None:
    """The chain of checksums continues from the last valid record, and the repair is durable."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 5)
    log.close()
    data = content(fs, FIRST_NAME).rstrip(b"\0")
    replace(fs, FIRST_NAME, data[:-60])
    log, replay = open_log(fs)
    fs.crash()
    assert replay.cut is not None
    log, replay = open_log(fs)
    assert replay.cut is None
    last = replay.entries[-1].index
    fill(log, last + 1, 50)
    log.close()
    assert reopened(fs).entries == [entry(index) for index in range(1, 51)]


def test_bytes_behind_the_end_are_cut() -> None:
    """A later sector of a torn write may have survived. Overwriting half of it would look like corruption."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 2)
    log.close()
    data = bytearray(content(fs, FIRST_NAME))
    end = len(data.rstrip(b"\0")) // 8 * 8 + 8
    data[2048:2560] = b"x" * 512
    replace(fs, FIRST_NAME, bytes(data))
    replay = reopened(fs)
    assert replay.entries == [entry(1), entry(2)]
    assert replay.cut is not None
    assert replay.cut.file == FIRST_NAME
    assert replay.cut.offset <= end
    assert replay.cut.offset + replay.cut.byte_count == 2560
    assert content(fs, FIRST_NAME)[2048:] == bytes(2048)


def test_a_torn_record_before_the_last_segment_is_corruption() -> None:
    """Only the last segment was being written at the time of the crash."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 60)
    log.close()
    data = content(fs, FIRST_NAME)
    replace(fs, FIRST_NAME, data[:-16])
    with pytest.raises(WalCorrupt, match=FIRST_NAME):
        reopened(fs)
    assert content(fs, FIRST_NAME) == data[:-16]


def test_a_segment_that_ends_early_is_noticed_in_the_next() -> None:
    """The chain of checksums reveals records that were lost at the end of a segment."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 60)
    log.close()
    names = segments(fs)
    reader = RecordReader("x", content(fs, FIRST_NAME), None)
    offsets = [record.offset for record in iter(reader.next, None)]
    replace(fs, FIRST_NAME, content(fs, FIRST_NAME)[: offsets[-1]])
    with pytest.raises(WalCorrupt, match="handed on") as caught:
        reopened(fs)
    assert (caught.value.file, caught.value.offset) == (str(FOLDER / names[1]), 0)


@pytest.mark.parametrize("size", [0, 8, 16, 20, 40])
def test_a_segments_head_is_never_torn(size: int) -> None:
    """It was synced before the segment got its name, so a crash cannot have damaged it."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 60)
    log.close()
    last = segments(fs)[-1]
    replace(fs, last, content(fs, last)[:size])
    with pytest.raises(WalCorrupt, match=last):
        reopened(fs)


@pytest.mark.long
def test_no_flipped_bit_before_the_tail_goes_unnoticed() -> None:
    """The error names file and offset, and nothing is changed."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(1, size=30)], state(0))
    log.append([Entry(Term(1), Index(2), EntryType.NORMAL, b"")], state(1))
    note_snapshot(log, 1, 1)
    log.append([entry(3, term=2, size=7)], state(3, term=2))
    log.append([entry(4, term=2, size=20)], None)
    log.append([entry(5, term=2, size=20)], None)
    log.close()
    whole = content(fs, FIRST_NAME)
    reader = RecordReader("x", whole, None)
    offsets = [record.offset for record in iter(reader.next, None)]
    for position in range(offsets[-1]):
        record = max(offset for offset in offsets if offset <= position)
        following = min(offset for offset in offsets if offset > position)
        for bit in range(8):
            data = bytearray(whole)
            data[position] ^= 1 << bit
            replace(fs, FIRST_NAME, bytes(data))
            with pytest.raises(WalCorrupt, match=f"{FIRST_NAME} is corrupt at offset") as caught:
                reopened(fs)
            assert record <= caught.value.offset <= following, (position, bit, str(caught.value))
            assert content(fs, FIRST_NAME) == data


def with_records(*records: tuple[int, bytes]) -> MemoryFileSystem:
    """Return a disk with a new log, followed by these records with valid checksums."""
    fs = MemoryFileSystem()
    new_log(fs).close()
    data = content(fs, FIRST_NAME)
    reader = RecordReader("x", data, None)
    list(iter(reader.next, None))
    assert reader.crc is not None
    data, crc = data[: reader.offset], reader.crc
    for kind, record in records:
        frame, crc = frame_record(kind, record, crc)
        data += frame
    replace(fs, FIRST_NAME, data)
    return fs


FOREIGN_RECORDS = {
    "a gap": ([(ENTRY, encode_entry(entry(2)))], "expected an entry up to index 1, found index 2"),
    "a term going back": (
        [(ENTRY, encode_entry(entry(1, term=2))), (ENTRY, encode_entry(entry(2)))],
        "expected an entry of term 2 or later, found term 1",
    ),
    "a term going back to an earlier entry's": (
        [(ENTRY, encode_entry(entry(index, term))) for index, term in [(1, 1), (2, 2), (3, 1)]],
        "found term 1",
    ),
    "an empty change": (
        [(ENTRY, encode_entry(Entry(Term(1), Index(1), EntryType.CONF_CHANGE, b"")))],
        "an invalid one",
    ),
    "other metadata": ([(METADATA, b"\x08\x01\x10\x02")], "expected the same metadata in all segments"),
    "an unknown type": ([(6, b"")], "expected a type of record from 1 to 5, found 6"),
    "a state that is none": ([(STATE, b"\xff")], "expected data of its type"),
    "an entry that is none": ([(ENTRY, b"\xff")], "expected data of its type"),
    "a snapshot that is none": ([(SNAPSHOT, b"\x08")], "expected data of its type"),
    "metadata that is none": ([(METADATA, b"\x08")], "expected data of its type"),
    "a term of zero": ([(ENTRY, encode_entry(entry(1, term=0)))], "an invalid one"),
    "a state going back": ([(STATE, b"\x08\x02"), (STATE, b"\x08\x01")], "a hard state of term 2 or later"),
    "a checksum with data": ([(CRC, b"x")], "a checksum record without data"),
}


@pytest.mark.parametrize(("records", "message"), FOREIGN_RECORDS.values(), ids=FOREIGN_RECORDS)
def test_records_that_contradict_each_other_are_refused(records: list[tuple[int, bytes]], message: str) -> None:
    """Valid checksums are not enough if the records do not fit together."""
    with pytest.raises(WalCorrupt, match=message):
        reopened(with_records(*records))


def test_a_full_disk_undoes_an_append() -> None:
    """No partial write remains, and the same entries are accepted when there is space."""
    fs = MemoryFileSystem()
    fs.preallocates = False
    log = new_log(fs)
    fill(log, 1, 3)
    before = content(fs, FIRST_NAME)
    fs.capacity_bytes = len(before) + 150
    with pytest.raises(DiskFull, match="no space left on device"):
        log.append([entry(4), entry(5)], state(5))
    assert content(fs, FIRST_NAME) == before
    log.append([entry(4)], None)
    log.sync()
    with pytest.raises(DiskFull):
        log.append([entry(5)], state(5))
    fs.capacity_bytes = None
    fill(log, 5, 60)
    log.close()
    assert reopened(fs).entries == [entry(index) for index in range(1, 61)]


def test_an_append_that_cannot_be_undone_is_final() -> None:
    """Otherwise half a batch would stay in the file, where it is neither read nor overwritten."""
    fs = MemoryFileSystem(capacity_bytes=300)
    fs.preallocates = False
    log = new_log(fs)
    fs.changes_left = 1
    with pytest.raises(WalFailed, match="power failed"):
        log.append([entry(1, size=400)], None)
    with pytest.raises(WalFailed, match="it failed before"):
        log.sync()


def test_a_sync_without_space_undoes_all_writes_since_the_last_one() -> None:
    """If the lack of space shows only at the sync, everything since the last sync must be appended again."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 3)
    log.append([entry(4)], state(4))
    log.append([entry(5)], state(5))
    fs.next_sync_error = errno.ENOSPC
    with pytest.raises(DiskFull):
        log.sync()
    log.append([entry(4)], state(4))
    log.sync()
    fs.crash()
    replay = reopened(fs)
    assert (replay.entries, replay.hard_state) == ([entry(index) for index in range(1, 5)], state(4))


def test_remains_of_a_refused_write_are_cut_off_later(monkeypatch: pytest.MonkeyPatch) -> None:
    """With its quota used up, btrfs cannot even cut a file, and the log must survive that, too."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 3)
    fs.next_sync_error = errno.EDQUOT
    log.append([entry(4, size=300)], state(4))

    def refuse(file: MemoryFile, _size: int) -> None:
        raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))

    with monkeypatch.context() as patch:
        patch.setattr(MemoryFile, "truncate", refuse)
        with pytest.raises(DiskFull):
            log.sync()
        with pytest.raises(DiskFull):
            log.append([entry(4)], state(4))
    log.append([entry(4)], state(4))
    log.sync()
    fs.crash()
    replay = reopened(fs)
    assert (replay.entries, replay.hard_state) == ([entry(index) for index in range(1, 5)], state(4))


def test_the_next_segment_comes_soon_after_there_is_room() -> None:
    """Syncs that found no space for it must not delay the end of the segment any further."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 10)
    fs.capacity_bytes = SEGMENT_SIZE_BYTES
    fill(log, 11, 24)
    assert segments(fs) == [FIRST_NAME]
    fs.capacity_bytes = None
    fill(log, 25, 26)
    assert segments(fs) == [FIRST_NAME, f"{1:016x}-{27:016x}.wal"]
    log.close()


def test_no_segment_is_reserved_on_a_nearly_full_disk() -> None:
    """The store needs the space, too. But without a new segment, the log could never release old ones."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fs.capacity_bytes = 4 * SEGMENT_SIZE_BYTES - 1
    fill(log, 1, 40)
    assert len(segments(fs)) == 2
    assert fs.used_bytes() < 2 * SEGMENT_SIZE_BYTES
    log.close()
    assert len(reopened(fs).entries) == 40


def test_a_next_segment_that_cannot_be_written_is_dropped() -> None:
    """Without reserved space, writing the head of the new segment may fail. The old segment is still complete."""
    fs = MemoryFileSystem()
    fs.preallocates = False
    log = new_log(fs)
    fill(log, 1, 25)
    assert segments(fs) == [FIRST_NAME]
    log.append([entry(26)], state(26))
    fs.capacity_bytes = len(content(fs, FIRST_NAME)) + 10
    log.sync()
    assert len(content(fs, FIRST_NAME)) > SEGMENT_SIZE_BYTES
    assert fs.list(FOLDER) == [FIRST_NAME]
    fs.capacity_bytes = None
    fill(log, 27, 40)
    log.close()
    assert len(segments(fs)) == 2
    assert len(reopened(fs).entries) == 40


@pytest.mark.parametrize(
    ("kind", "call"), [(MemoryFile, "truncate"), (MemoryFileSystem, "rename"), (MemoryFileSystem, "fsync_folder")]
)
@pytest.mark.parametrize("frees_space", [False, True])
def test_each_step_to_the_next_segment_may_lack_space(monkeypatch, kind, call, frees_space):
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 25)

    def refuse(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with monkeypatch.context() as patch:
        patch.setattr(kind, call, refuse)
        fill(log, 26, last := 26)
        if call == "fsync_folder":  # a power loss could remove the segment with this entry
            with pytest.raises(DiskFull):
                fill(log, 27, 27)
        else:
            fill(log, 27, last := 30)
    if frees_space:
        fill(log, last + 1, last := 40)
        assert len(segments(fs)) == 2
    fs.crash()
    assert reopened(fs).entries == [entry(index) for index in range(1, last + 1)]


def test_no_space_for_a_new_log_is_reported() -> None:
    """A disk that is full from the start is not damaged."""
    fs = MemoryFileSystem(capacity_bytes=20)
    with pytest.raises(DiskFull):
        new_log(fs)
    fs.capacity_bytes = None
    new_log(fs).close()


def test_a_log_opens_without_space_for_the_broken_copy() -> None:
    """The removed part was never acknowledged, and a member that was killed on a full disk must be able to start."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 5)
    log.close()
    data = content(fs, FIRST_NAME).rstrip(b"\0")[:-60]
    replace(fs, FIRST_NAME, data)
    fs.capacity_bytes = len(data) + 10
    replay = reopened(fs)
    assert replay.cut is not None
    assert replay.entries == [entry(index) for index in range(1, len(replay.entries) + 1)]
    assert segments(fs) == fs.list(FOLDER) == [FIRST_NAME]


def test_a_failed_sync_is_final() -> None:
    """The kernel drops data that it could not write, so a second sync would wrongly succeed.

    The log must be opened again.
    """
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 3)
    log.append([entry(4)], state(4))
    fs.next_sync_error = errno.EIO
    with pytest.raises(WalFailed, match="Input/output error"):
        log.sync()
    for attempt in (
        log.sync,
        lambda: log.descriptor,
        lambda: log.synced(None),
        lambda: log.synced(OSError(errno.ENOSPC, "no room")),
        lambda: log.append([entry(4)], None),
        lambda: note_snapshot(log, 1, 1),
    ):
        with pytest.raises(WalFailed, match="it failed before"):
            attempt()
    log.close()
    fs.crash()
    assert reopened(fs).entries == [entry(index) for index in range(1, 4)]


def test_entries_read_by_a_start_are_durable() -> None:
    """The last process may have died before its sync. The new one acknowledges these entries without another sync."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(1), entry(2)], state(1))
    fs.end_process()
    assert reopened(fs).entries == [entry(1), entry(2)]
    fs.crash()
    assert reopened(fs).entries == [entry(1), entry(2)]


def test_entries_lost_by_a_failed_sync_are_written_again() -> None:
    """The next process finds it in the page cache, but no sync would write it to the disk any more."""
    for synced in range(4):
        fs = MemoryFileSystem()
        log = new_log(fs)
        fill(log, 1, synced)
        log.append([], state(synced))  # a commit index alone is not synced
        log.append([entry(synced + 1, size=2000), entry(synced + 2)], state(0))
        fs.next_sync_error = errno.EIO
        with pytest.raises(WalFailed):
            log.sync()
        fs.end_process()
        log, found = open_log(fs)
        log.append([entry(synced + 3)], state(2))
        log.sync()
        fs.crash()
        assert reopened(fs).entries == [*found.entries, entry(synced + 3)]


def test_a_sync_by_the_kernel_counts() -> None:
    """The kernel can sync while the loop continues. The covered entries are then as durable as after sync()."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    log.append([entry(1)], state(0))
    log.synced(None)
    syncs = fs.syncs
    log.sync()
    assert fs.syncs == syncs, "it has been synced"
    log.append([entry(2)], state(1))
    with pytest.raises(DiskFull):
        log.synced(OSError(errno.ENOSPC, "no room"))
    log.append([entry(2)], state(1))
    with pytest.raises(WalFailed):
        log.synced(OSError(errno.EIO, "the disk is gone"))
    with pytest.raises(WalFailed, match="failed before"):
        log.append([entry(2)], state(1))


def test_a_sync_with_further_work_is_not_left_to_the_kernel(tmp_path: Path) -> None:
    """Creating the next segment may take the disk long, so another thread must do it."""
    fs = PosixFileSystem()
    log = WriteAheadLog.create(tmp_path / "wal", fs, METADATA_HERE, segment_size_bytes=SEGMENT_SIZE_BYTES)
    given_away = []
    for index in range(1, 41):
        log.append([entry(index, size=200)], None)
        given_away.append(log.descriptor >= 0)
        if given_away[-1]:
            os.fsync(log.descriptor)
            log.synced(None)
        else:
            log.sync()
    log.close()
    segments = len(fs.list(tmp_path / "wal"))
    assert segments > 2
    assert given_away.count(False) == segments - 1
    _, replay = WriteAheadLog.open(tmp_path / "wal", fs, FROM_THE_START, segment_size_bytes=SEGMENT_SIZE_BYTES)
    assert [each.index for each in replay.entries] == list(range(1, 41))


def test_a_segments_end_is_durable_before_the_next_one_has_a_name() -> None:
    """Entries, the new segment's head, and the old one's length take three syncs. A crash in between loses nothing."""
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 25)
    log.append([entry(26), entry(27)], state(27))
    syncs = fs.syncs
    log.sync()
    assert fs.syncs - syncs == 3
    fs.crash()
    assert len(segments(fs)) == 2
    assert reopened(fs).entries == [entry(index) for index in range(1, 28)]


def test_a_torn_segment_stays_as_it_is_if_the_disk_fails_to_copy_it() -> None:
    fs = MemoryFileSystem()
    log = new_log(fs)
    fill(log, 1, 5)
    log.close()
    torn = content(fs, FIRST_NAME).rstrip(b"\0")[:-60]
    replace(fs, FIRST_NAME, torn)
    fs.next_sync_error = errno.EIO
    with pytest.raises(WalFailed):
        open_log(fs)
    assert content(fs, FIRST_NAME) == torn


def test_closed_segments_within_max_wals_can_be_taken_once() -> None:
    fs = MemoryFileSystem()
    log = new_log(fs, max_wals=50)
    fill(log, 1, 70)
    assert log.release(before=Index(70)) == []
    assert [path.name for path in log.take_needless()] == segments(fs)[:-1] != []
    assert log.take_needless() == []
    log.close()


def test_a_segment_needs_no_reserve_if_the_free_space_has_gone_meanwhile() -> None:
    fs = MemoryFileSystem(capacity_bytes=100)
    fs.make_folder(FOLDER)
    file = fs.create(FOLDER / FIRST_NAME)
    reserve(file, SEGMENT_SIZE_BYTES, free_bytes=1 << 30)
    file.write_at(0, b"entry")
    assert file.read_at(0, 5) == b"entry"
