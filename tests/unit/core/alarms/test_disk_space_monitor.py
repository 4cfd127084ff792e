"""DiskSpaceMonitor: which writes a member accepts while its disk fills up."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.core.alarms.disk_space import (
    BOUNDLESS_BYTES,
    DELETION_BYTES_MAX,
    GROWN_PER_BYTE,
    PLENTY_BYTES,
    SHORTAGE_S_MAX,
    WRITTEN_PER_BYTE,
    DiskSpaceLimits,
    DiskSpaceMonitor,
)
from actcd.core.alarms.needed_space import tombstones_bytes
from actcd.core.mvcc.key_encoding import record_key
from actcd.proto.kv_pb2 import KeyValue
from actcd.storage.records.frame import encode_frame
from actcd.storage.records.segment import SEGMENT_SIZE_BYTES

MIB = 1 << 20
DISK_BYTES = 10 << 30
RESERVE_BYTES = 64 * MIB
RESERVE_BYTES_MIN = 16 * MIB
QUARTER_BYTES = RESERVE_BYTES // 4


def update(
    guard: DiskSpaceMonitor,
    free_bytes: int,
    held_bytes: int = RESERVE_BYTES,
    unapplied_bytes: int = 0,
    *,
    alone: bool = True,
    now_s: float = 0.0,
    emptying_bytes: int = 0,
) -> DiskSpaceLimits:
    return guard.update(
        now_s=now_s,
        store_bytes=RESERVE_BYTES,
        emptying_bytes=emptying_bytes,
        free_bytes=free_bytes,
        held_bytes=held_bytes,
        unapplied_bytes=unapplied_bytes,
        alone=alone,
    )


def test_with_plenty_of_space_there_are_no_limits() -> None:
    """Most members never reach a limit."""
    space = update(DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES), PLENTY_BYTES + RESERVE_BYTES)
    assert space[:3] == (BOUNDLESS_BYTES, BOUNDLESS_BYTES, RESERVE_BYTES)


@pytest.mark.parametrize("lacking_bytes", [0, 1])
def test_deletions_are_limited_only_if_not_all_keys_fit(lacking_bytes) -> None:
    """A request of a few bytes can write gigabytes of tombstones, but its cost is only an estimate."""
    room_bytes = 3 * PLENTY_BYTES + RESERVE_BYTES - QUARTER_BYTES * 5 // 4
    guard = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES)
    space = update(guard, 3 * PLENTY_BYTES, emptying_bytes=room_bytes + lacking_bytes)
    assert space.deletion_bytes == (room_bytes if lacking_bytes else DELETION_BYTES_MAX)


@pytest.mark.parametrize("excess_bytes", [0, 1])
def test_growth_leaves_the_space_for_deleting_all_keys(excess_bytes):
    """That space is no reason to reject other entries, or to release the reserve."""
    guard = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES)
    space = update(guard, RESERVE_BYTES + 500 * MIB + QUARTER_BYTES + excess_bytes, 0, emptying_bytes=500 * MIB)
    assert (space.growth_bytes > 0, space.excess_bytes) == (excess_bytes > 0, excess_bytes)
    assert (space.entries_bytes > 0, space.deletion_bytes, space.reserve_bytes) == (
        True,
        DELETION_BYTES_MAX,
        RESERVE_BYTES,
    )


def test_growth_waits_before_it_is_rejected():
    """A shortage that ends in time needs no additional space, and the next one has its own time."""
    guard = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES)

    def state(now_s, more_bytes=0):
        space = update(guard, QUARTER_BYTES + more_bytes, now_s=now_s)
        return "grows" if space.growth_bytes else "waits" if space.is_waiting else "rejects"

    almost_s = SHORTAGE_S_MAX - 0.25
    assert [state(0), state(almost_s), state(almost_s, 1)] == ["waits", "waits", "grows"]
    assert [state(10), state(10 + almost_s), state(10 + SHORTAGE_S_MAX)] == ["waits", "waits", "rejects"]
    assert state(20, 1) == "rejects"


def test_growth_does_not_wait_on_a_disk_that_accepts_no_entries():
    assert not update(DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES), 0, 0).is_waiting


@pytest.mark.parametrize("key_bytes", [1, 200, 1 << 20])
def test_the_largest_deletion_fits_into_a_record_file(key_bytes):
    space = update(DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES), 1 << 50)
    count = space.deletion_bytes // tombstones_bytes(1, key_bytes)
    frame = encode_frame(record_key(1, 0) + b"t", KeyValue(key=bytes(key_bytes)).SerializeToString())
    assert 1 << 31 <= SEGMENT_SIZE_BYTES + count * len(frame) < 1 << 32


@pytest.mark.parametrize("alone", [True, False])
def test_growth_is_stopped_first(alone: bool) -> None:
    """From then on, the reserve is for deletes, compactions, and LevelDB's own writes."""
    guard = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES)
    assert update(guard, QUARTER_BYTES + 1, alone=alone).growth_bytes > 0
    space = update(guard, QUARTER_BYTES, alone=alone)
    assert (space.growth_bytes, space.entries_bytes > 0, space.reserve_bytes) == (0, True, RESERVE_BYTES)


