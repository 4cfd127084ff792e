"""Waiting in the main thread for other members, in a way that a signal can interrupt.

Blocking work runs on a separate thread.  If the wait is cancelled, that thread continues until its work or the process
ends.
"""

from __future__ import annotations

import queue
import threading
import time
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable


STOP_POLL_S = 0.1
"""Interval at which a stop is checked for."""


class Cancelled(Exception):
    """The process is stopping, so the wait has ended."""


class CancellationToken(Protocol):
    """Limits the time of waits."""

    def sleep(self, seconds: float) -> None:
        """Sleep.  Raises Cancelled."""

    def wait_for[T](self, work: Callable[[], T]) -> T:
        """Return the result of *work*, or raise its exception.  Raises Cancelled."""


class StopToken:
    """Waits until *is_stopped* returns true."""

    def __init__(self, is_stopped: Callable[[], bool]) -> None:
        self._is_stopped = is_stopped

    def sleep(self, seconds: float) -> None:
        """Sleep.  Raises Cancelled."""
        end_s = time.monotonic() + seconds
        while (left_s := end_s - time.monotonic()) > 0:
            self._raise_if_stopped()
            time.sleep(min(left_s, STOP_POLL_S))
        self._raise_if_stopped()

    def wait_for[T](self, work: Callable[[], T]) -> T:
        """Return the result of *work*, or raise its exception.  Raises Cancelled."""
        # Not a SimpleQueue, whose get() can miss the end of its timeout (see daemon/process/ticker.py).
        outcome: queue.Queue[tuple[T | None, BaseException | None]] = queue.Queue()

        def run() -> None:
            try:
                outcome.put((work(), None))
            except BaseException as error:  # noqa: BLE001 - passed to the waiting thread
                outcome.put((None, error))

        threading.Thread(target=run, name="Discovery", daemon=True).start()
        while True:
            self._raise_if_stopped()
            try:
                value, error = outcome.get(timeout=STOP_POLL_S)
            except queue.Empty:
                continue
            if error is not None:
                raise error
            return value  # type: ignore[return-value]  # the result of work

    def _raise_if_stopped(self) -> None:
        if self._is_stopped():
            raise Cancelled
