"""Barriers: one that blocks clients, and one at which a number of clients wait for each other."""

from __future__ import annotations

from typing import TYPE_CHECKING, Self

from actcd.client.cursor import Watched
from actcd.client.drivers.aio import now
from actcd.client.errors import Compacted, Conflict
from actcd.client.items import encode, name_of, prefix_end
from actcd.client.methods import DELETE, PUT
from actcd.client.recipes import create
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from types import TracebackType

    from actcd.client.aio.connections import Connections
    from actcd.client.aio.lease import AsyncLease
    from actcd.client.items import Text
    from actcd.proto.kv_pb2 import KeyValue

DELETE_REPEATABLY = DELETE._replace(repeatable=True)


class AsyncBarrier:
    """A barrier: from hold() to release(), clients wait() at it."""

    def __init__(self, connections: Connections, name: Text) -> None:
        self._connections = connections
        self._key = encode(name)

    async def hold(self) -> bool:
        """Close the barrier; return False if it is closed already."""
        answer = await self._connections.txn(create(self._key, b""), repeatable=False)
        return bool(answer.succeeded)

    async def release(self) -> None:
        """Open the barrier."""
        # Not repeatable: another client may have closed it again.
        await self._connections.calls.call(DELETE, rpc.DeleteRangeRequest(key=self._key), self._key)

    async def wait(self, timeout: float | None = None) -> bool:
        """Wait until the barrier is open; return False if it is closed for *timeout* seconds."""
        return await wait_for(self._connections, self._key, exists=False, timeout_s=timeout)


class AsyncDoubleBarrier:
    """A barrier that *count* clients enter together, and leave together; a ``with`` block does both."""

    def __init__(self, connections: Connections, name: Text, count: int, ttl: float) -> None:
        self._connections = connections
        self._waiters = encode(name) + b"/waiters/"
        self._ready = encode(name) + b"/ready"
        self._count = count
        self._ttl = ttl
        self._lease: AsyncLease | None = None

    async def enter(self) -> None:
        """Wait until *count* clients have entered; raises Conflict if they have without this one."""
        lease = self._lease = self._connections.lease(self._ttl)
        try:
            await lease.start()
            await self._connections.txn(create(self._waiters + b"%x" % lease.id, b"", lease.id), repeatable=True)
            if await self._place(self._waiters + b"%x" % lease.id) == self._count:
                await self._connections.calls.call(PUT, rpc.PutRequest(key=self._ready), self._ready)
            else:
                await wait_for(self._connections, self._ready, exists=True, timeout_s=None)
        except BaseException:
            await lease.close()
            raise

    async def leave(self) -> None:
        """Wait until all clients leave."""
        lease, self._lease = self._lease, None
        if lease is None:
            return
        try:
            await self._leave(self._waiters + b"%x" % lease.id)
        finally:
            await lease.close()

    async def _leave(self, mine: bytes) -> None:
        while entered := await self._entered():
            oldest, youngest = entered[0].key, entered[-1].key
            if [oldest] == [mine] == [kv.key for kv in entered]:
                await delete(self._connections, self._ready)
                break
            if oldest != mine:
                await delete(self._connections, mine)
            await wait_for(self._connections, youngest if oldest == mine else oldest, exists=False, timeout_s=None)

    async def __aenter__(self) -> Self:
        await self.enter()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.leave()

    async def _place(self, key: bytes) -> int:
        """Return the position of *key* in the order of arrival; raises Conflict if the barrier is full."""
        place = [kv.key for kv in await self._entered()].index(key) + 1
        if place > self._count:
            raise Conflict(f"{name_of(self._ready[:-6])}: {self._count} other clients have entered")
        return place

    async def _entered(self) -> list[KeyValue]:
        """Return the keys of all clients at the barrier, in the order of their arrival."""
        request = rpc.RangeRequest(
            key=self._waiters,
            range_end=prefix_end(self._waiters),
            sort_target=rpc.RangeRequest.CREATE,
            sort_order=rpc.RangeRequest.ASCEND,
        )
        return list((await self._connections.read(request)).kvs)


async def delete(connections: Connections, key: bytes) -> None:
    """Delete *key* if it exists."""
    await connections.calls.call(DELETE_REPEATABLY, rpc.DeleteRangeRequest(key=key), key)


async def wait_for(connections: Connections, key: bytes, *, exists: bool, timeout_s: float | None) -> bool:
    """Wait until *key* exists, or until it does not; return False if that takes longer than *timeout_s*."""
    deadline_s = None if timeout_s is None else now() + timeout_s
    while True:
        answer = await connections.read(rpc.RangeRequest(key=key, keys_only=True))
        if bool(answer.kvs) is exists:
            return True
        watched = Watched(key, without_puts=not exists, without_deletes=exists)
        async with connections.watch(watched, answer.header.revision + 1) as watch:
            try:
                if await watch.next(None if deadline_s is None else max(deadline_s - now(), 0.0)) is not None:
                    return True
            except Compacted:
                continue  # the read shows the result
        if deadline_s is not None and now() >= deadline_s:
            return False
