# Generated from actcd/client/aio/renewals.py by `make generate`; do not edit.
"""The leases that a client renews.  It may have thousands, so they are scanned only when one may be due, or may end."""

from __future__ import annotations

import math
import threading
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.client.lease_clock import Renewal


class Renewals:
    """A set of leases, with times before which none is due and none ends.  Renewals and removals keep them valid."""

    def __init__(self) -> None:
        self.all: set[Renewal] = set()
        self._lock = threading.RLock()
        self._due_s = self._ends_s = math.inf

    def add(self, lease: Renewal) -> None:
        with self._lock:
            self.all.add(lease)
            self._due_s = min(self._due_s, lease.clock.due_s)
            self._ends_s = min(self._ends_s, lease.clock.ends_s)

    def alive(self, now_s: float) -> Iterator[Renewal]:
        return (lease for lease in self.all.copy() if not lease.clock.is_over(now_s))

    def make_due(self, now_s: float) -> None:
        """Make all leases due."""
        with self._lock:
            for lease in self.all.copy():
                lease.clock.due_s = now_s
            self._due_s = now_s

    def next_due_s(self, now_s: float) -> float:
        """Return a time before which no lease is due.  It is later than *now_s* unless one is due."""
        with self._lock:
            if self._due_s <= now_s:
                self._due_s = min((lease.clock.due_s for lease in self.alive(now_s)), default=math.inf)
            return self._due_s

    def expired(self, now_s: float) -> list[Renewal]:
        """Return the leases whose time has run out since the last call."""
        with self._lock:
            if now_s < self._ends_s:
                return []
            leases = self.all.copy()
            expired = [lease for lease in leases if lease.clock.is_over(now_s)]
            self._ends_s = min((lease.clock.ends_s for lease in leases.difference(expired)), default=math.inf)
            return expired

    @property
    def next_end_s(self) -> float:
        """A time before which no further lease runs out."""
        return self._ends_s
