"""The interface through which actors read the time."""

from __future__ import annotations

from typing import Protocol


def request_timeout_s(election_timeout_s: float) -> float:
    """Return the time after which a request times out (etcd's rule)."""
    return 5.0 + 2.0 * election_timeout_s


class Clock(Protocol):
    """A source of time."""

    def monotonic_s(self) -> float:
        """Return seconds since an arbitrary point. Never decreases. For durations."""

    def wall_s(self) -> float:
        """Return seconds since 1970. For display and ids."""
