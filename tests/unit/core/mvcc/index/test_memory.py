"""The memory of the history, and of a large deletion."""

import tracemalloc
from contextlib import contextmanager
from random import Random

import pytest

from actcd.core.mvcc.backend import ListedBatch, MemoryBackend
from actcd.core.mvcc.index.key_index import KeyIndex
from actcd.core.mvcc.store import Store
from tests.support.stores import delete, put

COUNT = 8192


@contextmanager
def tracing():
    tracemalloc.start()
    try:
        yield
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("deletes", [False, True])
def test_a_change_takes_at_most_64_bytes_until_it_is_compacted(deletes):
    index, keys = KeyIndex(), [b"%d" % number for number in range(8)]
    with tracing():
        for main in range(2, COUNT + 2):
            key, is_tombstone = keys[main % 8], deletes and main // 8 % 2
            index.add(index.locate(key), key, main, int(is_tombstone), (main, 1, main), 0)
        used_bytes, counted_bytes = tracemalloc.get_traced_memory()[0], index.size_bytes
        index.history.forget(COUNT + 1)
        left_bytes = tracemalloc.get_traced_memory()[0]
    assert 0.9 * counted_bytes < used_bytes <= min(64 * COUNT, 1.1 * counted_bytes)
    assert left_bytes < used_bytes / 6


class LazyBatch(ListedBatch):
    """Like the batches of the real backend, it encodes the tombstones of a large deletion only when it is written."""

    def put_tombstones(self, tombstones):
        pass


class LazyBackend(MemoryBackend):
    def batch(self):
        return LazyBatch(self.write)


@pytest.mark.parametrize(("key_bytes", "is_pinned"), [(8, True), (300, True), (5000, False)])
def test_a_large_deletion_takes_at_most_150_bytes_for_each_key(key_bytes, is_pinned, monkeypatch):
    """A pinned view makes it copy all rows. The events before it becomes large have a limit of their own."""
    monkeypatch.setattr("actcd.core.mvcc.watch.event.EVENTS_AT_A_TIME", 4)
    store, random, count = Store.open(LazyBackend()), Random(1), 2000
    put(store, *(b"k" + random.randbytes(key_bytes - 1) for _ in range(count)))
    store.flush()
    view = store.view().pin() if is_pinned else store.view()
    with tracing():
        delete(store, b"k", b"l")
        peak_bytes = tracemalloc.get_traced_memory()[1]
    assert (view.count(b"k", b"l"), store.view().count(b"k", b"l")) == (count, 0)
    assert 48 * count < peak_bytes <= 150 * count
