"""The kept indexes of old revisions: their memory, and the cost of lists for which they have no room."""

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index import past_keys
from actcd.core.mvcc.index.past_keys import IDLE_AGES_MAX, KEPT_BYTES_MIN, LARGEST_COUNT_MIN, PastKeys
from actcd.core.mvcc.index.sorted_keys import SortedKeys
from actcd.core.mvcc.store import Store

ROOM_COUNT = 16


class Undoing(MemoryBackend):
    """A store in which each revision has created one key. It counts the changes that reads undo."""

    def __init__(self, revisions_count):
        super().__init__()
        self.undone_count = 0
        self.store = Store.open(self)
        self.store.build_key_index_step(1)
        for number in range(revisions_count):
            transaction = self.store.transaction()
            transaction.put(b"%04d" % number, b"")
            transaction.end()
        self.store.flush()

    def record_parts(self, start, stop, ignored):
        for parts in super().record_parts(start, stop, ignored):
            self.undone_count += len(parts) // 2
            yield parts

    def cost_of_pages(self, revisions):
        self.undone_count = 0
        for revision in revisions:
            assert self.store.view().count(b"0", b":", revision) == revision - 1
        return self.undone_count


@pytest.fixture(autouse=True)
def little_room(monkeypatch):
    monkeypatch.setattr(past_keys, "SIZE_BYTES_MAX", ROOM_COUNT * KEPT_BYTES_MIN)


def test_an_index_is_derived_from_the_next_later_one():
    undoing = Undoing(100)
    assert [undoing.cost_of_pages([revision]) for revision in (91, 51, 81, 50, 51, 92)] == [10, 40, 10, 1, 0, 9]


@pytest.mark.parametrize(("lists_count", "share_max"), [(ROOM_COUNT, 0), (ROOM_COUNT + 1, 0.05), (24, 0.15), (64, 0.4)])
def test_lists_beyond_the_limit_get_slower_gradually(lists_count, share_max):
    """The lists take turns. Without any kept index, each round would cost as much as the first one."""
    undoing, revisions = Undoing(100), range(2, 2 + lists_count)
    first_count = undoing.cost_of_pages(revisions)
    assert undoing.cost_of_pages([*revisions] * 10) <= 10 * first_count * share_max
    assert undoing.store.key_index.past_keys.size_bytes == ROOM_COUNT * KEPT_BYTES_MIN


def test_an_index_that_only_served_others_is_dropped():
    undoing = Undoing(100)
    undoing.cost_of_pages([50])
    for _ in range(IDLE_AGES_MAX - 1):
        undoing.store.key_index.age()
    undoing.cost_of_pages([40])
    undoing.store.key_index.age()
    assert [undoing.cost_of_pages([revision]) for revision in (40, 50)] == [0, 51]


def test_a_view_from_the_middle_of_a_deletion_does_not_use_the_index_of_its_end(monkeypatch):
    """It lacks the records of the later steps, so it could not undo them."""
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", 10)
    undoing = Undoing(100)
    store, deletion = undoing.store, undoing.store.transaction()
    steps = deletion.delete_in_steps(b"0", b":")
    next(steps)
    view = store.view().pin()
    list(steps)
    deletion.end()
    later = store.transaction()
    later.put(b"0", b"")
    later.end()
    assert (store.view().count(b"0", b":", 102), view.count(b"0", b":", 101)) == (0, 100)


@pytest.fixture(scope="module")
def many():
    keys = SortedKeys(has_rows=True)
    keys.extend([b"%06d" % number for number in range(100_000)], [b"row"] * 100_000)
    return keys


def test_large_indexes_count_by_their_size_and_a_few_always_fit(many):
    kept = PastKeys()
    assert 40 * len(many) > many.size_bytes() > 36 * len(many)
    for revision in range(10):
        kept.add(revision, b"", None, many)
        assert kept.nearest(revision, b"a", b"b").revision == revision
    assert kept.size_bytes == LARGEST_COUNT_MIN * many.size_bytes()


def test_the_index_of_a_small_range_keeps_few_blocks(many):
    assert many.copy_range(b"050000", b"050100").size_bytes() < many.size_bytes() / 3
