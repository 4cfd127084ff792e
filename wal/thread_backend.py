"""Syncs on a thread, with the interface of caio's backends. For systems and containers without kernel support.

If the caller synced by itself, a disk that hangs would block it.
"""

from __future__ import annotations

import os
from collections import deque
from contextlib import suppress
from queue import SimpleQueue
from threading import Thread
from typing import TYPE_CHECKING, Self

from actcd.files.datasync import datasync

if TYPE_CHECKING:
    from collections.abc import Callable


class Operation:
    """A sync."""

    def __init__(self, descriptor: int) -> None:
        self.descriptor = descriptor
        self.callback: Callable[[int], object]

    @classmethod
    def fdsync(cls, descriptor: int) -> Self:
        """Return a sync of the data of *descriptor*."""
        return cls(descriptor)

    def set_callback(self, callback: Callable[[int], object]) -> None:
        """Set the function to call with 0, or with the negative error number."""
        self.callback = callback


class Context:
    """A thread for syncs, which ends with this object."""

    def __init__(self, max_requests: int) -> None:
        del max_requests  # syncs are made one by one
        self.fileno, self._writing = os.pipe()
        """Readable when a sync has finished."""
        os.set_blocking(self.fileno, False)
        self._wanted: SimpleQueue[Operation | None] = SimpleQueue()
        self._ended: deque[tuple[Operation, int]] = deque()
        # The thread has no reference to this object; otherwise __del__ would never be called.
        Thread(target=_sync, args=(self._wanted, self._ended, self._writing), name="log-syncer", daemon=True).start()

    def __del__(self) -> None:
        self._wanted.put(None)
        os.close(self.fileno)

    def submit(self, operation: Operation) -> None:
        """Start a sync."""
        self._wanted.put(operation)

    def poll(self) -> None:
        """Reset *fileno* after a finished sync. Raises BlockingIOError if there was none."""
        os.read(self.fileno, 512)

    def process_events(self) -> None:
        """Call the callbacks of finished syncs."""
        while self._ended:
            operation, result = self._ended.popleft()
            operation.callback(result)


def _sync(wanted: SimpleQueue[Operation | None], ended: deque[tuple[Operation, int]], writing: int) -> None:
    while (operation := wanted.get()) is not None:
        result = 0
        try:
            datasync(operation.descriptor)
        except OSError as error:
            result = -(error.errno or 1)
        ended.append((operation, result))
        with suppress(BrokenPipeError):
            os.write(writing, b"\0")
    os.close(writing)
