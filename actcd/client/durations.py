"""Durations as arguments."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.log import warn_once

if TYPE_CHECKING:
    from datetime import timedelta
    from typing import TypeAlias

    Duration: TypeAlias = float | timedelta
    """A number of seconds, or a timedelta."""


def seconds_of(duration: Duration) -> float:
    """Return *duration* in seconds.  It does not import datetime, which short programs do not need."""
    return duration.total_seconds() if hasattr(duration, "total_seconds") else duration


def wait_limit_s(timeout: Duration | None) -> float | None:
    """Return the seconds for a wait, or None for no limit.  True means "block", as in threading and queue."""
    if timeout is None or timeout is True:
        return None
    if isinstance(timeout, int) and timeout == -1:  # a computed rest of time is a float
        warn_once("timeout=-1 does not wait, unlike in threading; to wait without a limit, use timeout=None")
    return seconds_of(timeout)