def test_the_reserve_is_released_as_needed() -> None:
    """Another program that fills the disk would use up a reserve that was released at once."""
    guard = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES)
    assert update(guard, QUARTER_BYTES - 5).reserve_bytes == RESERVE_BYTES - 5
    assert update(guard, 0).reserve_bytes == RESERVE_BYTES - QUARTER_BYTES
    assert update(guard, 0, QUARTER_BYTES + 5).reserve_bytes == QUARTER_BYTES
    assert update(guard, 2 * QUARTER_BYTES, RESERVE_BYTES // 2).reserve_bytes == RESERVE_BYTES // 2


def test_the_reserve_leaves_space_for_files_that_are_rewritten() -> None:
    """LevelDB writes new files before it removes those that they replace.

    Without space for them, the process would end.
    """

    def held(rewriting_bytes: int, free_bytes: int = 2 * RESERVE_BYTES) -> int:
        return (
            DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES)
            .update(
                now_s=0.0,
                store_bytes=RESERVE_BYTES,
                emptying_bytes=0,
                free_bytes=free_bytes,
                held_bytes=RESERVE_BYTES,
                unapplied_bytes=0,
                rewriting_bytes=rewriting_bytes,
                alone=True,
            )
            .reserve_bytes
        )

    assert [held(0), held(5), held(RESERVE_BYTES)] == [RESERVE_BYTES, RESERVE_BYTES - 5, QUARTER_BYTES]
    assert [held(5, 0), held(RESERVE_BYTES, 0)] == [RESERVE_BYTES - QUARTER_BYTES, QUARTER_BYTES]


def test_growth_resumes_with_more_space_than_it_stopped_with() -> None:
    """Space from the released reserve must not be used for growth."""
    guard = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES)
    update(guard, QUARTER_BYTES, now_s=-SHORTAGE_S_MAX)
    update(guard, QUARTER_BYTES)
    assert update(guard, RESERVE_BYTES + QUARTER_BYTES, 0).growth_bytes == 0
    assert update(guard, RESERVE_BYTES + 2 * QUARTER_BYTES, 0).growth_bytes == 0
    again = update(guard, RESERVE_BYTES + 2 * QUARTER_BYTES + 1, 0)
    assert (again.growth_bytes > 0, again.reserve_bytes) == (True, RESERVE_BYTES)


@pytest.mark.parametrize(("alone", "kept_bytes"), [(True, QUARTER_BYTES * 5 // 4), (False, QUARTER_BYTES * 3)])
def test_the_log_accepts_nothing_when_little_space_is_left(alone: bool, kept_bytes: int) -> None:
    """Entries from other members make the store grow. Processing them needs more space than deletes do."""
    guard = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES)
    assert update(guard, kept_bytes + 1, 0, alone=alone).entries_bytes > 0
    assert update(guard, kept_bytes, 0, alone=alone)[:3] == (0, 0, QUARTER_BYTES)
    assert update(guard, kept_bytes + QUARTER_BYTES, 0, alone=alone).entries_bytes == 0
    assert update(guard, kept_bytes + QUARTER_BYTES + 1, 0, alone=alone).entries_bytes > 0


@pytest.mark.parametrize(("after_s", "is_accepted"), [(SHORTAGE_S_MAX - 0.25, False), (SHORTAGE_S_MAX, True)])
def test_a_short_dip_does_not_stop_the_log_for_good(after_s, is_accepted):
    """The member would have accepted entries with this space, and needs them to delete its keys."""
    guard = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES)
    assert update(guard, 3 * QUARTER_BYTES, 0, alone=False, now_s=10).entries_bytes == 0
    space = update(guard, 3 * QUARTER_BYTES + 1, 0, alone=False, now_s=10 + after_s)
    assert (space.entries_bytes > 0) == is_accepted


def test_pending_writes_count_as_used_space() -> None:
    """Entries that wait for the disk or the store are not in any file yet, and will be in several."""
    room_bytes = 100 * MIB
    assert (
        update(DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES), room_bytes).growth_bytes
        == room_bytes // GROWN_PER_BYTE
    )
    half = update(DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES), room_bytes, unapplied_bytes=20 * MIB)
    assert half.growth_bytes == (room_bytes - 20 * MIB * WRITTEN_PER_BYTE) // GROWN_PER_BYTE
    assert (
        update(DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES), room_bytes, unapplied_bytes=30 * MIB).growth_bytes
        == 0
    )


