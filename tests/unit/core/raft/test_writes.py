"""Which part of the log is durable while writes are in flight (raft thesis 3.8 and 10.2.1)."""

from __future__ import annotations

from actcd.core.raft.ready import StablePoint, UnstableWrites
from actcd.core.types import Index, Term


def point(term: int, index: int) -> StablePoint:
    """Return a stable point."""
    return StablePoint(Term(term), Index(index))


def test_the_log_is_durable_up_to_the_last_finished_write() -> None:
    writes = UnstableWrites(Index(3))
    writes.begin(point(2, 4))
    writes.begin(point(2, 6))
    assert (writes.stable, bool(writes)) == (3, True)
    assert writes.finish(point(2, 4))
    assert (writes.stable, bool(writes)) == (4, True)
    assert writes.finish(point(2, 6))
    assert (writes.stable, bool(writes)) == (6, False)


def test_unknown_writes_are_ignored() -> None:
    """Reports may be from before a restart, or repeated."""
    writes = UnstableWrites(Index(3))
    writes.begin(point(2, 4))
    assert not writes.finish(point(1, 4))
    assert (writes.stable, bool(writes)) == (3, True)


def test_replaced_entries_do_not_become_durable() -> None:
    """If a write contains entries that another leader's have replaced, it counts only up to the first replaced one."""
    writes = UnstableWrites(Index(3))
    writes.begin(point(2, 6))
    writes.cut(Index(4))
    writes.begin(point(3, 5))
    writes.finish(point(2, 6))
    assert writes.stable == 4
    writes.finish(point(3, 5))
    assert writes.stable == 5


def test_a_restored_entry_is_not_durable_by_its_first_write() -> None:
    """The ABA problem: on disk, the replacement is between the two writes, and a crash would leave it there."""
    writes = UnstableWrites(Index(3))
    writes.begin(point(2, 4))
    writes.cut(Index(3))
    writes.begin(point(3, 4))
    writes.cut(Index(3))
    writes.begin(point(4, 4))
    writes.finish(point(2, 4))
    writes.finish(point(3, 4))
    assert writes.stable == 3
    writes.finish(point(4, 4))
    assert writes.stable == 4


def test_a_cut_reduces_the_durable_index() -> None:
    """Removed entries are not durable, whatever is on disk."""
    writes = UnstableWrites(Index(9))
    writes.cut(Index(5))
    assert writes.stable == 5
