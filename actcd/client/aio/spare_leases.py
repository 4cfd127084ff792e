"""Leases without keys that a client keeps for reuse.  A grant and a revocation for each job would double its writes."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.client.lease_clock import Renewal

SPARE_S_MAX: Final = 5.0
"""Seconds after which an unused lease is revoked."""


class SpareLeases:
    """The spare leases of one client, which it goes on renewing."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._spares: dict[Renewal, tuple[float, float]] = {}
        """The time to live that was requested for each, and the time of its last use.  The oldest comes first."""

    def add(self, lease: Renewal, ttl_s: float, now_s: float) -> None:
        """Keep *lease*, which was requested with *ttl_s*."""
        with self._lock:
            self._spares[lease] = (ttl_s, now_s)

    def take(self, ttl_s: float, now_s: float) -> Renewal | None:
        """Remove and return the newest lease of *ttl_s* that has at least half of its time left."""
        with self._lock:
            for lease, (requested_s, _) in reversed(self._spares.copy().items()):
                if requested_s == ttl_s and not lease.clock.is_over(now_s + lease.ttl_s / 2):
                    del self._spares[lease]
                    return lease
        return None

    def take_unused(self, now_s: float) -> list[Renewal]:
        """Remove and return the leases that have been spare for too long."""
        with self._lock:
            unused = [lease for lease, (_, used_s) in self._spares.items() if now_s >= used_s + SPARE_S_MAX]
            for lease in unused:
                del self._spares[lease]
        return unused
