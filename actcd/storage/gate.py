"""Counts the threads that change the store's files, so that its closing can wait for them."""

from __future__ import annotations

from threading import Condition, Lock

from actcd.core.mvcc.backend import JobCancelled


class Gate:
    """A context manager around each such job. Uses may be nested."""

    def __init__(self) -> None:
        self._lock = Lock()
        """Guards _count and _is_closed. Threads inside the gate do not hold it."""
        self._left = Condition(self._lock)
        self._count = 0
        self._is_closed = False

    def __enter__(self) -> None:
        """Raise JobCancelled after close()."""
        with self._lock:
            if self._is_closed:
                raise JobCancelled
            self._count += 1

    def __exit__(self, _kind: object, _error: object, _traceback: object) -> None:
        with self._lock:
            self._count -= 1
            if self._is_closed:
                self._left.notify_all()

    def close(self) -> None:
        """Admit no more threads, and wait for those inside."""
        with self._lock:
            self._is_closed = True
            while self._count:
                self._left.wait()
