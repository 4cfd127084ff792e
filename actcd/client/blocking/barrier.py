# Generated from actcd/client/aio/barrier.py by `make generate`; do not edit.
"""Barriers: one that blocks clients, and one at which a number of clients wait for each other."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple, Self

from actcd.client.cursor import Watched
from actcd.client.errors import Compacted, Conflict, LeaseLost
from actcd.client.items import encode, name_of
from actcd.client.methods import DELETE, PUT
from actcd.client.recipes import create, end_round, prefix_of
from actcd.core.prefixes import prefix_end
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from types import TracebackType

    from actcd.client.blocking.connections import Connections
    from actcd.client.blocking.lease import Lease
    from actcd.client.durations import Duration
    from actcd.client.items import Text

DELETE_REPEATABLY = DELETE._replace(repeatable=True)


class Barrier:
    """A barrier: from hold() to release(), clients wait() at it."""

    def __init__(self, connections: Connections, name: Text) -> None:
        self._connections = connections
        self._key = encode(name)

    def hold(self) -> bool:
        """Close the barrier; return False if it is closed already."""
        answer = self._connections.txn(create(self._key, b""), repeatable=False)
        return bool(answer.succeeded)

    def release(self) -> None:
        """Open the barrier."""
        # Not repeatable: another client may have closed it again.
        self._connections.call(DELETE, rpc.DeleteRangeRequest(key=self._key), self._key)

    def wait(self, timeout: Duration | None = None) -> bool:
        """Wait until the barrier is open; return False if it is closed for *timeout* seconds."""
        with self._connections.while_open():
            return wait_for_deletion(self._connections.within(timeout), self._key)


class _Entry(NamedTuple):
    """One client within a double barrier."""

    lease: Lease
    ready_revision: int
    """When its round was complete.  Newer keys belong to the next round."""


class DoubleBarrier:
    """A barrier that *count* clients enter together, and leave together; a ``with`` block does both.

    It can be used for one round after another, and several threads can share the object.
    """

    def __init__(self, connections: Connections, name: Text, count: int, ttl: Duration) -> None:
        if count < 1:
            raise ValueError(f"a double barrier needs a count of at least 1, not {count}")
        self._connections = connections
        self._waiters = prefix_of(name) + b"waiters/"
        self._ready = prefix_of(name) + b"ready"
        self._count = count
        self._ttl = ttl
        self._entries: list[_Entry] = []

    def enter(self, timeout: Duration | None = None) -> bool:
        """Wait until *count* clients have entered; return False after *timeout* seconds.

        Raises Conflict if they have entered without this one.
        """
        connections = self._connections.within(timeout)
        lease, entry = connections.lease(self._ttl), None
        try:
            with connections.while_open():
                lease.start()
                mine = self._waiters + b"%x" % lease.id
                connections.txn(create(mine, b"", lease.id), repeatable=True)
                ready_revision = self._wait_for_round(connections, mine)
            entry = _Entry(lease, ready_revision) if ready_revision else None
        finally:
            if entry is not None:
                self._entries.append(entry)
            else:
                lease.close()
        return entry is not None

    def leave(self, timeout: Duration | None = None) -> bool:
        """Wait until all clients of this round leave; return False if this one left alone, after *timeout* seconds."""
        try:
            entry = self._entries.pop(0)
        except IndexError:
            return True
        try:
            with self._connections.while_open():
                return self._leave(self._connections.within(timeout), entry)
        finally:
            entry.lease.close()

    def __enter__(self) -> Self:
        self.enter()
        for entry in list(self._entries):
            entry.lease._end_when_dropped()  # noqa: SLF001 - not for programs
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Leave.  A block that is cancelled or interrupted does not wait for the other clients."""
        self.leave(None if error is None or isinstance(error, Exception) else 0)

    def _wait_for_round(self, connections: Connections, mine: bytes) -> int:
        """Return the revision at which the round of the key *mine* was complete; 0 after the timeout."""
        while True:
            read = [rpc.RangeRequest(key=self._ready), self._entered()]
            request = rpc.TxnRequest(success=[rpc.RequestOp(request_range=each) for each in read])
            # Shielded, because etcd 3.5.1 panics if a transaction is cancelled while it reads.
            answer = connections.calls.shield.start(partial(connections.txn, request, repeatable=True)).result()
            ready, entered = (each.response_range.kvs for each in answer.responses)
            ready_revision = ready[0].mod_revision if ready else 0
            revision = next((kv.create_revision for kv in entered if kv.key == mine), None)
            if revision is None:
                raise LeaseLost(f"the key {name_of(mine)} was deleted while it waited")
            older = [kv.create_revision for kv in entered if kv.create_revision < revision]
            # A ready key that is older than this client's is from an earlier round, whose clients may still be there.
            earlier_count = sum(each < ready_revision < revision for each in older)
            place = len(older) - earlier_count + 1
            if place > self._count or earlier_count >= self._count:
                raise Conflict(f"{name_of(self._ready[:-6])}: {self._count} other clients have entered")
            if ready_revision > revision:
                return ready_revision
            if place == self._count:
                return int((connections.call(PUT, rpc.PutRequest(key=self._ready), self._ready)).header.revision)
            watched = Watched(self._ready, without_deletes=True)
            with connections.watch(watched, answer.header.revision + 1) as watch:
                try:
                    event = watch.next(connections.left_s)
                except Compacted:
                    continue  # the read shows the result
            if event is not None:
                return event.revision
            if not connections.left_s:
                return 0

    def _leave(self, connections: Connections, entry: _Entry) -> bool:
        mine, request = self._waiters + b"%x" % entry.lease.id, self._entered()
        request.max_create_revision = entry.ready_revision
        while entered := [kv.key for kv in (connections.read(request)).kvs]:
            if entered == [mine]:
                connections.txn(end_round(self._ready, entry.ready_revision, mine), repeatable=True)
                break
            if entered[0] != mine:
                connections.call(DELETE_REPEATABLY, rpc.DeleteRangeRequest(key=mine), mine)
            if not wait_for_deletion(connections, entered[-1] if entered[0] == mine else entered[0]):
                return False
        return True

    def _entered(self) -> rpc.RangeRequest:
        """Return the read of the keys of all clients at the barrier, in the order of their arrival."""
        return rpc.RangeRequest(
            key=self._waiters,
            range_end=prefix_end(self._waiters),
            sort_target=rpc.RangeRequest.CREATE,
            sort_order=rpc.RangeRequest.ASCEND,
        )


def wait_for_deletion(connections: Connections, key: bytes) -> bool:
    """Wait until *key* does not exist; return False if the operation's time is over first."""
    while True:
        answer = connections.read(rpc.RangeRequest(key=key, keys_only=True))
        if not answer.kvs:
            return True
        with connections.watch(Watched(key, without_puts=True), answer.header.revision + 1) as watch:
            try:
                if watch.next(connections.left_s) is not None:
                    return True
            except Compacted:
                continue  # the read shows the result
        if not connections.left_s:
            return False
