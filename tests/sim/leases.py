"""Checks that no lease ends before the time that clients were promised.

After a grant or renewal, a lease lasts for its whole TTL, even if the leader changes.  Clocks that run too fast may
shorten it proportionally.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.testing.history.revisions import Failure

if TYPE_CHECKING:
    from tests.sim.schedule import Schedule


class Leases:
    """All leases that clients know."""

    def __init__(self, schedule: Schedule, fastest_rate: float) -> None:
        self._schedule = schedule
        self._fastest_rate = fastest_rate
        self._lives_until_s: dict[int, float] = {}
        self._revoked: set[int] = set()
        self._ended: set[int] = set()

    def promised(self, lease: int, ttl_s: int, asked_s: float) -> None:
        """Record a TTL that a client got for a request at *asked_s*."""
        until_s = asked_s + ttl_s / self._fastest_rate
        if lease in self._ended and lease not in self._revoked:
            if until_s > self._schedule.now_s:
                raise Failure(f"lease {lease:x} was promised until {until_s:.3f}, but has ended already")
            return
        self._lives_until_s[lease] = max(self._lives_until_s.get(lease, 0.0), until_s)

    def revoking(self, lease: int) -> None:
        """Record that a client revokes *lease*."""
        self._revoked.add(lease)

    def ended(self, lease: int) -> None:
        """Record that a member has applied the end of *lease*."""
        if lease in self._ended:
            return
        self._ended.add(lease)
        until_s = self._lives_until_s.get(lease, 0.0)
        if lease not in self._revoked and self._schedule.now_s < until_s:
            raise Failure(f"lease {lease:x} ended at {self._schedule.now_s:.3f}; it was promised until {until_s:.3f}")

    def has_ended(self, lease: int) -> bool:
        return lease in self._ended

    def told_gone(self, lease: int) -> None:
        """Record a response that reported *lease* as not found."""
        if lease not in self._revoked and lease not in self._ended:
            raise Failure(f"a client was told that lease {lease:x} does not exist, but no member has ended it")

    def overdue(self, slack_s: float) -> list[int]:
        """Return the leases that should have ended at least *slack_s* ago."""
        now_s = self._schedule.now_s
        return [
            lease
            for lease, until_s in self._lives_until_s.items()
            if lease not in self._ended and until_s + slack_s < now_s
        ]
