"""How long a connection stays at a member without a leader.  Pure.

At first it leaves at once, because the other members probably have one.  The longer none has, the longer it stays.
Otherwise the handshakes of all clients would flood the members that are left.
"""

from __future__ import annotations

import math
from typing import Final

NO_LEADER: Final = "etcdserver: no leader"
ELECTION_S: Final = 3.0
"""The first seconds of an outage, in which no connection stays."""
STAY_S_MAX: Final = 15.0
GAP_S_MAX: Final = 5.0
"""Seconds without a refusal after which the outage is over."""


class Leaderless:
    """The outage that successive connections see: a series of refusals with NO_LEADER."""

    def __init__(self) -> None:
        self._began_s = self._ends_s = -math.inf
        self._leaves_s: float | None = None

    def stays(self, now_s: float, jitter: float) -> bool:
        """Record a refusal, and return whether to keep the connection.  *jitter* is a factor on the time of a stay."""
        if now_s > self._ends_s:
            self._began_s, self._leaves_s = now_s, None
        self._ends_s = now_s + GAP_S_MAX
        if self._leaves_s is None:
            self._leaves_s = now_s + jitter * min((now_s - self._began_s - ELECTION_S) / 2, STAY_S_MAX)
        if now_s >= self._leaves_s:
            self._leaves_s = None
        return self._leaves_s is not None

    def prolong(self, connecting_s: float) -> None:
        """Record time for connecting, in which no member could refuse a call."""
        self._ends_s += connecting_s
