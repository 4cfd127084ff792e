"""Stores whose revision a restore has raised more than once, and the hash that a compaction at revision 0 leaves."""

from __future__ import annotations

import google_crc32c

from actcd.actors.peer_transport.page_node import hash_at_revision
from actcd.cli.data.restore import raise_revision
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import record_key
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import HashKv, hash_compaction_steps, hash_kv
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import finish


def put(store: Store, key: bytes) -> None:
    transaction = store.transaction()
    transaction.put(key, b"v")
    transaction.end()
    store.flush()


def raised_again() -> Store:
    """Return a store that was raised to 1002 and to 2003, with its removal finished."""
    store = Store.open(MemoryBackend())
    for _ in range(2):
        put(store, b"a")
        raise_revision(store.backend, 1000)
        store = Store.open(store.backend)
    while not store.compaction_step(100):
        pass
    put(store, b"b")
    return store


def test_a_mark_that_an_older_version_left_is_not_hashed() -> None:
    """Older versions removed no marks, so the store of one member may hold more of them than the others'."""
    store = raised_again()
    expected = hash_kv(store.view(), 0, google_crc32c.extend)
    store.backend.write([(record_key(1002, 0), b"")])
    assert hash_kv(Store.open(store.backend).view(), 0, google_crc32c.extend) == expected


def test_an_empty_store_is_raised_from_revision_0() -> None:
    """So does etcdutl, which counts from the last record.  Members restored by either tool must be equal."""
    backend = MemoryBackend()
    raise_revision(backend, 1000)
    assert Store.open(backend).revision == 1000


def test_a_mark_at_the_first_revision_is_indexed_and_has_no_lease() -> None:
    backend = MemoryBackend()
    raise_revision(backend, 1)
    store = Store.open(backend)
    assert (list(store.attached_keys()), finish(check_integrity_steps(store.view()))) == ([], "")


def test_another_member_asks_for_revision_0_only_after_a_compaction_there() -> None:
    """An etcd that leads compares the hash of that compaction, and takes any other answer for corruption."""
    store = Store.open(MemoryBackend())
    store.begin_compaction(0)
    store.flush()
    left = finish(hash_compaction_steps(store.view(), 0, -1, google_crc32c.extend))
    while not store.compaction_step(1):
        pass
    put(store, b"a")
    assert finish(hash_at_revision(store.view(), 0)) == (left, 2, False)
    assert left == HashKv(google_crc32c.value(b"key"), 0, -1)
