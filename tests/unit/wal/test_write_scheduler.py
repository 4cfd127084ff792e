"""The transitions of WriteScheduler one by one. tests/properties/test_write_scheduler.py runs them on a disk."""

from __future__ import annotations

import pytest

from actcd.core.raft.messages import ConfState, Entry, EntryType, HardState, Snapshot, SnapshotMetadata
from actcd.core.types import Index, MemberId, Term
from actcd.wal.write_scheduler import WriteBatch, WriteScheduler


def state(commit: int, term: int = 1) -> HardState:
    return HardState(Term(term), MemberId(1), Index(commit))


def snapshot(index: int, term: int = 1) -> Snapshot:
    """Return a snapshot without content."""
    return Snapshot(SnapshotMetadata(ConfState((MemberId(1),)), Index(index), Term(term)))


def stage(order: WriteScheduler, index: int, hard_state: HardState | None = None) -> None:
    order.stage([Entry(Term(1), Index(index), EntryType.NORMAL, b"data")], hard_state, (), must_sync=True)


def written(order: WriteScheduler) -> tuple[int | None, list[int], HardState | None]:
    """Write the next batch. Return the index of its snapshot, those of its entries, and its hard state."""
    batch = order.next_write()
    assert batch is not None
    assert order.written() is batch
    return told(batch)


def told(batch: WriteBatch) -> tuple[int | None, list[int], HardState | None]:
    """Return the contents of a batch."""
    noted = None if batch.snapshot is None else batch.snapshot.metadata.index
    return noted, [entry.index for entry in batch.entries], batch.hard_state


@pytest.fixture
def order() -> WriteScheduler:
    """A scheduler whose log has five committed entries."""
    return WriteScheduler(state(5))


@pytest.mark.parametrize("needs", [(True, False), (False, True), (False, False)])
def test_a_batch_is_synced_if_any_of_its_parts_needs_that(order: WriteScheduler, needs: tuple[bool, bool]) -> None:
    for must_sync in needs:
        order.stage((), state(5, 2), (), must_sync=must_sync)
    batch = order.next_write()
    assert batch is not None
    assert batch.must_sync == any(needs)


def test_a_members_own_snapshot_joins_the_next_write(order: WriteScheduler) -> None:
    """No write waits for its file. Its record comes with a hard state that commits it."""
    order.save(snapshot(5), installs=False)
    assert order.next_file() == snapshot(5)
    stage(order, 6)
    assert written(order) == (None, [6], None)
    assert order.has_files
    order.file_saved()
    assert not order.has_files
    assert written(order) == (5, [], state(5))
    assert order.idle


def test_entries_after_a_leaders_snapshot_wait_for_it(order: WriteScheduler) -> None:
    """Earlier entries do not wait, and are written first."""
    stage(order, 6)
    order.save(snapshot(9, 2), installs=True)
    stage(order, 10, state(9, 2))
    assert written(order) == (None, [6], None)
    assert (order.next_write(), order.idle) == (None, False)
    order.next_file()
    order.file_saved()
    assert written(order) == (9, [10], state(9, 2))


def test_a_leaders_snapshot_waits_until_it_is_committed(order: WriteScheduler) -> None:
    """The hard state follows immediately. Without it, a start would not use the snapshot."""
    order.save(snapshot(9, 2), installs=True)
    order.next_file()
    order.file_saved()
    assert order.next_write() is None
    order.stage((), state(9, 2), (), must_sync=True)
    assert written(order) == (9, [], state(9, 2))


def test_a_second_snapshot_of_the_leaders_may_come_during_the_first(order: WriteScheduler) -> None:
    """They are recorded in order, and no write waits forever."""
    for index in (9, 12):
        order.save(snapshot(index, 2), installs=True)
        order.stage((), state(index, 2), (), must_sync=True)
    for index in (9, 12):
        assert order.next_write() is None
        order.next_file()
        order.file_saved()
        assert written(order) == (index, [], state(index, 2))
    assert order.idle


def test_a_leaders_snapshot_replaces_the_members_own(order: WriteScheduler) -> None:
    """This holds whether its file was written already, is being written, or was requested later."""
    order.save(snapshot(4), installs=False)
    order.next_file()
    order.file_saved()
    order.save(snapshot(5), installs=False)
    order.next_file()
    order.save(snapshot(9, 2), installs=True)
    order.stage((), state(9, 2), (), must_sync=True)
    order.file_saved()
    assert order.next_write() is None
    order.next_file()
    order.file_saved()
    assert written(order) == (9, [], state(9, 2))
    assert order.next_write() is None


def test_one_file_is_written_at_a_time(order: WriteScheduler) -> None:
    """Files are written in the order of their requests."""
    order.save(snapshot(4), installs=False)
    order.save(snapshot(5), installs=False)
    assert (order.next_file(), order.next_file()) == (snapshot(4), None)
    order.file_saved()
    assert order.next_file() == snapshot(5)


def test_a_write_without_space_is_retried_first(order: WriteScheduler) -> None:
    """It is repeated unchanged, but not before there may be space."""
    order.save(snapshot(5), installs=False)
    order.next_file()
    order.file_saved()
    stage(order, 6, state(6))
    assert order.next_write() is not None
    stage(order, 7)
    order.write_refused()
    assert order.next_write() is None
    order.room()
    assert written(order) == (5, [6], state(6))
    assert written(order) == (None, [7], None)


def test_a_file_without_space_delays_no_write(order: WriteScheduler) -> None:
    """The log may have reserved space. The snapshot is retried when there is more."""
    order.save(snapshot(5), installs=False)
    order.next_file()
    order.file_refused()
    stage(order, 6)
    assert written(order) == (None, [6], None)
    assert order.next_file() is None
    order.room()
    assert order.next_file() == snapshot(5)
