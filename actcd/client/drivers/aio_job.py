"""A function of the program that is cancelled when its leadership is lost."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

type JobFunction[T] = Callable[[], Awaitable[T]]


class Job[T]:
    """One run of *function*, in a task of its own."""

    def __init__(self, function: JobFunction[T]) -> None:
        self.is_stopped = False
        self._function = function
        self._task: asyncio.Future[T] | None = None

    def stop(self) -> None:
        """Cancel the function, but only once, so that its clean-up can finish."""
        if not self.is_stopped and self._task is not None:
            self._task.cancel()
        self.is_stopped = True

    async def run(self) -> T | None:
        """Return the function's result; None if stop() has cancelled it."""
        caller = asyncio.current_task()
        assert caller is not None
        cancellations_count = caller.cancelling()
        self._task = asyncio.ensure_future(self._function())
        try:
            return await self._task
        except asyncio.CancelledError:
            if self.is_stopped:
                return None
            raise
        finally:
            if caller.cancelling() > cancellations_count:  # even if the function has suppressed the cancellation
                raise asyncio.CancelledError
