"""Durations as arguments.  Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from datetime import timedelta
    from typing import TypeAlias

    Duration: TypeAlias = float | timedelta
    """A number of seconds, or a timedelta."""


def seconds_of(duration: Duration) -> float:
    """Return *duration* in seconds.  It does not import datetime, which short programs do not need."""
    return duration.total_seconds() if hasattr(duration, "total_seconds") else duration
