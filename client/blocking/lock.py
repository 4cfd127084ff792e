# Made by tools/genclient.py of client/aio/lock.py: change that one.
"""Locks, read-write locks and semaphores."""

from __future__ import annotations

from typing import TYPE_CHECKING, Self

from actcd.client.blocking.turn import Turn

if TYPE_CHECKING:
    from types import TracebackType


class Lock(Turn):
    """A lock that is held from acquire() to release(), or in a ``with`` block, as long as its lease lives."""

    def acquire(self, timeout: float | None = None) -> bool:
        """Wait for the lock; return False if it was not free within *timeout* seconds."""
        return self._begin(b"", timeout)

    def release(self) -> None:
        """Release the lock.  Does nothing if it is not held."""
        self._end()

    def __enter__(self) -> Self:
        self.acquire()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.release()
