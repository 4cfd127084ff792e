"""A key with very many versions is read at any revision with few links."""

from random import Random

import pytest

from actcd.core.mvcc.index.key_index import KeyIndex
from actcd.core.mvcc.index.replacements import CHUNK_ENTRIES, Replacements
from tests.support.sources import needs_sources

COUNT = 5000
BITS = COUNT.bit_length()
KEY = b"busy"


@pytest.fixture
def links(monkeypatch):
    """The positions from which a link was followed."""
    followed, follow = [], Replacements._follow
    monkeypatch.setattr(Replacements, "_follow", lambda self, at, field: followed.append(at) or follow(self, at, field))
    return followed


def busy_index(life_count, count=COUNT):
    """Return an index and its key's numbers at each revision. Every *life_count*th change is a deletion."""
    index, numbers = KeyIndex(), {1: None}
    for main in range(2, count + 2):
        version = (main - 2) % life_count + 1
        numbers[main] = None if version == life_count else (main - version + 1, version, main % 5)
        index.add(index.locate(KEY), KEY, main, int(numbers[main] is None), numbers[main] or (0, 0, 0), 0)
    return index, numbers


@needs_sources
@pytest.mark.parametrize("life_count", [COUNT + 1, 2, 700], ids=["overwritten", "comes and goes", "long lives"])
def test_any_revision_is_found_with_few_links(life_count, links):
    """A search takes at most two steps for each bit of the number of versions, and a step tries two links."""
    index, numbers = busy_index(life_count)
    assert len(links) <= COUNT, "adding follows one link on average"
    last_life = max(each[0] for each in numbers.values() if each)
    for first in (1, 1234):
        index.history.forget(first)
        for revision in (first, first + 1, COUNT, COUNT + 1, *Random(first).sample(range(first, COUNT), 100)):
            links.clear()
            main, place = index.find(KEY, revision)
            assert len(links) <= 4 * BITS
            assert (main, place) == (revision if revision > 1 else 0, numbers[revision] is None)
            if expected := numbers[revision]:
                found = index.numbers_at(index.locate(KEY), revision)
                assert found == (expected if expected[0] == last_life else (0, 0, 0))


@pytest.mark.parametrize("first", [0, 1, CHUNK_ENTRIES - 1, CHUNK_ENTRIES, CHUNK_ENTRIES + 1])
def test_a_compaction_drops_whole_chunks_which_a_copy_keeps(first):
    """The entry at a position belongs to the revision that is three higher."""
    index, _ = busy_index(COUNT, count=CHUNK_ENTRIES + 10)
    history, copied = index.history, index.copy()
    history.forget(first + 3)
    assert (len(history), len(history.chunks)) == (CHUNK_ENTRIES + 9 - first, 2 - first // CHUNK_ENTRIES)
    assert [history.predecessor(main, 0) for main in (first + 2, first + 3)] == [(0, 1), (first + 2, 0)]
    assert copied.find(KEY, 2) == (2, 0)


def test_a_change_that_has_replaced_nothing_has_no_predecessor():
    index = KeyIndex()
    for key, main, place in [(b"a", 2, 0), (b"b", 3, 0), (b"a", 3, 2), (b"c", 3, 4), (b"b", 4, 0), (b"d", 5, 0)]:
        index.add(index.locate(key), key, main, place, (main, 1, 0), 0)
    copied = index.history.copy()
    index.add(index.locate(b"d"), b"d", 6, 0, (5, 2, 0), 0)
    found = [copied.predecessor(*change) for change in [(2, 0), (3, 0), (3, 2), (3, 4), (4, 0), (5, 0), (6, 0)]]
    assert found == [(0, 1), (0, 1), (2, 0), (0, 1), (3, 0), (0, 1), (0, 1)]


def test_a_key_whose_whole_history_is_dropped_begins_a_new_chain():
    index, _ = busy_index(COUNT, count=CHUNK_ENTRIES + 1)
    index.history.forget(COUNT)
    assert index.history.chunks == []
    index.add(index.locate(KEY), KEY, COUNT + 1, 0, (2, CHUNK_ENTRIES + 2, 0), 0)
    assert index.find(KEY, COUNT) == (CHUNK_ENTRIES + 2, 0)
