"""Holds back the writes that would miss their deadline behind this member's backlog (docs/internals/overload.md).

An entry in the log is applied even if its client has left. Without this protection, such entries and their retries
would keep the backlog longer than the timeout. Times are seconds, and a write without a deadline has an infinite
timeout.
"""

from __future__ import annotations

from enum import Enum
from math import inf
from typing import Final

ASSUMED_TIMEOUT_S: Final = 7.0
"""A client that sends no deadline is assumed to wait at least this long. It is etcd's default timeout of requests."""

TIMEOUT_TOLERANCE: Final = 1.1
"""Timeouts within this factor count as equal, because they vary in transit."""

RELEASED_WHEN_IDLE: Final = 2.0
RELEASED_WHEN_BUSY: Final = 1.25
"""Paced writes that each result releases, without and with a backlog. Both exceed 1, so pacing cannot last."""

UNEARNED_S: Final = 0.05
"""Whenever the held writes are reviewed, each releases this time's share of its timeout without a result. None may be
in flight, and growing from a single write would take longer, the higher the clients' rate is."""


class Hold(Enum):
    NONE = 0
    PACED = 1
    """The write can succeed, but others with its timeout are waiting. All at once, they would renew the backlog."""
    HOPELESS = 2
    """The backlog is longer than the write's timeout."""


class Overload:
    def __init__(self) -> None:
        self.backlog_s = 0.0
        """How long the oldest committed entry has waited to be applied since its sync."""
        self.timeout_s = 0.0
        """Writes with up to this timeout are paced; 0 while none is held."""
        self.credit = 0.0
        """The number of paced writes that may be proposed."""

    def hold_of(self, timeout_s: float, waited_s: float) -> Hold:
        if self.backlog_s > (timeout_s if timeout_s < inf else max(waited_s, ASSUMED_TIMEOUT_S)):
            return Hold.HOPELESS
        return Hold.PACED if timeout_s <= TIMEOUT_TOLERANCE * self.timeout_s else Hold.NONE

    def follow_held(self, timeouts_s: list[float]) -> None:
        """Derive the paced timeout from those of all held writes. Only a hopeless write can raise it."""
        hopeless_s = max([each for each in timeouts_s if each < self.backlog_s], default=0.0)
        longest_s = max([each for each in timeouts_s if each < inf], default=0.0)
        self.timeout_s = max(hopeless_s, min(self.timeout_s, longest_s))
        unearned = sum([UNEARNED_S / each for each in timeouts_s if each >= self.backlog_s])
        self.credit = max(self.credit, 1.0 + unearned) if self._is_releasing else 0.0

    def earn(self, results_count: int) -> None:
        if self._is_releasing:
            self.credit += results_count * (RELEASED_WHEN_BUSY if self.backlog_s else RELEASED_WHEN_IDLE)

    @property
    def _is_releasing(self) -> bool:
        return self.backlog_s < TIMEOUT_TOLERANCE * self.timeout_s
