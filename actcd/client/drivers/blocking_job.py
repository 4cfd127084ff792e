"""The counterpart of aio_job.py.  Threads cannot be cancelled, so the function gets an Event that asks it to stop."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Final

SET_S_MAX: Final = 0.1
"""Seconds that a job's own thread waits until another one has set its Event."""

type JobFunction[T] = Callable[[threading.Event], T]


class Job[T]:
    """One run of *function*, on the calling thread."""

    def __init__(self, function: JobFunction[T]) -> None:
        self.is_stopped = False
        self._function = function
        self._stop = threading.Event()
        self._thread_id: int | None = None

    def stop(self) -> None:
        """Ask the function to return."""
        self.is_stopped = True
        if self._thread_id != threading.get_ident():
            self._stop.set()
            return
        # A signal handler may have interrupted the Event's wait(), which holds the lock that set() needs.
        setter = threading.Thread(target=self._stop.set, name="etcd stop", daemon=True)
        setter.start()
        setter.join(SET_S_MAX)

    def run(self) -> T | None:
        """Return the function's result."""
        self._thread_id = threading.get_ident()
        return self._function(self._stop)
