"""The work of a count: which rows it tests, what it remembers, and where it pauses."""

from itertools import combinations

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index import counting, key_block
from actcd.core.mvcc.index.counting import count_keys, count_live
from actcd.core.mvcc.store import Store
from actcd.core.steps import Meter
from tests.support.sources import needs_sources
from tests.support.stores import delete, put

pytestmark = needs_sources

KEYS = [b"%03d" % number for number in range(200)]


@pytest.fixture
def store(monkeypatch):
    """The even keys are from revision 2, and the odd ones from revision 3. They fill many block lists."""
    monkeypatch.setattr(key_block, "KEYS_MAX", 4)
    monkeypatch.setattr(counting, "TESTS_PER_ROW", 1)
    made = Store.open(MemoryBackend())
    put(made, *KEYS[::2])
    put(made, *KEYS[1::2])
    return made


def count(store, revision, key=b""):
    """Return the number of keys from *key* on, and of the rows that were tested."""
    meter, index = Meter(), store.key_index
    return count_keys(index, *index.bounds(key, b"\0"), revision, meter), meter._rows_count


def last_list_count(store):
    """The last list is never counted as a whole, because the range ends in it."""
    return sum(store.key_index.block_lists[-1].counts)


def test_no_row_is_tested_if_keys_were_only_overwritten_since(store):
    put(store, *KEYS)
    assert [count(store, revision) for revision in (3, 4)] == [(200, 0), (200, 0)]


def test_only_the_block_of_a_deleted_key_is_tested(store):
    delete(store, KEYS[100])
    cursor = store.key_index.locate(KEYS[100])
    assert [count(store, revision) for revision in (3, 4)] == [(200, cursor.block_list.counts[cursor.at]), (199, 0)]


def test_the_keys_of_an_old_revision_are_counted_once_for_all_pages(store):
    """Later changes do not matter, and a pinned view shares the counts."""
    assert count(store, 2) == (100, 200)
    store.view().pin()
    put(store, *KEYS[::2])
    assert count(store, 2) == (100, last_list_count(store))
    found_count, tested_count = count(store, 2, KEYS[51])
    assert (found_count, tested_count <= 16 + last_list_count(store)) == (74, True)


def test_lists_without_keys_at_a_revision_are_remembered_too(store):
    assert [count(store, 1) for _ in range(2)] == [(0, 200), (0, last_list_count(store))]


def test_the_number_of_remembered_revisions_is_limited(store, monkeypatch):
    monkeypatch.setattr(counting, "PAST_COUNTS_MAX", 2)
    delete(store, b"0", b"\0")
    sizes = []
    for revision in (1, 2, 3):
        count(store, revision)
        sizes.append(len(store.key_index.block_lists[0].past_counts))
    assert sizes == [1, 2, 1]


def test_a_count_pauses_between_two_block_lists_and_searches_count_as_work(store, monkeypatch):
    delete(store, b"0", b"\0")
    put(store, *KEYS)
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", 1)
    first_count = sum(store.key_index.block_lists[0].counts)
    assert count(store, 3) == (first_count, 5 * first_count)


def test_each_part_of_a_block_with_deleted_keys_is_counted():
    store, keys = Store.open(MemoryBackend()), KEYS[:8]
    put(store, *keys)
    delete(store, keys[0])
    for first, end in combinations(range(9), 2):
        assert count_live(store.key_index, KEYS[first], KEYS[end]) == end - max(first, 1)


@pytest.mark.parametrize("revision", [3, 4])
def test_a_block_list_without_later_churn_is_counted_without_its_blocks(store, revision, monkeypatch):
    put(store, *KEYS)
    lists, count_rows = set(), counting._count_rows
    monkeypatch.setattr(counting, "_count_rows", lambda *given: lists.add(given[1].number) or count_rows(*given))
    assert (count(store, revision)[0], count_live(store.key_index, KEYS[1], b"\0")) == (200, 199)
    assert lists == {0, len(store.key_index.block_lists) - 1}
    lists.clear()
    count(store, revision)
    assert len(lists) == 1
