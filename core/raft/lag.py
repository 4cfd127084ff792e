"""Whether a member keeps up with its cluster, by what it has synced and applied of the committed entries.

Time is counted in ticks, so a pause of the process is no lag.
"""

from __future__ import annotations

from collections import deque
from typing import Final

SYNC_TIMEOUTS_MAX: Final = 2
"""Election timeouts within which a member must sync a committed entry that it has, if the others go on committing."""

RECEIVE_TIMEOUTS_MAX: Final = 5
"""The same for an entry that it still had to receive. TCP delays one for seconds if a few packets are lost in a row."""

APPLY_TIMEOUTS_MAX: Final = 10
"""Election timeouts within which it must apply one in any case. This is long, because a large entry delays all members
alike, and clients gain nothing by moving."""


class Lag:
    """Compares a member with the recent commit indexes of its cluster."""

    def __init__(self, election_ticks: int) -> None:
        self.is_behind = False
        self._election_ticks = election_ticks
        self.commit = 0
        self._commits: deque[int] = deque(maxlen=APPLY_TIMEOUTS_MAX * election_ticks + 1)
        """The highest known commit index at each tick, newest first."""
        self._received: deque[int] = deque(maxlen=SYNC_TIMEOUTS_MAX * election_ticks + 1)
        """The last committed entry that this member has received, likewise."""

    def note_commit(self, index: int) -> None:
        """Record that the cluster has committed *index*, which may be beyond this member's log."""
        self.commit = max(self.commit, index)

    def tick(self, received: int, synced: int, applied: int) -> None:
        self._commits.appendleft(self.commit)
        self._received.appendleft(received)
        if self.is_behind:
            self.is_behind = applied < self._commit_before(1.0)
            return
        # Shared storage stops and resumes the members at slightly different moments, so only commits in the middle of
        # the period show that the other disks work.
        others_go_on = self._commit_before(0.5) > self._commit_before(SYNC_TIMEOUTS_MAX - 0.5)
        timeouts = SYNC_TIMEOUTS_MAX if synced < self._received[-1] else RECEIVE_TIMEOUTS_MAX
        lacks_sync = others_go_on and synced < self._commit_before(timeouts)
        self.is_behind = lacks_sync or applied < self._commit_before(APPLY_TIMEOUTS_MAX)

    def _commit_before(self, timeouts: float) -> int:
        ticks = int(timeouts * self._election_ticks)
        return self._commits[ticks] if ticks < len(self._commits) else 0
