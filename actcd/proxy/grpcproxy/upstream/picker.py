"""Round robin over the healthy endpoints.  Pure."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable


LAG_S_MAX: Final = 1.0
"""Calls leave an endpoint once another one was healthy this much later.  So they stay if all fail together."""


class RoundRobinPicker[E]:
    """The endpoints of a cluster, and which of them are connected and healthy."""

    def __init__(self, endpoints: Iterable[E]) -> None:
        self.endpoints = tuple(dict.fromkeys(endpoints))
        self._ready: set[E] = set()
        self._healthy: set[E] = set()
        self._healthy_s: dict[E, float] = {}
        """When each connected endpoint was last found healthy."""
        self._next = 0

    def replace(self, endpoints: Iterable[E]) -> None:
        self.endpoints = tuple(dict.fromkeys(endpoints))
        for endpoint in self._ready.difference(self.endpoints):
            self.ready(endpoint, yes=False)

    def ready(self, endpoint: E, *, yes: bool) -> None:
        """Record whether *endpoint* is connected."""
        if yes and endpoint in self.endpoints:
            self._ready.add(endpoint)
        else:
            self._ready.discard(endpoint)
            self._healthy.discard(endpoint)
            self._healthy_s.pop(endpoint, None)

    def is_ready(self, endpoint: E) -> bool:
        return endpoint in self._ready

    def passed(self, endpoint: E, now_s: float) -> None:
        """Record that *endpoint* has passed a health check."""
        if endpoint in self._ready:
            self._healthy.add(endpoint)
            self._healthy_s[endpoint] = now_s

    def failed(self, endpoint: E) -> None:
        """Avoid *endpoint* until it passes a health check."""
        self._healthy.discard(endpoint)

    def should_leave(self, endpoint: E) -> bool:
        """Whether calls in flight at *endpoint*, which has failed, would fare better at another one."""
        since_s = self._healthy_s.get(endpoint, -math.inf)
        return any(self._healthy_s[other] >= since_s + LAG_S_MAX for other in self._healthy)

    def avoids(self, endpoint: E) -> bool:
        """Whether *endpoint* is not healthy, while another one is."""
        return self.has_healthy and endpoint not in self._healthy

    @property
    def has_healthy(self) -> bool:
        return bool(self._healthy)

    @property
    def ready_count(self) -> int:
        """Number of connected endpoints."""
        return len(self._ready)

    def by_health(self) -> tuple[E, ...]:
        """Return all endpoints, the healthy ones first."""
        return tuple(sorted(self.endpoints, key=lambda endpoint: endpoint not in self._healthy))

    def take(self, without: Collection[E] = ()) -> E | None:
        """Return the next healthy endpoint that is not in *without*, or else a connected one, or else None."""
        usable = self._healthy.difference(without) or self._ready.difference(without)
        count = len(self.endpoints)
        for step in range(count):
            endpoint = self.endpoints[(self._next + step) % count]
            if endpoint in usable:
                self._next = (self._next + step + 1) % count
                return endpoint
        return None
