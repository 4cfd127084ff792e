"""The size that the quota limits is that of the current store."""

from contextlib import closing
from random import Random

import pytest

from actcd.core.mvcc.store import Store
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.received_snapshot import replace_store

KEYS = [Random(number).randbytes(100) for number in range(2000)]
SHAPES = pytest.mark.parametrize("value", [b"", bytes(1000)], ids=["half in tables", "mostly records"])


@pytest.fixture
def store(tmp_path):
    with closing(open_leveldb(tmp_path / "db", durable=False)) as backend:
        yield Store.open(backend)


def put(store, keys, value):
    for key in keys:
        transaction = store.transaction()
        transaction.put(key, value)
        transaction.end()
    store.advance(store.applied_index + 1, 1)
    store.flush()


def compact(store):
    store.begin_compaction(store.revision)
    while not store.compaction_step(1000):
        pass
    store.flush()


def filled_bytes(store, value):
    put(store, KEYS, value)
    store.backend.compact()
    return store.backend.size_bytes()


@SHAPES
def test_a_defragmentation_beside_a_reader_returns_to_the_size_of_the_data(store, value):
    before_bytes = filled_bytes(store, value)
    view = store.view().pin()
    put(store, KEYS[::5], value)
    compact(store)
    store.backend.compact()
    assert store.backend.size_bytes() == pytest.approx(before_bytes, rel=0.05)
    assert len(list(view.revisions())) == len(KEYS)


@SHAPES
def test_an_installed_snapshot_has_the_size_of_its_source(store, value, tmp_path):
    before_bytes = filled_bytes(store, value)
    view = store.view().pin()
    export(view, tmp_path / "snapshot")
    replace_store(tmp_path / "snapshot", store.backend, b"{}")
    assert store.backend.size_bytes() == pytest.approx(before_bytes, rel=0.05)
    assert len(list(view.revisions())) == len(KEYS)
