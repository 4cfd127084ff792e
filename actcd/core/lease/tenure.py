"""When a member is the primary lessor, and how long it may acknowledge renewals without asking a quorum.

A renewal is acknowledged only if a quorum has recently confirmed this leader. The next leader extends all leases by
more than that time, so no lease ends early, however soon it is elected.
"""

from __future__ import annotations

from enum import Enum, auto
from math import inf
from typing import Final

from actcd.core.types import Term

CONFIRMED_SHARE: Final = 0.5
"""A confirmation of the leader is valid for this share of a new leader's extension. The rest covers uneven clocks."""


class Confirmation(Enum):
    """The state of the last confirmation of this leader by a quorum."""

    FRESH = auto()
    AGEING = auto()
    """Still valid. The next one is requested now, so that frequent renewals never wait."""
    EXPIRED = auto()


class Tenure:
    """A new primary extends all leases by at least *extend_s*."""

    def __init__(self, extend_s: float) -> None:
        self.extend_s = extend_s
        self.applied_term = Term(0)
        """The latest term whose first entry this member has applied."""
        self._former_until_s = -inf
        """Until then, an etcd that only seems to be gone may still act as the leader, and renew leases."""

    def is_primary(self, term: Term, *, is_leader: bool) -> bool:
        return is_leader and term == self.applied_term

    def note_leader_gone(self, now_s: float) -> None:
        """Record that an election begins before the former leader's time has run out."""
        self._former_until_s = now_s + 2 * self.extend_s

    def extension_s(self, now_s: float) -> float:
        """Return the time by which a member that becomes the primary now extends all leases."""
        return max(self.extend_s, self._former_until_s - now_s)

    def confirmation(self, age_s: float) -> Confirmation:
        age_s_max = CONFIRMED_SHARE * self.extend_s
        if age_s > age_s_max:
            return Confirmation.EXPIRED
        return Confirmation.AGEING if age_s > age_s_max / 2 else Confirmation.FRESH
