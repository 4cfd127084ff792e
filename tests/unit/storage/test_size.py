"""The store's files stay near the size of its data."""

from contextlib import closing
from random import Random

import pytest

from actcd.core.mvcc.store import Store
from actcd.storage import leveldb_batch_writer, pace
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.received_snapshot import replace_store
from actcd.storage.records import cleaning, log
from tests.support.large_revisions import make_revisions_large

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
    return store.backend.files_bytes()


@pytest.mark.long
@SHAPES
def test_a_defragmentation_beside_a_reader_returns_to_the_size_of_the_data(store, value):
    before_bytes = filled_bytes(store, value)
    view = store.view().pin()
    put(store, KEYS[::5], value)
    compact(store)
    store.backend.compact()
    assert store.backend.files_bytes() == pytest.approx(before_bytes, rel=0.05)
    assert len(list(view.revisions())) == len(KEYS)


@SHAPES
def test_an_installed_snapshot_has_the_size_of_its_source(store, value, tmp_path):
    before_bytes = filled_bytes(store, value)
    view = store.view().pin()
    export(view, tmp_path / "snapshot")
    replace_store(tmp_path / "snapshot", store.backend, b"{}")
    assert store.backend.files_bytes() == pytest.approx(before_bytes, rel=0.05)
    assert len(list(view.revisions())) == len(KEYS)


@pytest.fixture
def small_files(monkeypatch):
    """All sizes of record files are divided by 256."""
    monkeypatch.setattr(log, "SEGMENT_SIZE_BYTES", log.SEGMENT_SIZE_BYTES // 256)
    monkeypatch.setattr(cleaning, "SEGMENT_SIZE_BYTES", log.SEGMENT_SIZE_BYTES)
    monkeypatch.setattr(cleaning, "SMALL_SIZE_BYTES", cleaning.SMALL_SIZE_BYTES // 256)


@pytest.mark.usefixtures("small_files")
def test_scattered_overwrites_do_not_take_the_files_beyond_the_quota(store):
    """No file loses half of its records before the quota would be reached."""
    keys, value, chance = KEYS[:300], bytes(5000), Random(1)
    put(store, keys, value)
    backend = store.backend
    quota_bytes = backend.files_bytes() / 0.8
    for _ in range(30):
        put(store, chance.sample(keys, 6), value)
        assert backend.files_bytes() < quota_bytes
        compact(store)
        for _ in backend.log.segments:
            backend.collect_garbage(backend.files_bytes() / quota_bytes)


@pytest.mark.usefixtures("small_files")
def test_a_slowly_grown_store_has_few_files(store):
    """Of each file, a thirtieth remains."""
    value = bytes(log.SEGMENT_SIZE_BYTES // 30)
    for key in KEYS[:24]:
        put(store, [key, *[b"churn"] * 29], value)
        compact(store)
        store.backend.collect_garbage()
    assert len(store.backend.log.segments) <= 8


def test_files_grow_with_the_log_between_two_bounds(store, monkeypatch):
    monkeypatch.setattr(log, "FIRST_FILES_BYTES", 8000)
    monkeypatch.setattr(log, "SEGMENT_SIZE_BYTES", 32_000)
    for key in KEYS[:300]:
        put(store, [key], bytes(860))
    total_bytes = 0
    for segment in store.backend.log.segments[:-1]:
        assert segment.start_of(len(segment) - 1) < min(max(total_bytes // 4, 8000), 32_000) <= segment.end
        total_bytes += segment.size_bytes
    assert total_bytes > 5 * 32_000


def test_replaced_files_count_until_their_last_reader_has_ended(store):
    backend = store.backend
    put(store, KEYS[:10], bytes(1000))
    put(store, KEYS[:10], b"")
    view, before_bytes = store.view().pin(), backend.log.files_bytes()
    compact(store)
    backend.log.finish_last()
    backend.collect_garbage()  # the file has just lost records, and may lose more
    backend.collect_garbage()
    assert backend.retired_bytes() == before_bytes
    del view
    backend.collect_garbage()
    assert backend.retired_bytes() == 0


@pytest.mark.parametrize(("more_bytes", "rests"), [(0, False), (1, True)])
def test_a_deletion_that_holds_up_writes_is_written_without_rests(store, monkeypatch, more_bytes, rests):
    make_revisions_large(monkeypatch, events_count=1)
    put(store, KEYS[:10], b"")
    before_bytes, deletion, slept = store.staging.all_records_bytes, store.transaction(), []
    deletion.delete_range(b"\0", b"\0")
    deletion.end()
    limit_bytes = store.staging.all_records_bytes - before_bytes + more_bytes
    monkeypatch.setattr(leveldb_batch_writer, "SLOWED_FROM_BYTES", limit_bytes)
    monkeypatch.setattr(pace, "WORK_S", 0)
    monkeypatch.setattr(pace.time, "sleep", slept.append)
    store.flush()
    assert bool(slept) == rests
