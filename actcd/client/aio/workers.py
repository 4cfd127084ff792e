"""The background tasks of one client."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.drivers.aio import Background, current, interrupts_client
from actcd.client.forks import note_fork, notice_fork

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


class Workers:
    """Starts background tasks, and keeps them for close() to wait for."""

    def __init__(self) -> None:
        self.after_fork()
        note_fork(self)

    def after_fork(self) -> None:
        """Forget the parent's workers.  After a fork without Python's hooks, join() would wait for them for ever."""
        self._started: set[Background] = set()
        self._tidy_count = 0
        """The number of workers at which the ended ones are dropped.  Thousands start at once when leases are lost."""
        self._lasting: dict[Background, Callable[[], object]] = {}
        """The workers that have to outlast their event loop, each with the function that starts it again."""

    def start(self, function: Callable[[], Awaitable[None]], name: str) -> Background:
        """Run *function* in the background."""
        notice_fork()
        if len(self._started) >= self._tidy_count:
            self._started -= {each for each in self._started.copy() if not each.is_running}
            self._tidy_count = 2 * len(self._started)
        worker = Background(function, name)
        self._started.add(worker)
        return worker

    def start_lasting(self, function: Callable[[], Awaitable[None]], name: str) -> None:
        """Like start(), but resume() runs *function* again if its event loop has ended before it."""
        self.on_resume(self.start(function, name), lambda: self.start_lasting(function, name))

    def on_resume(self, worker: Background, restart: Callable[[], object]) -> None:
        """Let resume() call *restart* if the event loop of *worker* has ended before it."""
        for each in self._lasting.copy():
            if not (each.is_running or each.is_aborted):
                self._lasting.pop(each, None)
        self._lasting[worker] = restart

    def resume(self) -> None:
        """Continue the lasting work of earlier event loops in the running one, if there is one."""
        notice_fork()
        for each in self._lasting.copy():
            if each.is_aborted and current() is not None:
                self._lasting.pop(each)()

    async def join(self) -> None:
        """Wait until all have ended.

        Callbacks do not wait, because two of them would wait for each other.  Neither do signal handlers within a call.
        """
        while running := [each for each in self._started.copy() if each.is_running]:
            if any(each.is_current for each in running) or interrupts_client():
                return
            for each in running:
                await each.join()
