"""When to renew a lease, and when it may have expired, by the client's clock.  Pure.

The server starts the time to live when it processes a renewal, which is after the client sent it.  So a lease cannot
expire before its time to live has passed since the last answered renewal was *sent*.
"""

from __future__ import annotations

from typing import Final

RENEWALS: Final = 3
"""In each time to live: two may fail."""
RETRY_S_MAX: Final = 0.5
"""Seconds after a failed renewal until the next attempt, as in Go's client."""


class LeaseClock:
    """The times of one lease."""

    def __init__(self, ttl_s: float, sent_s: float) -> None:
        """*ttl_s* was answered to a request that was sent at *sent_s*."""
        self.ends_s = sent_s + ttl_s
        """From here on the lease may have ended."""
        self.due_s = sent_s + ttl_s / RENEWALS
        """When it is to be renewed."""

    def renewed(self, ttl_s: float, sent_s: float) -> None:
        """Take an answer; one that says that there is no such lease ends it."""
        if ttl_s <= 0:
            self.ends_s = min(self.ends_s, sent_s)
        else:
            self.ends_s = max(self.ends_s, sent_s + ttl_s)
            self.due_s = sent_s + ttl_s / RENEWALS

    def failed(self, now_s: float) -> None:
        """Try again soon: the closer the end, the sooner."""
        self.due_s = now_s + min(max((self.ends_s - now_s) / 8, 0.05), RETRY_S_MAX)

    def is_over(self, now_s: float) -> bool:
        """Whether it may have ended."""
        return now_s >= self.ends_s
