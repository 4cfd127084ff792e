"""The time by which leases expire. It leaves out pauses of the member, during which no client could renew."""

from __future__ import annotations

from math import inf


class AwakeTime:
    """Must be read at every tick. A longer gap than *gap_s_max* between two readings counts as only that long."""

    def __init__(self, gap_s_max: float) -> None:
        self._gap_s_max = gap_s_max
        self._read_s = inf
        self._paused_s = 0.0

    def at(self, now_s: float) -> float:
        """Return the monotonic time *now_s* without all pauses so far."""
        self._paused_s += max(0.0, now_s - self._read_s - self._gap_s_max)
        self._read_s = now_s
        return now_s - self._paused_s
