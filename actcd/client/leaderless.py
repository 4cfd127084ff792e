"""How long a connection stays at a member without a leader.  Pure.

Early in an outage it leaves at once, because another member probably has a leader.  Later stays grow with the outage.
Otherwise the handshakes of all clients would flood the members that are left.
"""

from __future__ import annotations

import math
from typing import Final

NO_LEADER: Final = "etcdserver: no leader"
ELECTION_S: Final = 3.0
"""The first seconds of an outage, in which no connection stays."""
STAY_S_MAX: Final = 15.0
"""The longest stay, in seconds.  It keeps a client's three connections below 0.3 handshakes per second."""
GAP_S_MAX: Final = 5.0
"""Seconds without a refusal after which the outage is over."""


class Leaderless:
    """The outage that successive connections see: a series of refusals with NO_LEADER."""

    def __init__(self) -> None:
        self._began_s = self._ends_s = self._moves_s = -math.inf

    def is_long(self, now_s: float) -> bool:
        """Record a refusal, and return whether the outage has outlasted an election."""
        if now_s > self._ends_s:
            self._began_s = self._moves_s = now_s
        self._ends_s = now_s + GAP_S_MAX
        return now_s - self._began_s >= ELECTION_S

    def should_move(self, now_s: float, jitter: float, left_s: float = math.inf) -> bool:
        """Return whether it is time for the next member, and if so, begin the next stay.

        The stay is multiplied by *jitter*, and is at most a quarter of *left_s*, the remaining time of a lease.
        """
        if now_s < self._moves_s:
            return False
        self._moves_s = now_s + jitter * min((now_s - self._began_s) / 2, STAY_S_MAX, left_s / 4)
        return True

    def prolong(self, connecting_s: float) -> None:
        """Record time for connecting, in which no member could refuse a call."""
        self._ends_s += connecting_s
