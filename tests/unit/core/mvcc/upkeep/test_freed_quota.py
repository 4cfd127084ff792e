"""Deleting all keys and compacting frees the whole quota, although watchers still get the deletions."""

from itertools import count

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.watch.history import History
from tests.support.data_sizes import recount
from tests.support.large_revisions import make_revisions_large, save_indexes_often
from tests.support.stores import compact, delete, put

KEYS = [b"k%d" % number for number in range(5)]


def stages():
    """Yield after each change of a store. Each change is made on the store that the caller sends."""
    store = yield
    for _ in range(2):  # the second compaction removes the tombstones of the first
        put(store, *KEYS)
        store = yield
        delete(store, b"k", b"l")
        store = yield
        store.begin_compaction(store.revision)
        store = yield
        while not store.compaction_step(2):
            store = yield
        store = yield
        assert store.data_bytes(0) == 0
        (revised,) = History(store.view()).revised(store.revision, 10, False)
        assert [event.key for event in revised.events] == KEYS


@pytest.mark.parametrize("is_large", [False, True])
@pytest.mark.parametrize("end", ["flush", "close", "flush after a save"])
def test_the_quota_is_freed_equally_after_a_restart_at_any_point(end, is_large, monkeypatch):
    save_indexes_often(monkeypatch, 0)
    if is_large:
        make_revisions_large(monkeypatch, events_count=2)
    for restart_at in count():
        store, changes, number = Store.open(MemoryBackend()), stages(), 0
        next(changes)
        try:
            for number in count():
                changes.send(store)
                size_bytes = store.data_bytes(0)
                assert size_bytes == recount(store.staging)
                if number == 0 and end == "flush after a save":
                    store.save_index()
                if number == restart_at:
                    (store.close if end == "close" else store.flush)()
                    store = Store.open(store.backend)
                    assert store.data_bytes(0) == size_bytes
        except StopIteration:
            if restart_at >= number:
                return


def test_a_start_finds_the_size_of_many_kept_tombstones_among_puts():
    store = Store.open(MemoryBackend())
    put(store, *[b"k" * (1 + number % 9) + b"%d" % number for number in range(600)])
    transaction = store.transaction()
    transaction.put(b"a", bytes(100))
    transaction.delete_range(b"k", b"l")
    transaction.end()
    compact(store)
    store.flush()
    assert Store.open(store.backend).data_bytes(0) == store.data_bytes(0) == recount(store.backend) < 200


def test_a_put_at_the_last_compact_revision_counts_until_it_is_removed():
    store = Store.open(MemoryBackend())
    put(store, *KEYS)
    compact(store)
    put(store, *KEYS)
    store.begin_compaction(store.revision)
    while not store.compaction_step(1):
        assert store.data_bytes(0) == recount(store.staging)
