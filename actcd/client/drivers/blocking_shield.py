"""The counterpart of aio_shield.py.  Threads are not cancelled, so the work runs within its call."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

from actcd.client.drivers.system import now

if TYPE_CHECKING:
    from collections.abc import Callable


class Shielded[T]:
    """Work that runs when its result() is called."""

    is_abandoned = False

    def __init__(self, work: Callable[[], T]) -> None:
        self.result = work


class Shield:
    """Has no work in the background, but lets close() wait for that of other threads."""

    def __init__(self) -> None:
        self._finishing: set[threading.Lock] = set()
        """A held lock for each running piece of work that must finish."""

    def check_loop(self) -> None:
        """Accept any thread."""

    def start[T](
        self,
        work: Callable[[], T],
        undo: Callable[[T], object] | None = None,  # noqa: ARG002 - as in aio_shield.py
        *,
        must_finish: bool = False,
    ) -> Shielded[T]:
        """Return *work*, whose result() has to be called next."""
        return Shielded((lambda: self._finish(work)) if must_finish else work)

    def _finish[T](self, work: Callable[[], T]) -> T:
        running = threading.Lock()
        with running:
            try:
                self._finishing.add(running)
                return work()
            finally:
                self._finishing.discard(running)

    def settle(self, timeout_s: float) -> None:
        """Wait at most *timeout_s* for the work that must finish."""
        deadline_s = now() + timeout_s
        for running in self._finishing.copy():
            if running.acquire(timeout=max(deadline_s - now(), 0.0)):
                running.release()

    def close(self) -> None:
        """Return at once."""
