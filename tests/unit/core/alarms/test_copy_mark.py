"""A member says with its hash whether its store is a copy of the leader's."""

from actcd.core.alarms.copy_mark import COPY_MARK, peer_hash
from actcd.core.alarms.corruption import PeerHash
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import HashKv


def test_a_hash_is_that_of_a_copy_until_the_mark_is_removed():
    backend, made = MemoryBackend(), HashKv(7, 1, -1)
    backend.write([(COPY_MARK, b"snapshot")])
    store = Store.open(backend)
    assert peer_hash(made, store.view()) == PeerHash(made, 1, is_copy=True)
    store.staging.change(COPY_MARK, None)
    assert peer_hash(made, store.view()) == PeerHash(made, 1, is_copy=False)
