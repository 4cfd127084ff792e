"""Decides whether a member keeps up with its cluster, from the committed entries that it has synced and applied.

A member is behind only if another one does better, so that its clients gain by moving. Heartbeats carry the evidence:
the highest applied index of the voters. Time is counted in ticks, so a pause of the process is no lag.
"""

from __future__ import annotations

from collections import deque
from enum import IntEnum
from typing import Final

SYNC_TIMEOUTS_MAX: Final = 2
"""Election timeouts within which a member must sync a committed entry that it has, if the others go on committing."""

RECEIVE_TIMEOUTS_MAX: Final = 5
"""The longer limit for an entry that had not arrived yet. TCP stalls for seconds after a few lost packets in a row."""

APPLY_TIMEOUTS_MAX: Final = 10
"""Election timeouts within which a member must apply an entry that another voter has applied. This is long, because the
times for applying a large entry differ by seconds between members."""

BACKLOG_TICKS_MAX: Final = 36_000
"""The longest backlog that is measured: an hour by default."""


class LagLevel(IntEnum):
    """How well a member keeps up, from best to worst."""

    CURRENT = 0
    DELAYED_WITH_ALL = 1
    """Delayed, and all other voters are known to be delayed as much."""
    DELAYED = 2
    """The member has not applied an entry within an election timeout of its commit."""
    BEHIND = 3
    """Delayed for longer than the limits above, while another member does better."""
    FAR_BEHIND = 4
    """Behind by more than the timeout of a request."""


class Lag:
    """Compares a member with the recent progress of its cluster."""

    def __init__(self, election_ticks: int, request_ticks: int) -> None:
        self.level = LagLevel.CURRENT
        self.commit = 0
        self.best_applied = 0
        """The highest applied index of the voters that respond; 0 if one does not report it, as etcd does not."""
        self.backlog_ticks = 0
        """The age of the oldest committed entry that this member has synced and not applied."""
        self._election_ticks = election_ticks
        self._request_timeouts = request_ticks / election_ticks
        length = max(APPLY_TIMEOUTS_MAX * election_ticks, request_ticks) + 1
        self._commits: deque[int] = deque(maxlen=length)
        """The highest known commit index at each tick, newest first."""
        self._bests: deque[int] = deque(maxlen=length)
        """The value of `best_applied` at each tick, newest first."""
        self._received: deque[int] = deque(maxlen=SYNC_TIMEOUTS_MAX * election_ticks + 1)
        """The last committed index that this member had received at each tick, newest first."""
        self._unapplied: deque[int] = deque(maxlen=BACKLOG_TICKS_MAX + 1)
        """The last committed index that it had synced at each tick, newest first, until that index is applied."""

    @property
    def is_behind(self) -> bool:
        return self.level >= LagLevel.BEHIND

    def note_commit(self, index: int) -> None:
        """Record that the cluster has committed *index*, which may be beyond this member's log."""
        self.commit = max(self.commit, index)

    def tick(self, received: int, synced: int, applied: int) -> None:
        self._commits.appendleft(self.commit)
        self._bests.appendleft(self.best_applied)
        self._received.appendleft(received)
        self._unapplied.appendleft(synced)
        while self._unapplied and self._unapplied[-1] <= applied:
            self._unapplied.pop()
        self.backlog_ticks = max(len(self._unapplied) - 1, 0)
        self.level = self._judge(synced, applied)

    def note_applied(self, applied: int) -> None:
        """Reset the level between ticks, because a starting member serves its waiting calls once it has caught up."""
        if self._is_current(applied):
            self.level = LagLevel.CURRENT

    def _is_current(self, applied: int) -> bool:
        return applied >= self._before(self._commits, 1.0)

    def _judge(self, synced: int, applied: int) -> LagLevel:
        if self._is_current(applied):
            return LagLevel.CURRENT
        if 0 < self.best_applied <= applied or 0 < self._before(self._bests, 0.5) <= applied:
            return LagLevel.DELAYED_WITH_ALL
        if not (self.is_behind or self._lacks_sync(synced) or applied < self._before(self._bests, APPLY_TIMEOUTS_MAX)):
            return LagLevel.DELAYED
        others = self._bests if self.best_applied else self._commits
        return LagLevel.FAR_BEHIND if applied < self._before(others, self._request_timeouts) else LagLevel.BEHIND

    def _lacks_sync(self, synced: int) -> bool:
        # Shared storage stops and resumes the members at slightly different moments, so only commits in the middle of
        # the period show that the other disks work.
        others_go_on = self._before(self._commits, 0.5) > self._before(self._commits, SYNC_TIMEOUTS_MAX - 0.5)
        timeouts = SYNC_TIMEOUTS_MAX if synced < self._received[-1] else RECEIVE_TIMEOUTS_MAX
        return others_go_on and synced < self._before(self._commits, timeouts)

    def _before(self, history: deque[int], timeouts: float) -> int:
        ticks = round(timeouts * self._election_ticks)
        return history[ticks] if ticks < len(history) else 0
