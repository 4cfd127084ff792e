"""Durations as arguments."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from datetime import timedelta

    type Duration = float | timedelta
    """A number of seconds, or a timedelta."""


def seconds_of(duration: Duration) -> float:
    """Return *duration* in seconds.  It does not import datetime, which short programs do not need."""
    return duration.total_seconds() if hasattr(duration, "total_seconds") else duration


def wait_limit_s(timeout: Duration | None) -> float | None:
    """Return the seconds for a wait, or None for no limit.  True and -1 mean no limit, as in threading and queue."""
    if timeout is None or timeout is True:
        return None
    if isinstance(timeout, int) and timeout == -1:  # a computed rest of time is a float
        return None
    return seconds_of(timeout)
