"""The counterpart of aio_job.py.  Threads cannot be cancelled, so the function gets an Event that asks it to stop."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Generic, TypeAlias, TypeVar

T = TypeVar("T")

JobFunction: TypeAlias = Callable[[threading.Event], T]


class Job(Generic[T]):
    """One run of *function*, on the calling thread."""

    def __init__(self, function: JobFunction[T]) -> None:
        self._function = function
        self._stop = threading.Event()

    @property
    def is_stopped(self) -> bool:
        """Whether the Event is set."""
        return self._stop.is_set()

    def stop(self) -> None:
        """Ask the function to return."""
        self._stop.set()

    def run(self) -> T | None:
        """Return the function's result."""
        return self._function(self._stop)
