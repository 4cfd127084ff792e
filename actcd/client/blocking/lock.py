# Generated from actcd/client/aio/lock.py by `make generate`; do not edit.
"""Locks, read-write locks and semaphores."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Self

from actcd.client.arguments import is_on
from actcd.client.blocking.tenure import Tenure
from actcd.client.drivers.blocking import current, for_caller
from actcd.client.durations import wait_limit_s
from actcd.client.errors import NotHeld

if TYPE_CHECKING:
    from types import TracebackType

    from actcd.client.blocking.tenure import Place
    from actcd.client.durations import Duration


class Lock(Tenure):
    """A lock that is held from acquire() to release(), or in a ``with`` block, as long as its lease lives."""

    @for_caller
    def acquire(self, timeout: Duration | None = None, *, blocking: bool = True) -> bool:
        """Wait for the lock; return False if it was not free within *timeout* seconds.  True waits, as None does.

        As in threading, ``blocking=False`` does not wait, and excludes a *timeout*.
        """
        if not is_on(blocking):
            if timeout is not None:
                raise ValueError("an acquire() with blocking=False has no timeout")
            timeout = 0
        return self._acquire(wait_limit_s(timeout)) is not None

    def locked(self) -> bool:
        """Whether any thread holds the lock through this object.  It sends no request, so it sees no other holders."""
        return any(place.revision and not place.lease.lost for place in list(self._places))

    def _acquire(self, limit_s: float | None) -> Place | None:
        if limit_s is None and self._queue.is_exclusive and any(self._is_mine(place) for place in list(self._blocks)):
            raise RuntimeError(f"{self._name}: this object is in use by the same thread, which would wait for itself")
        return self._begin(b"", limit_s)

    @for_caller
    def release(self) -> None:
        """Release the lock.  Does nothing if it is not held, or after a failed acquire() of a shared object."""
        while (place := self._released()) is not None:
            if self._end(place):  # else another thread has released that one
                return

    def __enter__(self) -> Self:
        if (place := self._acquire(None)) is None:
            raise NotHeld(f"{self._name} was released by another thread while this one waited")
        self._blocks.append(place)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """End the tenure of this block.  If it was released within the block, another thread's tenure must continue."""
        self._end(self._pop_block() or self._released(), may_raise=error is None)

    def _pop_block(self) -> Place | None:
        """Remove and return the place of the calling thread's innermost block, or else that of the oldest one."""
        while blocks := list(self._blocks):
            place = next((each for each in reversed(blocks) if each.owner is current()), blocks[0])
            with suppress(ValueError):  # another thread has left that block
                self._blocks.remove(place)
                return place
        return None

    def _is_mine(self, place: Place) -> bool:
        return place.owner is current() and place in self._places and not place.lease.lost
