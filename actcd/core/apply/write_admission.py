"""Decides whether a listener proposes a write, lets it wait, or rejects it. Times are monotonic seconds."""

from __future__ import annotations

from enum import Enum
from typing import Final

from actcd.core.apply.overload import Hold, Overload

IN_FLIGHT_BYTES_MAX: Final = 32 << 20
"""Changes of keys wait while the proposals without a result have this size. A follower would lose what its connection
to the leader cannot buffer (net/rafthttp/streams.py)."""

SLOWED_FROM_BYTES: Final = 24 << 20
"""Changes of keys pause while the store has more unwritten bytes than this. Without a pause, clients would reach the
limit of memory at full speed, and then wait for seconds."""
SLOWED_MOST_BYTES: Final = 128 << 20
PAUSE_S_MAX: Final = 0.1
"""Longest pause of a write. The pause grows from zero at SLOWED_FROM_BYTES to this value at SLOWED_MOST_BYTES."""

MARGIN_S_MAX: Final = 0.5
"""A held write is rejected when only this time is left, or half of a shorter timeout. Its client then knows that it
has no effect."""


def patience_s(timeout_s: float) -> float:
    """Return for how long a write with this timeout may be held."""
    return timeout_s - min(timeout_s / 2, MARGIN_S_MAX)


class Decision(Enum):
    PROPOSE = 0
    WAIT = 1
    REJECT = 2


class WriteAdmission:
    """The inputs of the decision, which the listener keeps up to date."""

    def __init__(self) -> None:
        self.has_leader = False
        self.in_flight_bytes = 0
        self.unwritten_bytes = 0
        """Size of the applied changes that the store has not written."""
        self.pause_ended_s = 0.0
        self.overload = Overload()

    @property
    def pause_s(self) -> float:
        excess_share = (self.unwritten_bytes - SLOWED_FROM_BYTES) / (SLOWED_MOST_BYTES - SLOWED_FROM_BYTES)
        return PAUSE_S_MAX * min(max(excess_share, 0.0), 1.0)

    def decide(self, changes_keys: bool, since_s: float, timeout_s: float, now_s: float) -> Decision:
        """Decide on a write that arrived at *since_s*. Those that change no keys are small, and need only a leader."""
        if not self.has_leader:
            return Decision.WAIT
        if not changes_keys:
            return Decision.PROPOSE
        hold = self.overload.hold_of(timeout_s, now_s - since_s)
        if hold is not Hold.NONE:
            if now_s - since_s > patience_s(timeout_s):
                return Decision.REJECT
            if hold is Hold.HOPELESS or self.overload.credit < 1.0:
                return Decision.WAIT
        is_pausing = self.unwritten_bytes > SLOWED_FROM_BYTES and since_s > self.pause_ended_s
        return Decision.WAIT if is_pausing or self.in_flight_bytes >= IN_FLIGHT_BYTES_MAX else Decision.PROPOSE
