"""Zeros in the last segment are a hole if later records prove that they were synced, and otherwise a torn write."""

import pytest

from actcd.wal.codec import encode_hard_state
from actcd.wal.errors import WalHole
from actcd.wal.holes import was_synced
from actcd.wal.record import ENTRY, SNAPSHOT, STATE, frame_record
from actcd.wal.replay import expect_no_hole
from tests.support.encoders import encode_entry
from tests.support.memory_filesystem import MemoryFileSystem
from tests.support.torn_logs import zeroed
from tests.unit.wal.logs import FIRST_NAME, FOLDER, content, entry, new_log, reopened, replace, state, written_bytes

RECORDS = {"state": (STATE, encode_hard_state(state(2))), "snapshot": (SNAPSHOT, b""), "no-entry": (ENTRY, b"\xff")}


def frames(words):
    """Return a frame for each word. A number is the index of an entry, and "|" breaks the chain of checksums."""
    data = b""
    for chain in words.split("|"):
        crc = 0
        for word in chain.split():
            frame, crc = frame_record(*RECORDS.get(word) or (ENTRY, encode_entry(entry(int(word)))), crc)
            data += frame
    return data


AFTER_THE_ZEROS = {
    "nothing": ("", False),
    "entries alone": ("7 8 9", False),
    "the end of one write": ("7 8 state", False),
    "hard states alone": ("state state state", False),
    "a write after a hard state": ("state 7 state", False),
    "no hard state after the entry": ("7 snapshot state", False),
    "a write and an entry": ("7 state 8", True),
    "a write and a hard state": ("7 state state", True),
    "a write of several entries": ("7 8 9 state 10", True),
    "an entry that replaces the first uncommitted one": ("3 state state", True),
    "a copy of the last committed entry": ("2 state state", False),
    "the last index that the zeros have room for": ("16 state state", True),
    "a later index": ("17 state state", False),
    "a hard state of another chain": ("7 | state state", False),
    "a last record of another chain": ("7 state | state", False),
    "a proof after a copy of another log": ("1 state | 7 state 8", True),
    "a proof after a broken chain": ("7 | state 8 state 9", True),
    "a proof after an invalid entry": ("no-entry state 7 state 8", True),
}


@pytest.mark.parametrize(("after", "is_hole"), AFTER_THE_ZEROS.values(), ids=AFTER_THE_ZEROS)
def test_only_a_fitting_entry_with_its_hard_state_and_a_further_record_prove_a_sync(after, is_hole):
    """The log has five entries, of which two are committed. The zeros have room for ten empty ones."""
    before = frames("1 2 state 3 state 4 state 5 state")
    assert was_synced(before + bytes(10 * 24) + frames(after), len(before), commit=2, last_index=5) is is_hole


@pytest.mark.parametrize(
    "value",
    [b"\x08\0\0\0\0\0\0\0\x08\x02\x10\0wxyz", b"\xff" * 8 + b"\x08\x02\x10\0\x08\x02\x10\0"],
    ids=["invalid fields", "an impossible length"],
)
def test_a_value_that_only_begins_like_an_entry_does_not_hide_the_proof(value):
    assert was_synced(bytes(512) + value + frames("7 state 8"), 0, commit=2, last_index=5)


def test_records_before_the_zeros_prove_nothing_even_if_a_snapshot_has_raised_the_last_index():
    before = frames("3 state 4 state snapshot")
    assert not was_synced(before + bytes(512), len(before), commit=2, last_index=1000)


def test_a_value_with_records_that_are_not_aligned_proves_nothing():
    assert not was_synced(bytes(513) + frames("7 state 8"), 0, commit=2, last_index=5)


@pytest.mark.parametrize("first", [101, 3], ids=["new entries", "entries that replace uncommitted ones"])
@pytest.mark.parametrize("size", [1, 1100], ids=["zeros at the start of a record", "zeros within a record"])
@pytest.mark.parametrize("is_synced", [True, False], ids=["hole", "torn"])
def test_zeros_are_reported_as_a_hole_only_before_the_last_write(first, size, is_synced):
    fs = MemoryFileSystem()
    log = new_log(fs, segment_size_bytes=1 << 14)
    log.append([entry(index, size=1) for index in range(1, 101)], state(2))
    end = written_bytes(fs)
    log.append([entry(index, 2, size) for index in range(first, first + (2 if size > 1 else 40))], state(2, term=2))
    if is_synced:
        log.append([], state(first, term=2))
    log.close()
    sector = end - end % 512 + (512 if size > 1 else 0)
    replace(fs, FIRST_NAME, zeroed(content(fs, FIRST_NAME), [sector], end))
    replay = reopened(fs)
    assert (len(replay.entries), replay.cut.was_synced) == (100, is_synced)
    if is_synced:
        with pytest.raises(WalHole) as caught:
            expect_no_hole(FOLDER, replay, 100)
        assert (caught.value.file, caught.value.offset, caught.value.index) == (str(FOLDER / FIRST_NAME), end, 101)
    else:
        expect_no_hole(FOLDER, replay, 100)
    expect_no_hole(FOLDER, reopened(fs), 100)  # the first start has cut it off
