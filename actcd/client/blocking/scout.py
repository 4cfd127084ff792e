# Generated from actcd/client/aio/scout.py by `make generate`; do not edit.
"""Connects to the next member in the background, while calls go on asking one that has no leader.

Otherwise they would wait for the timeouts of dead machines, and notice late that their member has a leader again.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.client.leaderless import GAP_S_MAX, STAY_S_MAX

if TYPE_CHECKING:
    from actcd.client.blocking.route import Route
    from actcd.client.blocking.workers import Workers
    from actcd.client.drivers.blocking import Channel, Signal
    from actcd.client.settings import Settings


class Scout:
    """One search for the first of *routes* that answers."""

    def __init__(self, routes: list[Route], settings: Settings, workers: Workers, closing: Signal) -> None:
        self._found: list[Channel] = []
        self._is_taken = False
        self._worker = workers.start(lambda: self._search(routes, settings, closing), "etcd next member")

    @property
    def is_over(self) -> bool:
        return self._is_taken or not self._worker.is_running

    def take(self) -> Channel | None:
        """Return the new connection; None if it is not ready, or was already taken."""
        with suppress(IndexError):
            channel, self._is_taken = self._found.pop(), True
            return channel
        return None

    def _search(self, routes: list[Route], settings: Settings, closing: Signal) -> None:
        timeout_s = min(settings.connect_timeout_s or STAY_S_MAX, STAY_S_MAX)  # close() waits for an attempt
        while routes and not closing.count:
            route = routes.pop(0)
            with suppress(Exception):  # also from the program's hook
                route.look_up(timeout_s, closing)
                self._offer(route.connect(timeout_s), closing)
                return
            if route.untried:
                routes.insert(0, route)

    def _offer(self, channel: Channel, closing: Signal) -> None:
        self._found.append(channel)
        try:
            closing.wait(0, GAP_S_MAX)  # the next refused call takes it, or else the outage is over
        finally:
            if self.take() is not None:
                channel.close()
