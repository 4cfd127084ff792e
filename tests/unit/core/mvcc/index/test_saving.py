"""When the key index is worth saving, and what a start makes of the saved one."""

import errno

import pytest

from actcd.core.mvcc.backend import JobCancelled, MemoryBackend
from actcd.core.mvcc.index import deriving, key_block, saving
from actcd.core.mvcc.index.key_index import RECORD_COST_BYTES, KeyIndex
from actcd.core.mvcc.index.replacements import CHUNK_ENTRIES
from actcd.core.mvcc.index.saving import (
    REBUILD_MARK,
    SAVED_INDEX,
    UNSAVED_BYTES_MIN,
    decode_index,
    encode_index,
    forget_saved,
    is_due,
)
from actcd.core.mvcc.store import Store
from actcd.core.progress import ignore_progress
from tests.support.large_revisions import save_indexes_often
from tests.support.sources import needs_sources
from tests.support.stores import compact, delete, put

MIN = UNSAVED_BYTES_MIN


@pytest.mark.parametrize(
    ("size_bytes", "saved_bytes", "unsaved_bytes", "is_stopping", "expected"),
    [
        (0, 0, MIN - 1, False, False),
        (0, 0, MIN, False, True),
        (0, 0, MIN // 8 - 1, True, False),
        (0, 0, MIN // 8, True, True),
        (MIN, MIN, 4 * MIN - 1, False, False),
        (MIN, MIN, 4 * MIN, False, True),
        (MIN, MIN, MIN // 2 - 1, True, False),
        (MIN, MIN, MIN // 2, True, True),
        (MIN, 2 * MIN + MIN // 64, 0, False, False),
        (MIN, 2 * MIN + MIN // 64 + 1, 0, False, True),
    ],
)
def test_an_index_is_due_after_many_records_or_if_it_has_shrunk(
    size_bytes, saved_bytes, unsaved_bytes, is_stopping, expected
):
    index = KeyIndex()
    index.stored_bytes, index.saved_bytes, index.unsaved_bytes = size_bytes, saved_bytes, unsaved_bytes
    assert (is_due(index, is_stopping=True) if is_stopping else is_due(index)) == expected


@pytest.fixture
def backend(monkeypatch):
    """A store that has stopped with a saved index of two keys and three records, at revision 3."""
    save_indexes_often(monkeypatch, 8)
    store = Store.open(MemoryBackend())
    put(store, b"a", b"bb")
    put(store, b"a")
    store.close()
    return store.backend


def keys_at(store, revision=0):
    return [key for key in (b"a", b"bb", b"c") if store.view().get(key, revision)]


def test_a_start_reads_only_the_records_that_the_saved_index_lacks(backend):
    store, reports = Store.open(backend), []
    index = store.key_index
    assert (index.saved_bytes, index.size_bytes, index.unsaved_bytes, store.index_fault) == (147, 147, 0, "")
    put(store, b"c")
    delete(store, b"a")
    store.flush()
    again = Store.open(backend, lambda *report: reports.append(report))
    assert (keys_at(again, 3), keys_at(again), again.key_index.saved_bytes) == ([b"a", b"bb"], [b"bb", b"c"], 147)
    assert again.key_index.unsaved_bytes == 2 * RECORD_COST_BYTES + 12 + 3
    assert index.unsaved_bytes == 2 * RECORD_COST_BYTES + 12 + 1
    assert reports == [("bytes of records indexed", 50, 50)]


@needs_sources
@pytest.mark.parametrize("entries_count", [3 * CHUNK_ENTRIES - 1, 3 * CHUNK_ENTRIES, 3 * CHUNK_ENTRIES + 1])
def test_a_copy_is_saved_with_all_its_lists_and_only_its_own_chunks(entries_count, monkeypatch):
    """The first chunk is dropped, and the store adds another one after the copy."""
    monkeypatch.setattr(key_block, "KEYS_MAX", 4)
    index, keys = KeyIndex(), [b"%02d" % number for number in range(40)]
    for main in range(1, 4 * CHUNK_ENTRIES + 100):
        if index.history.end == entries_count:
            index.history.forget(CHUNK_ENTRIES + 100)
            copied = index.copy()
        index.add(index.locate(keys[main % 40]), keys[main % 40], main, 0, (1, main, 0), 0)
    loaded, compacted = decode_index(encode_index(copied, 7))
    assert (compacted, len(loaded.history.chunks)) == (7, 2 + (entries_count > 3 * CHUNK_ENTRIES))
    assert [each.counts for each in loaded.block_lists] == [each.counts for each in copied.block_lists]
    for main in range(CHUNK_ENTRIES + 100, copied.revision + 1, 33):
        assert loaded.find(keys[main % 40], main) == (main, 0)


def test_a_start_reports_its_progress_and_can_be_cancelled(monkeypatch):
    store, reports = Store.open(MemoryBackend()), []
    put(store, b"a", b"b", b"c", value=bytes(1 << 20))
    store.flush()

    def check_cancelled():
        if len(reports) == 2:
            raise JobCancelled

    monkeypatch.setattr(store.backend, "check_cancelled", check_cancelled)
    with pytest.raises(JobCancelled):
        Store.open(store.backend, lambda _, done, total: reports.append(done / total))
    assert reports == [1 / 3, 2 / 3]


def test_a_deleted_saved_index_counts_as_unsaved_records_once(backend):
    index = Store.open(backend).key_index
    index.unsaved_bytes = 5
    for _ in range(2):
        forget_saved(index)
        assert (index.saved_bytes, index.unsaved_bytes) == (0, 5 + 3 * RECORD_COST_BYTES)


@needs_sources
@pytest.mark.parametrize(
    ("damage", "fault"),
    [
        (lambda backend, _: backend.saved_indexes.clear(), "the saved key index is unusable: b'1'"),
        (
            lambda _, patch: patch.setattr(saving, "FORMAT", saving.FORMAT + 1),
            "the saved key index is unusable: another version of actcd has written it",
        ),
        (
            lambda backend, _: backend.saved_indexes[b"1"].insert(0, b"other head"),
            "the saved key index is unusable: another version of actcd has written it",
        ),
        (lambda backend, _: backend.write([(REBUILD_MARK, b"")]), "a check has found errors in the key index"),
    ],
    ids=["missing", "another format", "another head", "doubted"],
)
def test_an_unusable_saved_index_is_derived_again_and_reported_once(backend, monkeypatch, damage, fault):
    damage(backend, monkeypatch)
    store = Store.open(backend)
    assert (store.index_fault, store.key_index.saved_bytes, keys_at(store, 2)) == (fault, 0, [b"a", b"bb"])
    store.flush()
    assert (backend.get(SAVED_INDEX), backend.get(REBUILD_MARK), Store.open(backend).index_fault) == (None, None, "")


def test_a_key_whose_tombstone_was_compacted_after_the_save_does_not_return(backend):
    store = Store.open(backend)
    delete(store, b"bb")
    put(store, b"c")
    compact(store)
    store.flush()
    again = Store.open(backend)
    assert (keys_at(again), again.key_index.stored_count, again.key_index.saved_bytes) == ([b"a", b"c"], 2, 147)


@needs_sources
def test_the_keys_are_looked_up_only_after_a_later_compaction(backend):
    """The lookups count towards the next save, which ends them."""
    store = Store.open(backend)
    compact(store)
    store.flush()
    store = Store.open(backend)
    assert store.key_index.unsaved_bytes == 2 * deriving._LOOKUP_COST_BYTES
    put(store, b"c")
    store.close()
    assert Store.open(backend).key_index.unsaved_bytes == 0


@needs_sources
@pytest.mark.parametrize(("compact_revision", "put_lookups"), [(5, []), (6, [(3, 0), (5, 0)])])
def test_puts_are_looked_up_only_after_a_compaction_beyond_the_saved_index(
    backend, monkeypatch, compact_revision, put_lookups
):
    """The index is saved at revision 5. The deleted key leaves it in both cases."""
    store, lookups, record_bytes = Store.open(backend), [], backend.record_bytes
    delete(store, b"bb")
    put(store, b"c")
    store.staging.change(SAVED_INDEX, backend.save_index(encode_index(store.key_index, -1), 0))
    put(store, b"d")
    compact(store, compact_revision)
    store.flush()
    monkeypatch.setattr(backend, "record_bytes", lambda *change: lookups.append(change) or record_bytes(*change))
    index, _ = deriving.open_index(backend, ignore_progress)
    assert (index.stored_count, sorted(set(lookups) - {(4, 1)})) == (3, put_lookups)


def test_a_stop_saves_no_index_for_few_records(backend, monkeypatch):
    save_indexes_often(monkeypatch, 16)
    store = Store.open(backend)
    put(store, b"c")
    store.close()
    assert (list(backend.saved_indexes), keys_at(Store.open(backend))) == ([b"1"], [b"a", b"bb", b"c"])


def test_a_stop_writes_its_changes_although_it_cannot_save_the_index(backend, monkeypatch):
    def fail(*_):
        raise OSError(errno.ENOSPC, "full")

    store = Store.open(backend)
    put(store, b"c")
    monkeypatch.setattr(backend, "save_index", fail)
    store.close()
    assert (backend.get(SAVED_INDEX), keys_at(Store.open(backend))) == (b"1", [b"a", b"bb", b"c"])
