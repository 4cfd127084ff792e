# Made by tools/genclient.py of client/aio/barrier.py: change that one.
"""Barriers: one that blocks clients, and one at which a number of clients wait for each other."""

from __future__ import annotations

from typing import TYPE_CHECKING, Self

from actcd.client.cursor import Watched
from actcd.client.drivers.blocking import now
from actcd.client.errors import Compacted, Conflict
from actcd.client.items import encode, name_of, prefix_end
from actcd.client.methods import DELETE, PUT
from actcd.client.recipes import create
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from types import TracebackType

    from actcd.client.blocking.connections import Connections
    from actcd.client.blocking.lease import Lease
    from actcd.client.items import Text
    from actcd.proto.kv_pb2 import KeyValue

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
        self._connections.calls.call(DELETE, rpc.DeleteRangeRequest(key=self._key), self._key)

    def wait(self, timeout: float | None = None) -> bool:
        """Wait until the barrier is open; return False if it is closed for *timeout* seconds."""
        return wait_for(self._connections, self._key, exists=False, timeout_s=timeout)


class DoubleBarrier:
    """A barrier that *count* clients enter together, and leave together; a ``with`` block does both."""

    def __init__(self, connections: Connections, name: Text, count: int, ttl: float) -> None:
        self._connections = connections
        self._waiters = encode(name) + b"/waiters/"
        self._ready = encode(name) + b"/ready"
        self._count = count
        self._ttl = ttl
        self._lease: Lease | None = None

    def enter(self) -> None:
        """Wait until *count* clients have entered; raises Conflict if they have without this one."""
        lease = self._lease = self._connections.lease(self._ttl)
        try:
            lease.start()
            self._connections.txn(create(self._waiters + b"%x" % lease.id, b"", lease.id), repeatable=True)
            if self._place(self._waiters + b"%x" % lease.id) == self._count:
                self._connections.calls.call(PUT, rpc.PutRequest(key=self._ready), self._ready)
            else:
                wait_for(self._connections, self._ready, exists=True, timeout_s=None)
        except BaseException:
            lease.close()
            raise

    def leave(self) -> None:
        """Wait until all clients leave."""
        lease, self._lease = self._lease, None
        if lease is None:
            return
        try:
            self._leave(self._waiters + b"%x" % lease.id)
        finally:
            lease.close()

    def _leave(self, mine: bytes) -> None:
        while entered := self._entered():
            oldest, youngest = entered[0].key, entered[-1].key
            if [oldest] == [mine] == [kv.key for kv in entered]:
                delete(self._connections, self._ready)
                break
            if oldest != mine:
                delete(self._connections, mine)
            wait_for(self._connections, youngest if oldest == mine else oldest, exists=False, timeout_s=None)

    def __enter__(self) -> Self:
        self.enter()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.leave()

    def _place(self, key: bytes) -> int:
        """Return the position of *key* in the order of arrival; raises Conflict if the barrier is full."""
        place = [kv.key for kv in self._entered()].index(key) + 1
        if place > self._count:
            raise Conflict(f"{name_of(self._ready[:-6])}: {self._count} other clients have entered")
        return place

    def _entered(self) -> list[KeyValue]:
        """Return the keys of all clients at the barrier, in the order of their arrival."""
        request = rpc.RangeRequest(
            key=self._waiters,
            range_end=prefix_end(self._waiters),
            sort_target=rpc.RangeRequest.CREATE,
            sort_order=rpc.RangeRequest.ASCEND,
        )
        return list((self._connections.read(request)).kvs)


def delete(connections: Connections, key: bytes) -> None:
    """Delete *key* if it exists."""
    connections.calls.call(DELETE_REPEATABLY, rpc.DeleteRangeRequest(key=key), key)


def wait_for(connections: Connections, key: bytes, *, exists: bool, timeout_s: float | None) -> bool:
    """Wait until *key* exists, or until it does not; return False if that takes longer than *timeout_s*."""
    deadline_s = None if timeout_s is None else now() + timeout_s
    while True:
        answer = connections.read(rpc.RangeRequest(key=key, keys_only=True))
        if bool(answer.kvs) is exists:
            return True
        watched = Watched(key, without_puts=not exists, without_deletes=exists)
        with connections.watch(watched, answer.header.revision + 1) as watch:
            try:
                if watch.next(None if deadline_s is None else max(deadline_s - now(), 0.0)) is not None:
                    return True
            except Compacted:
                continue  # the read shows the result
        if deadline_s is not None and now() >= deadline_s:
            return False
