"""A large deletion reads only the records that it needs, and stores the same as one that reads all."""

import pytest

from actcd.core.apply.header import ResponseHeaders
from actcd.core.apply.kv import KvExecutor
from actcd.core.lease.lease_store import LeaseStore
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.steps import finish
from actcd.proto.rpc_pb2 import DeleteRangeResponse
from tests.support.large_revisions import make_revisions_large

KEYS = [b"k%03d" % number for number in range(300)]
LEASE, OUTSIDE = 1, 2


@pytest.fixture(autouse=True)
def _small_limits(monkeypatch):
    make_revisions_large(monkeypatch, events_count=10)


class CountingBackend(MemoryBackend):
    reads_count = 0

    def resolve(self, rows, *, may_stop=False):
        self.reads_count += len(rows)
        return super().resolve(rows, may_stop=may_stop)


class Member:
    """Has KEYS, of which the *attached* ones have LEASE, and on each side of them a key with another lease."""

    def __init__(self, attached, leases_count=2, indexed_count=1000):
        self.backend, self.leases = CountingBackend(), LeaseStore()
        self.store = Store.open(self.backend)
        self.kv = KvExecutor(self.store, self.leases, ResponseHeaders(1, 1))
        for lease in range(1, leases_count + 1):
            self.leases.grant(lease, 60)
        for key in (b"j", b"l"):
            self.kv.put(key, b"v", OUTSIDE)
        for key in KEYS:
            self.kv.put(key, b"v", LEASE if key in attached else 0)
        self.store.flush()
        self.store.build_key_index_step(indexed_count)

    def state(self):
        self.store.flush()
        assert self.store.build_key_index_step(1000)
        assert sorted(self.leases.all_keys()) == [key for _, key in self.store.attached_keys()] == [b"j", b"l"]
        return self.store.key_index.live_keys.to_list(), list(self.backend.scan(b"", b"\xff"))


@pytest.mark.parametrize("indexed_count", [155, 1000])
@pytest.mark.parametrize(
    ("attached", "leases_count", "reads_count"), [([], 2, 20), (KEYS[-1:], 2, 300), (KEYS[-1:], 2000, 300)]
)
def test_a_range_is_read_only_for_previous_values_or_leases(attached, leases_count, reads_count, indexed_count):
    member, reading = Member(attached, leases_count, indexed_count), Member(attached)
    response = DeleteRangeResponse.FromString(finish(reading.kv.delete_range(b"k", b"l", prev_kv=True)))
    assert [each.key for each in response.prev_kvs] == KEYS
    assert DeleteRangeResponse.FromString(finish(member.kv.delete_range(b"k", b"l"))).deleted == len(KEYS)
    assert member.backend.reads_count == reads_count
    assert member.state() == reading.state()


@pytest.mark.parametrize("attached", [KEYS, KEYS[::2]])
def test_a_revocation_stores_the_same_as_single_deletions(attached):
    member, reading = Member(attached), Member(attached)
    transaction = reading.store.transaction(reading.leases)
    for key in attached:
        transaction.delete_range(key, b"")
    transaction.end()
    finish(member.kv.delete_keys(LEASE, member.leases.revoke(LEASE)))
    assert member.backend.reads_count == 20
    assert member.state() == reading.state()
