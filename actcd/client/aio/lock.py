"""Locks, read-write locks and semaphores."""

from __future__ import annotations

from typing import TYPE_CHECKING, Self

from actcd.client.aio.tenure import AsyncTenure
from actcd.client.drivers.aio import current, for_caller
from actcd.client.durations import wait_limit_s
from actcd.client.errors import NotHeld

if TYPE_CHECKING:
    from types import TracebackType

    from actcd.client.aio.tenure import Place
    from actcd.client.durations import Duration


class AsyncLock(AsyncTenure):
    """A lock that is held from acquire() to release(), or in a ``with`` block, as long as its lease lives."""

    @for_caller
    async def acquire(self, timeout: Duration | None = None) -> bool:
        """Wait for the lock; return False if it was not free within *timeout* seconds.  True waits, as None does."""
        limit_s = wait_limit_s(timeout)
        if limit_s is None and self._queue.is_exclusive and any(self._is_mine(place) for place in list(self._blocks)):
            raise RuntimeError(f"{self._name}: this object is in use by the same task, which would wait for itself")
        return await self._begin(b"", limit_s) is not None

    @for_caller
    async def release(self) -> None:
        """Release the lock.  Does nothing if it is not held, or after a failed acquire() of a shared object."""
        await self._end(self._released())

    async def __aenter__(self) -> Self:
        if not await self.acquire():
            raise NotHeld(f"{self._name} was released by another task while this one waited")
        self._blocks.append(self._held())
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """End the tenure of this block.  If it was released within the block, another task's tenure must continue."""
        task, blocks = current(), list(self._blocks)
        place = next((each for each in reversed(blocks) if each.owner is task), blocks[0] if blocks else None)
        if place is not None:
            self._blocks.remove(place)
        await self._end(place or self._released(), may_raise=error is None)

    def _is_mine(self, place: Place) -> bool:
        return place.owner is current() and place in self._places and not place.lease.lost
