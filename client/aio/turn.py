"""The base of locks, semaphores and elections: each client adds a key to a queue, and the oldest keys win."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.cursor import Watched
from actcd.client.drivers.aio import now
from actcd.client.errors import Compacted, LeaseLost, NotHeld
from actcd.client.items import encode, name_of, prefix_end
from actcd.client.recipes import created_at, is_first, revision_of
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.client.aio.connections import Connections
    from actcd.client.aio.lease import AsyncLease
    from actcd.client.items import Value
    from actcd.client.operations import Condition
    from actcd.client.recipes import Queueing


class AsyncTurn:
    """One client's turn, which ends with its lease.  One task at a time uses it."""

    def __init__(
        self, connections: Connections, queue: Queueing, ttl: float, on_lost: Callable[[], object] | None
    ) -> None:
        self._connections = connections
        self._queue = queue
        self._ttl = ttl
        self._on_lost = on_lost
        self._lease: AsyncLease | None = None
        self._revision = 0

    @property
    def key(self) -> str:
        """The key that stands for this turn; raises NotHeld."""
        return name_of(self._queue.key(self._held_lease().id))

    @property
    def lease(self) -> AsyncLease:
        """The lease of this turn.  Other keys can be attached to it.  Raises NotHeld."""
        return self._held_lease()

    @property
    def revision(self) -> int:
        """A fencing token: it is higher for each later turn.  Raises NotHeld."""
        self._held_lease()
        return self._revision

    @property
    def held(self) -> Condition:
        """The condition, for transactions, that the turn is not over; raises NotHeld."""
        return created_at(self._queue.key(self._held_lease().id), self._revision)

    @property
    def lost(self) -> bool:
        """Whether another client may have its turn now, by this machine's clock; true before the turn has begun."""
        return self._lease is None or not self._revision or self._lease.lost

    def check(self) -> None:
        """Raise LeaseLost if another client may have its turn now, and NotHeld before the turn has begun."""
        self._held_lease().check()

    async def _begin(self, value: Value, timeout_s: float | None) -> bool:
        """Join the queue, and wait for the turn; return False after a timeout."""
        if self._lease is not None:
            raise RuntimeError(f"{name_of(self._queue.own[:-1])}: this object is in use; each holder needs its own")
        deadline_s = None if timeout_s is None else now() + timeout_s
        lease = self._lease = self._connections.lease(self._ttl, self._on_lost)
        try:
            await lease.start()
            answer = await self._connections.txn(self._queue.enqueue(lease.id, encode(value)), repeatable=True)
            revision = revision_of(answer)
            is_served = is_first(answer) or await self._wait(lease, revision, deadline_s)
            lease.check()
        except BaseException:
            await self._end()
            raise
        if is_served:
            self._revision = revision
        else:
            await self._end()
        return is_served

    async def _end(self) -> None:
        """Leave the queue, if this client is in it."""
        lease, self._lease, self._revision = self._lease, None, 0
        if lease is not None:
            await lease.close()

    async def _wait(self, lease: AsyncLease, revision: int, deadline_s: float | None) -> bool:
        queue = self._queue
        while True:
            older = await self._connections.read(queue.older(revision))
            if len(older.kvs) < queue.places_count:
                mine = await self._connections.read(rpc.RangeRequest(key=queue.key(lease.id), keys_only=True))
                if not mine.kvs:
                    raise LeaseLost(f"the key {name_of(queue.key(lease.id))} was deleted while it waited")
                return True
            if queue.places_count == 1:  # only the next client in the queue looks again
                watched = Watched(older.kvs[0].key, without_puts=True)
            else:
                watched = Watched(queue.rivals, prefix_end(queue.rivals), without_puts=True)
            async with self._connections.watch(watched, older.header.revision + 1) as watch:
                try:
                    while await watch.next(_left_s(lease, deadline_s)) is None:
                        lease.check()
                        if deadline_s is not None and now() >= deadline_s:
                            return False
                except Compacted:
                    pass  # the read shows the result

    def _held_lease(self) -> AsyncLease:
        if self._lease is None or not self._revision:
            raise NotHeld(f"{name_of(self._queue.own[:-1])} is not held")
        return self._lease


def _left_s(lease: AsyncLease, deadline_s: float | None) -> float:
    left_s = lease.remaining if deadline_s is None else min(lease.remaining, deadline_s - now())
    return max(left_s, 0.0)
