"""Locks, read-write locks and semaphores."""

from __future__ import annotations

from typing import TYPE_CHECKING, Self

from actcd.client.aio.turn import AsyncTurn

if TYPE_CHECKING:
    from types import TracebackType


class AsyncLock(AsyncTurn):
    """A lock that is held from acquire() to release(), or in a ``with`` block, as long as its lease lives."""

    async def acquire(self, timeout: float | None = None) -> bool:
        """Wait for the lock; return False if it was not free within *timeout* seconds."""
        return await self._begin(b"", timeout)

    async def release(self) -> None:
        """Release the lock.  Does nothing if it is not held."""
        await self._end()

    async def __aenter__(self) -> Self:
        await self.acquire()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.release()
