"""The stages of a time without a leader, which decide how long a member keeps the clients that require one."""

from __future__ import annotations

from enum import IntEnum
from typing import Final

ELECTIONS_WITHOUT_LEADER: Final = 2.5
"""Number of election timeouts without a leader, after which watches that require one are closed (etcd: 2 to 3)."""


class Absence(IntEnum):
    ELECTING = 0
    """The next leader is expected, so calls wait for it."""
    OVERDUE = 1
    """Calls fail. Streams of renewals are closed, so that their clients reach another member before leases end."""
    LASTING = 2
    """Watches are closed, too."""


def absence_after(leaderless_s: float, election_timeout_s: float) -> Absence:
    timeouts = leaderless_s / election_timeout_s
    if timeouts >= ELECTIONS_WITHOUT_LEADER:
        return Absence.LASTING
    return Absence.OVERDUE if timeouts >= 1 else Absence.ELECTING
