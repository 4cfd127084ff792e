# Made by tools/genclient.py of client/aio/workers.py: change that one.
"""The background threads of one client."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.drivers.blocking import Background, interrupts_client

if TYPE_CHECKING:
    from collections.abc import Callable


class Workers:
    """Starts background threads, and keeps them for close() to wait for."""

    def __init__(self) -> None:
        self._started: set[Background] = set()

    def start(self, function: Callable[[], None], name: str) -> Background:
        """Run *function* in the background."""
        self._started -= {each for each in self._started.copy() if not each.is_running}
        worker = Background(function, name)
        self._started.add(worker)
        return worker

    def join(self) -> None:
        """Wait until all have ended.

        Callbacks do not wait, because two of them would wait for each other.  Neither do signal handlers within a call.
        """
        while running := [each for each in self._started.copy() if each.is_running]:
            if any(each.is_current for each in running) or interrupts_client():
                return
            for each in running:
                each.join()
