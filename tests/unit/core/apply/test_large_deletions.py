"""A large deletion reads only the records that it needs, and stores the same as one that reads all."""

import pytest

from actcd.core.apply.header import ResponseHeaders
from actcd.core.apply.kv import KvExecutor
from actcd.core.lease.lease_store import LeaseStore
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.steps import finish
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import DeleteRangeResponse
from tests.support.large_revisions import make_revisions_large

KEYS = [b"k%03d" % number for number in range(300)]
LEASE, OUTSIDE = 1, 2
FIRST_READS_COUNT = 11
"""A deletion reads the values for its events until it is large."""


@pytest.fixture(autouse=True)
def _small_limits(monkeypatch):
    make_revisions_large(monkeypatch, events_count=10)


class CountingBackend(MemoryBackend):
    reads_count = 0

    def record(self, main, place):
        self.reads_count += 1
        return super().record(main, place)


class Member:
    """Has KEYS, of which the *attached* ones have LEASE, and on each side of them a key with another lease."""

    def __init__(self, attached):
        self.backend, self.leases = CountingBackend(), LeaseStore()
        self.store = Store.open(self.backend)
        self.kv = KvExecutor(self.store, self.leases, ResponseHeaders(1, 1))
        for lease in (LEASE, OUTSIDE):
            self.leases.grant(lease, 60)
        for key in (b"j", b"l"):
            self.kv.put(key, b"v", OUTSIDE)
        for key in KEYS:
            self.kv.put(key, b"v", LEASE if key in attached else 0)
        self.store.flush()

    def state(self):
        self.store.flush()
        assert sorted(self.leases.all_keys()) == [key for _, key in self.store.attached_keys()] == [b"j", b"l"]
        return self.store.view().range(b"\0", b"\0"), list(self.backend.scan(b"", b"\xff"))


@pytest.mark.parametrize("attached", [[], KEYS[-1:], KEYS])
def test_a_range_is_read_only_for_previous_values(attached):
    member, reading = Member(attached), Member(attached)
    response = DeleteRangeResponse.FromString(finish(reading.kv.delete_range(b"k", b"l", prev_kv=True)))
    assert [each.key for each in response.prev_kvs] == KEYS
    assert DeleteRangeResponse.FromString(finish(member.kv.delete_range(b"k", b"l"))).deleted == len(KEYS)
    assert member.backend.reads_count == FIRST_READS_COUNT
    assert member.state() == reading.state()


@pytest.mark.parametrize(("attached", "reads_count"), [(KEYS, 0), (KEYS[::2], 0), (KEYS[:11], 0), (KEYS[:10], 10)])
def test_a_revocation_stores_the_same_as_single_deletions(attached, reads_count):
    member, reading = Member(attached), Member(attached)
    transaction = reading.store.transaction(reading.leases)
    for key in attached:
        transaction.delete_range(key, b"")
    transaction.end()
    finish(member.kv.delete_keys(member.leases.revoke(LEASE)))
    assert member.backend.reads_count == reads_count
    assert member.state() == reading.state()


def test_its_events_keep_previous_values_without_sharing_the_keys():
    """The store would have to copy each shared block before its next change."""
    member = Member([])
    member.kv.take_changes()
    owner = member.store.key_index.owner
    finish(member.kv.delete_range(b"k", b"l"))
    [change] = member.kv.take_changes()
    assert member.store.key_index.owner is owner
    member.kv.put(KEYS[0], b"later")
    member.store.begin_compaction(member.store.revision)
    while not member.store.compaction_step(1000):
        member.store.flush()
    assert [KeyValue.FromString(event.prev_kv).key for event in change.events] == KEYS
