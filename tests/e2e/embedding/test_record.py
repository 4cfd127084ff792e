"""Checks of recorded clients: each one finds a faulty program, and accepts a correct one."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import repeat
from threading import Barrier
from typing import TYPE_CHECKING

import pytest

from actcd.proto.lock_pb2 import LockRequest, UnlockRequest
from actcd.proto.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    LeaseGrantRequest,
    LeaseRevokeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
)
from actcd.testing import Cluster, Node, UndecidedError
from tests.e2e.client import Stubs, connect

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.testing import History

pytestmark = pytest.mark.e2e

LOCK = b"/lock/stock"
STOCK = b"/stock/tea"


@pytest.fixture(scope="module")
def shared() -> Iterator[Node]:
    with Node() as started:
        yield started


@pytest.fixture
def node(shared: Node) -> Node:
    shared.wipe()
    return shared


@contextmanager
def ann_and_bob(node: Node) -> Iterator[tuple[History, Stubs, Stubs]]:
    """Record two clients of *node*."""
    with node.record() as history, ExitStack() as clients:
        ann, bob = (clients.enter_context(connect(history.client(name).endpoint)) for name in ("ann", "bob"))
        yield history, ann, bob


def put(client: Stubs, value: bytes, key: bytes = STOCK) -> None:
    client.kv.Put(PutRequest(key=key, value=value))


def put_if(client: Stubs, value: bytes, condition: Compare, key: bytes = STOCK) -> bool:
    """Put *value* if *condition* is true."""
    put = RequestOp(request_put=PutRequest(key=key, value=value))
    return bool(client.kv.Txn(TxnRequest(compare=[condition], success=[put])).succeeded)


def lock(client: Stubs) -> tuple[bytes, int]:
    """Acquire the lock for *client*. Returns its key and its lease."""
    lease = client.lease.LeaseGrant(LeaseGrantRequest(TTL=60)).ID
    return client.lock.Lock(LockRequest(name=LOCK, lease=lease)).key, lease


def test_a_write_after_the_loss_of_a_lock_is_found(node: Node) -> None:
    """locks_exclusive() finds a client that writes although its lock has expired and another client has the lock."""
    with ann_and_bob(node) as (history, ann, bob):
        _, lease = lock(ann)
        put(ann, b"1")
        node.expire(lease)
        lock(bob)
        assert history.locks_exclusive("/lock/")
        put(ann, b"2")
        put(bob, b"3", b"/other/tea")
    with pytest.raises(AssertionError) as found:
        history.locks_exclusive("/lock/")
    title, got, lost, others, wrote = str(found.value).splitlines()
    assert title == "ann and bob held the lock /lock/stock at once"
    assert "ann got it (revision " in got
    assert "ann lost it: the test revoked its lease (revision " in lost
    assert "bob got it (revision " in others
    assert "ann put '2' to /stock/tea (revision " in wrote
    assert history.locks_exclusive("/lock/", guards="/other/")


def test_a_write_without_a_lock_is_found(node: Node) -> None:
    """locks_exclusive() finds a write without the lock even if no other client has acquired it."""
    with ann_and_bob(node) as (history, ann, _):
        _, lease = lock(ann)
        put(ann, b"1")
        node.expire(lease)
        assert history.locks_exclusive("/lock/")
        put(ann, b"2")
    with pytest.raises(AssertionError, match="ann wrote /stock/tea after it had lost the lock /lock/stock"):
        history.locks_exclusive("/lock/")


def test_a_lost_lock_may_be_acquired_again(node: Node) -> None:
    """A client that has lost the lock may leave and acquire it again, even in the transaction that writes."""
    with ann_and_bob(node) as (history, ann, bob):
        _, lease = lock(ann)
        session = ann.lease.LeaseGrant(LeaseGrantRequest(TTL=60)).ID
        ann.kv.Put(PutRequest(key=b"/clients/ann", lease=session))
        node.expire(lease)
        key, _ = lock(bob)
        ann.lease.LeaseRevoke(LeaseRevokeRequest(ID=session))
        bob.lock.Unlock(UnlockRequest(key=key))
        write_and_lock = [RequestOp(request_put=PutRequest(key=each, value=b"1")) for each in (STOCK, LOCK)]
        is_free = Compare(key=LOCK, target=Compare.CREATE)
        assert ann.kv.Txn(TxnRequest(compare=[is_free], success=write_and_lock)).succeeded
        put(ann, b"2")
        put(bob, b"3", b"/elsewhere")
    assert history.locks_exclusive("/lock/")


def test_a_lock_taken_in_two_steps_is_found(node: Node) -> None:
    """Two clients see that the lock is free, and both take it. The first one does not notice its loss."""
    with ann_and_bob(node) as (history, ann, bob):
        assert not ann.kv.Range(RangeRequest(key=LOCK)).kvs
        assert not bob.kv.Range(RangeRequest(key=LOCK)).kvs
        put(ann, b"ann", LOCK)
        put(bob, b"bob", LOCK)
        assert history.locks_exclusive("/lock/")  # until the fault has an effect
        ann.kv.DeleteRange(DeleteRangeRequest(key=LOCK))
    with pytest.raises(AssertionError, match=r"ann lost it: bob overwrote its key .*\n.*\n.*ann deleted /lock/stock"):
        history.locks_exclusive("/lock/")


def test_a_lock_taken_in_one_transaction_is_correct(node: Node) -> None:
    """A lock taken in one transaction is correct. The second client writes after the first has released the lock."""
    is_free = Compare(key=LOCK, target=Compare.CREATE)
    with ann_and_bob(node) as (history, ann, bob):
        assert put_if(ann, b"ann", is_free, LOCK)
        assert not put_if(bob, b"bob", is_free, LOCK)
        put(ann, b"1")
        ann.kv.DeleteRange(DeleteRangeRequest(key=LOCK))
        assert put_if(bob, b"bob", is_free, LOCK)
        put(bob, b"2")
        bob.kv.DeleteRange(DeleteRangeRequest(key=LOCK))
        _, lease = lock(ann)
        ann.lease.LeaseRevoke(LeaseRevokeRequest(ID=lease))
        lock(bob)
        put(ann, b"3", b"/elsewhere")
    assert history.locks_exclusive("/lock/")


def test_a_lost_update_is_found(node: Node) -> None:
    """no_lost_updates() finds a write based on an old value, which undoes later writes.

    Not every comparison prevents it.
    """
    node.put({"/stock/tea": "3"})
    exists = Compare(key=STOCK, target=Compare.CREATE, result=Compare.GREATER)
    for careless in (lambda client: put(client, b"2"), lambda client: put_if(client, b"2", exists)):
        with ann_and_bob(node) as (history, ann, bob):
            for client in (ann, bob):
                client.kv.Range(RangeRequest(key=b"/stock/", range_end=b"/stock0"))
            put(bob, b"4")
            assert history.no_lost_updates()
            careless(ann)
            put(ann, b"1", b"/other/tea")
        with pytest.raises(AssertionError) as found:
            history.no_lost_updates()
        title, shown, others, own = str(found.value).splitlines()
        assert title == "an update of /stock/tea was lost: ann overwrote what bob had written"
        assert "ann read '" in shown
        assert "bob put '4' to /stock/tea" in others
        assert "ann put '2' to /stock/tea" in own
        assert history.no_lost_updates("/other/")


def test_updates_of_current_values_are_correct(node: Node) -> None:
    """Clients may compare, read again, or write without ever reading."""
    with ann_and_bob(node) as (history, ann, bob):
        seen = ann.kv.Range(RangeRequest(key=STOCK)).header.revision
        put(bob, b"4")
        put(bob, b"5")
        unchanged = Compare(key=STOCK, target=Compare.MOD, mod_revision=seen)
        assert not put_if(ann, b"1", unchanged)
        ann.kv.Range(RangeRequest(key=STOCK))
        put(ann, b"6")
        put(bob, b"7")
    assert history.no_lost_updates()


def test_stale_reads_are_found() -> None:
    """linearizable() finds a stale value, which a member that is cut off returns for a serializable read."""
    with Cluster(data={"/stock/tea": "3", "/stock/milk": "1"}) as cluster, ExitStack() as clients:
        follower = cluster.followers[0]
        with cluster.record() as history, cluster.partition(follower):
            ann = history.client("ann")
            writer = clients.enter_context(connect(ann.endpoints[cluster.nodes.index(cluster.leader)]))
            reader = clients.enter_context(connect(ann.endpoints[cluster.nodes.index(follower)]))
            put(writer, b"2")
            reader.kv.Range(RangeRequest(key=b"/stock/milk", serializable=True))
            assert history.linearizable()
            reader.kv.Range(RangeRequest(key=STOCK, serializable=True))
            with pytest.raises(AssertionError) as found:
                history.linearizable()
    title, wrote, read = str(found.value).splitlines()
    assert title == "ann read an old value of /stock/tea"
    assert "ann put '2' to /stock/tea" in wrote
    assert f"ann read '3' from {follower.name}, with a serializable read" in read


def test_a_recording_continues_after_a_restart(node: Node) -> None:
    """A recording continues over a restart: clients reconnect to the same addresses, and no call is missing."""
    with ann_and_bob(node) as (history, ann, bob):
        put(ann, b"1")
        node.restart()
        assert bob.kv.Range(RangeRequest(key=STOCK), wait_for_ready=True).kvs[0].value == b"1"
        put(bob, b"2")
    assert history.linearizable()
    assert history.no_lost_updates()
    assert [(call.client, call.method.rpartition("/")[2]) for call in history.calls] == [
        ("ann", "Put"),
        ("bob", "Range"),
        ("bob", "Put"),
    ]


def test_threads_can_request_addresses_at_once(node: Node) -> None:
    """Several threads of a program can request addresses at the same time."""
    names = ("ann", "bob", "carl", "dora")
    together = Barrier(len(names))

    def ask(history: History, name: str) -> str:
        together.wait()
        return history.client(name).endpoint

    for _ in range(20):  # the order is random
        with node.record() as history, ThreadPoolExecutor(len(names)) as threads:
            assert len(set(threads.map(ask, repeat(history), names))) == len(names)


def test_a_recording_without_relevant_calls_is_an_error(node: Node) -> None:
    """A recording without relevant calls is an error, so that a wrong endpoint or prefix cannot keep a test green."""
    with ann_and_bob(node) as (history, ann, _):
        node.put({"/stock/tea": "1"})
        for judge in (history.linearizable, history.no_lost_updates, lambda: history.locks_exclusive("/stock/")):
            with pytest.raises(UndecidedError, match="no client read or wrote keys"):
                judge()
        lock(ann)
    assert history.locks_exclusive("/lock/", guards="/stock/")
    nearest = "there was no key below {}; the nearest was {}"
    with pytest.raises(UndecidedError, match=nearest.format("/locks/", "/lock/stock/")):
        history.locks_exclusive("/locks/")
    for judge in (
        lambda: history.locks_exclusive("/lock/", guards="/stocks/"),
        lambda: history.no_lost_updates("/stocks/"),
    ):
        with pytest.raises(UndecidedError, match=nearest.format("/stocks/", "/stock/tea")):
            judge()


def test_clients_that_share_a_connection_cannot_be_checked(node: Node) -> None:
    """Clients that share a connection cannot be distinguished, so every check reports that it cannot decide."""
    history = node.record()
    with connect(node.endpoint) as client:
        put(client, b"1")
    with pytest.raises(UndecidedError, match="give each client an address"):
        history.no_lost_updates()
    node.wipe()
    with pytest.raises(AssertionError, match="the recording is over"):
        history.client("ann")
