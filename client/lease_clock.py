"""When to renew a lease, and when it may have expired, by the client's clock.  Pure.

The server starts the time to live when it processes a renewal, which is after the client sent it.  So a lease cannot
expire before its time to live has passed since the last answered renewal was *sent*.
"""

from __future__ import annotations

from typing import Final

RENEWALS: Final = 3
"""Renewals per time to live, so that two may fail."""
RETRY_S_MAX: Final = 0.5
"""Seconds after a failed renewal until the next attempt, as in Go's client."""


class LeaseClock:
    """The times of one lease."""

    def __init__(self, ttl_s: float, sent_s: float) -> None:
        """*ttl_s* is from the response to a request that was sent at *sent_s*."""
        self.ends_s = sent_s + ttl_s
        """The earliest time at which the lease may expire."""
        self.due_s = sent_s + ttl_s / RENEWALS
        """The time of the next renewal."""

    def renewed(self, ttl_s: float, sent_s: float) -> None:
        """Process the response to a renewal.  If the lease was not found, it has ended."""
        if ttl_s <= 0:
            self.ends_s = min(self.ends_s, sent_s)
        else:
            self.ends_s = max(self.ends_s, sent_s + ttl_s)
            self.due_s = sent_s + ttl_s / RENEWALS

    def failed(self, now_s: float) -> None:
        """Schedule a retry, sooner if the lease is about to expire."""
        self.due_s = now_s + min(max((self.ends_s - now_s) / 8, 0.05), RETRY_S_MAX)

    def is_over(self, now_s: float) -> bool:
        """Whether the lease may have expired."""
        return now_s >= self.ends_s
