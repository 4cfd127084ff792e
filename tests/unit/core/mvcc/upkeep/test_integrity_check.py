"""Every difference between the key index and the records is found, although no hash shows it, and repaired."""

import google_crc32c
import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index import replacements
from actcd.core.mvcc.index.key_index import row_of
from actcd.core.mvcc.index.row_block import CREATE_REVISION, LEASE, LINK, MAIN, NO_LINK, PLACE, VERSION
from actcd.core.mvcc.index.saving import REBUILD_MARK
from actcd.core.mvcc.key_encoding import RECORDS, after, key_of_place
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_kv
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import finish
from tests.support.large_revisions import save_indexes_often
from tests.support.stores import compact, delete, put

WRONG_COUNT = "its index miscounts the keys"
WITHOUT_RECORD = "it serves a key without a record"


def unserved(revision):
    return f"it does not serve the change at revision {revision}"


def filled():
    """Return a store with a changed key, an unchanged one, a deleted one, and one that has returned."""
    store = Store.open(MemoryBackend())
    for lease in (7, 8, 0):
        put(store, b"changed", lease=lease)  # revisions 2 to 4
    put(store, b"once", lease=7)  # 5
    for key in (b"gone", b"returned"):
        put(store, key)  # 6 and 8
        delete(store, key)  # 7 and 9
    put(store, b"returned")  # 10
    store.flush()
    return store


def fault_of(store):
    return finish(check_integrity_steps(store.view().pin()))


def in_row(key, column, number):
    def damage(index):
        rows, row = row_of(index.locate(key))
        rows[row + column] = number

    return damage


def in_history(main, field, change):
    def damage(index):
        index.history.chunks[0][index.history.position(main, 0) * replacements._WIDTH + field] += change

    return damage


def added(key, main, place):
    return lambda index: index.add(index.locate(key), key, main, place, (main, 1, 0), 0)


def dropped(key):
    return lambda index: index.drop_run(index.locate(key), lambda _: False)


def in_total(owner, name, change):
    return lambda index: setattr(owner(index), name, getattr(owner(index), name) + change)


def first_list(index):
    return index.block_lists[0]


def first_block(index):
    return index.block_lists[0].rows[0]


DAMAGES = {
    "a missing key": (dropped(b"once"), unserved(5)),
    "a missing deleted key": (dropped(b"gone"), unserved(6)),
    "a key without a record": (added(b"other", 10, 2), WITHOUT_RECORD),
    "a tombstone without a record": (added(b"other", 10, 3), WITHOUT_RECORD),
    "a put without a record": (added(b"gone", 10, 2), WITHOUT_RECORD),
    "a deletion without a record": (added(b"once", 10, 3), WITHOUT_RECORD),
    "an old version": (in_row(b"changed", MAIN, 3), unserved(3)),
    "the record of another key": (in_row(b"once", MAIN, 4), unserved(5)),
    "another sub revision": (in_row(b"once", PLACE, 2), unserved(5)),
    "a live key as deleted": (in_row(b"once", PLACE, 1), unserved(5)),
    "a deleted key as live": (in_row(b"gone", PLACE, 0), unserved(7)),
    "a create revision": (in_row(b"once", CREATE_REVISION, 4), unserved(5)),
    "a later create revision": (in_row(b"changed", CREATE_REVISION, 3), unserved(3)),
    "the create revision of a deleted key": (in_row(b"gone", CREATE_REVISION, 5), unserved(6)),
    "a version": (in_row(b"once", VERSION, 2), unserved(5)),
    "no version": (in_row(b"once", VERSION, 0), unserved(5)),
    "a missing lease": (in_row(b"once", LEASE, 0), unserved(5)),
    "a needless lease": (in_row(b"changed", LEASE, 7), unserved(4)),
    "no history": (in_row(b"changed", LINK, NO_LINK), unserved(2)),
    "the history of another key": (in_row(b"returned", LINK, 2), unserved(8)),
    "a replaced version": (in_history(4, replacements._REPLACED_MAIN, -1), unserved(2)),
    "a replaced tombstone": (in_history(10, replacements._PREVIOUS_AND_REPLACED_PLACE, -1), unserved(9)),
    "a replaced lease": (in_history(3, replacements._REPLACED_LEASE, 1), unserved(2)),
    "a depth": (in_history(3, replacements._DEPTH, 1), unserved(2)),
    "the revision of a change": (in_history(7, replacements._MAIN, 1), unserved(7)),
    "the count of a block": (in_total(first_block, "live_count", 1), WRONG_COUNT),
    "the count of a block list": (in_total(first_list, "live_count", 1), WRONG_COUNT),
    "the count of all keys": (in_total(lambda index: index, "live_count", 1), WRONG_COUNT),
    "the last churn of a block": (in_total(first_block, "churned_at", -1), unserved(10)),
    "the churn of a deletion": (in_total(first_block, "churned_at", -2), unserved(9)),
    "the last churn of a block list": (in_total(first_list, "churned_at", -1), unserved(10)),
}


@pytest.mark.parametrize("name", DAMAGES)
def test_a_wrong_index_is_found_and_derived_again(name, monkeypatch):
    """Two members with equal hashes may serve different keys, so each must detect such a fault in its own store."""
    save_indexes_often(monkeypatch, 0)
    store, (damage, fault) = filled(), DAMAGES[name]
    hashed, records = hash_kv(store.view(), 0, google_crc32c.extend), list(store.backend.scan(RECORDS, after(RECORDS)))
    assert fault_of(store) == ""
    damage(store.key_index)
    assert (fault_of(store), hash_kv(store.view(), 0, google_crc32c.extend)) == (fault, hashed)
    store.staging.change(REBUILD_MARK, b"")
    store.close()
    assert fault_of(Store.open(store.backend)) == ""
    assert list(store.backend.scan(RECORDS, after(RECORDS))) == records


@pytest.mark.parametrize(
    ("main", "place", "fault"),
    [(5, 0, WITHOUT_RECORD), (7, 1, WITHOUT_RECORD), (2, 0, unserved(3)), (6, 0, unserved(7)), (9, 1, unserved(10))],
    ids=["a live one", "a last tombstone", "an overwritten one", "a deleted one", "an earlier tombstone"],
)
def test_a_missing_record_is_found(main, place, fault):
    store = filled()
    store.backend.write([(key_of_place(main, place), None)])
    assert fault_of(store) == fault


def test_a_missing_record_that_is_readable_at_the_compact_revision_is_found():
    store = filled()
    compact(store, 3)
    store.flush()
    store.backend.write([(key_of_place(3, 0), None)])
    assert fault_of(store) == unserved(4)


def test_a_wrong_lease_that_is_readable_at_the_compact_revision_is_found():
    store = Store.open(MemoryBackend())
    for key in (b"a", b"b", b"a"):
        put(store, key, lease=7)
    compact(store, 3)
    in_history(4, replacements._REPLACED_LEASE, 1)(store.key_index)
    assert fault_of(store) == unserved(2)


@pytest.mark.parametrize("revision", range(1, 11))
def test_no_step_of_a_compaction_looks_like_a_fault(revision):
    store = filled()
    store.begin_compaction(revision)
    while not store.compaction_step(1):
        assert fault_of(store) == ""
    assert fault_of(store) == ""