@pytest.mark.parametrize(("free_bytes", "grows"), [(QUARTER_BYTES + 1, True), (QUARTER_BYTES, False)])
def test_a_log_on_a_small_disk_of_its_own_stops_growth_too(free_bytes: int, grows: bool) -> None:
    """The reserve is on the other disk, so only writes between two checks count."""
    space = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES).update(
        now_s=0.0,
        store_bytes=RESERVE_BYTES,
        emptying_bytes=0,
        free_bytes=PLENTY_BYTES,
        held_bytes=RESERVE_BYTES,
        unapplied_bytes=0,
        alone=True,
        log_free_bytes=free_bytes,
    )
    assert (space.growth_bytes > 0) is grows


@pytest.mark.parametrize(
    ("store_bytes", "reserve_bytes"),
    [(0, RESERVE_BYTES_MIN), (20 * MIB, 20 * MIB), (DISK_BYTES // 2, RESERVE_BYTES)],
)
def test_the_reserve_grows_with_the_store(store_bytes: int, reserve_bytes: int) -> None:
    """A new member needs little. On a small disk, a large reserve would leave no space for writes."""
    space = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES).update(
        now_s=0.0,
        store_bytes=store_bytes,
        emptying_bytes=0,
        free_bytes=100 * MIB,
        held_bytes=0,
        unapplied_bytes=0,
        alone=True,
    )
    assert (space.growth_bytes > 0, space.reserve_bytes) == (True, reserve_bytes)


def test_the_reserve_stays_the_same_while_deletions_make_the_files_grow():
    """Otherwise it would take the space that was kept for them."""
    sizes = {"now_s": 0.0, "free_bytes": DISK_BYTES, "held_bytes": 0, "unapplied_bytes": 0, "alone": True}
    for deleted_bytes in (0, 30 * MIB):
        space = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES).update(
            store_bytes=20 * MIB + deleted_bytes, emptying_bytes=30 * MIB - deleted_bytes, **sizes
        )
        assert space.reserve_bytes == 50 * MIB


@given(
    store_bytes=st.integers(0, DISK_BYTES),
    free_bytes=st.integers(0, DISK_BYTES),
    held_bytes=st.integers(0, RESERVE_BYTES),
    unapplied_bytes=st.integers(0, PLENTY_BYTES),
    alone=st.booleans(),
)
def test_accepted_writes_leave_the_reserve(
    store_bytes: int, free_bytes: int, held_bytes: int, unapplied_bytes: int, alone: bool
) -> None:
    """However much of the accepted data is written at once, space remains for deletes and for a start."""
    space = DiskSpaceMonitor(RESERVE_BYTES_MIN, RESERVE_BYTES).update(
        now_s=0.0,
        store_bytes=store_bytes,
        emptying_bytes=0,
        free_bytes=free_bytes,
        held_bytes=held_bytes,
        unapplied_bytes=unapplied_bytes,
        alone=alone,
    )
    full_bytes = min(max(store_bytes, RESERVE_BYTES_MIN), RESERVE_BYTES)
    for let_in_bytes, left_bytes in ((space.growth_bytes, full_bytes), (space.entries_bytes, full_bytes // 4)):
        if 0 < let_in_bytes < BOUNDLESS_BYTES:
            written_bytes = WRITTEN_PER_BYTE * (let_in_bytes + unapplied_bytes)
            assert free_bytes + held_bytes - written_bytes >= left_bytes
    assert space.growth_bytes <= space.entries_bytes
    assert space.reserve_bytes <= max(held_bytes, full_bytes)
