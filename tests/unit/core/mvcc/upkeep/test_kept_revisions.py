"""The work of a hash follows the number of keys or that of the changes since the compaction, whichever is smaller."""

import google_crc32c
import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import CURRENT, HISTORY
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_kv
from actcd.core.mvcc.upkeep.kept_revisions import _history_is_cheaper
from actcd.core.steps import finish
from tests.support.sources import needs_sources

KEYS_COUNT = 1000


class CountingBackend(MemoryBackend):
    """Counts the live rows and the rows of the history that are scanned."""

    scanned_count = 0

    def scan_keys(self, start, stop, *, reverse=False):
        for key in super().scan_keys(start, stop, reverse=reverse):
            self.scanned_count += key[:1] in {CURRENT, HISTORY}
            yield key


def put(store, count):
    for number in range(count):
        transaction = store.transaction()
        transaction.put(b"%d" % (number % KEYS_COUNT), b"v")
        transaction.end()
    store.flush()


CASES = pytest.mark.parametrize(
    ("changes_count", "back", "rows_max"),
    [(1, 0, 5), (20, 0, 25), (20, 10, 35), (5 * KEYS_COUNT, 0, KEYS_COUNT + 5), (5 * KEYS_COUNT, 10, KEYS_COUNT + 35)],
)


@CASES
@needs_sources
def test_with_an_index_the_choice_reads_no_compacted_record(changes_count, back, rows_max, monkeypatch):
    store = Store.open(CountingBackend())
    put(store, KEYS_COUNT)
    store.build_key_index_step(2 * KEYS_COUNT)
    put(store, changes_count)
    view, firsts = store.view(), []
    sizes = type(view).revision_part_sizes
    monkeypatch.setattr(type(view), "revision_part_sizes", lambda *given: firsts.append(given[1]) or sizes(*given))
    assert finish(_history_is_cheaper(view, store.revision - back, KEYS_COUNT + 1)) == (rows_max < KEYS_COUNT)
    assert min(firsts) > KEYS_COUNT + 1


@CASES
def test_a_hash_scans_the_fewer_rows(changes_count, back, rows_max):
    backend = CountingBackend()
    store = Store.open(backend)
    put(store, KEYS_COUNT)
    store.begin_compaction(store.revision)
    put(store, changes_count)
    backend.scanned_count = 0
    hash_kv(store.view(), store.revision - back, google_crc32c.extend)
    assert 0 < backend.scanned_count <= rows_max
