"""Whether a leader should hand over, because it is stalled or slow and the other members are not.

A handover needs evidence that the others do better. If all members are stalled or slow, an election makes it worse.
"""

from __future__ import annotations

from typing import Final

STALL_MARGIN_TIMEOUTS: Final = 0.6
"""Election timeouts by which a stall must outlast the others' commit, because shared storage resumes unevenly."""

MINORITY_TIMEOUTS: Final = 5
"""Election timeouts after which a stalled leader hands over even if only one other voter has synced the entry. That
voter may reach a majority that the leader does not."""

SLOW_FACTOR: Final = 4
"""A slow leader takes this many times as long as the others."""

SLOW_TIMEOUTS: Final = 10
"""A leader hands over when it has been slow for this many more election timeouts than it has been fast."""

COOLDOWN_TIMEOUTS: Final = 300
"""For this many election timeouts after a transfer, slowness causes no other. So leadership cannot flap."""


class Fitness:
    """Counts the stalled and the slow ticks of one leader in one term."""

    def __init__(self, election_ticks: int, *, transferred: bool) -> None:
        self._election_ticks = election_ticks
        self._cooldown_ticks = COOLDOWN_TIMEOUTS * election_ticks if transferred else 0
        self._slow_ticks = 0
        self._commit = 0
        """The commit index at the previous tick."""
        self._trial_index = 0
        """An entry that was appended during the current stall; 0 without a stall."""
        self._acknowledged_ticks = self._committed_ticks = 0
        """Ticks since another voter acknowledged that entry, and since a majority did."""

    def note_stall(self, trial_index: int) -> None:
        """Record that the disk has stalled, and that the entry at *trial_index* was appended after that."""
        self._trial_index = trial_index
        self._acknowledged_ticks = self._committed_ticks = 0

    def note_late(self, ticks: int) -> None:
        """Record that the last tick took as long as *ticks*, while a quorum responded promptly."""
        self._slow_ticks += min(ticks, self._election_ticks) + 1  # that tick was counted as fast

    def tick(self, last: int, acknowledged: int, commit: int, synced: int, *, is_stalled: bool) -> None:
        """Update the counts from four ends of the log.

        *last* is the end in memory. *acknowledged* is durable on the best other voter, *commit* on a majority, and
        *synced* on the leader.
        """
        if not is_stalled:
            self.note_stall(0)
        if self._trial_index:
            if acknowledged >= self._trial_index:
                self._acknowledged_ticks += 1
            if commit >= self._trial_index:
                self._committed_ticks += 1
        # The numbers of waiting entries are in the ratio of the waiting times.
        is_slow = synced < self._commit and last - synced > SLOW_FACTOR * (last - commit)
        slow_ticks = self._slow_ticks + (1 if is_slow else -1)
        self._slow_ticks = max(0, min(slow_ticks, SLOW_TIMEOUTS * self._election_ticks))
        self._cooldown_ticks = max(0, self._cooldown_ticks - 1)
        self._commit = commit

    @property
    def is_stalled_alone(self) -> bool:
        """Whether others have received and synced an entry during one sync of the leader."""
        return (
            self._committed_ticks >= STALL_MARGIN_TIMEOUTS * self._election_ticks
            or self._acknowledged_ticks >= MINORITY_TIMEOUTS * self._election_ticks
        )

    def take_slow(self) -> bool:
        """Return whether to hand over for slowness now. An attempt that fails is not repeated for COOLDOWN_TIMEOUTS."""
        if self._cooldown_ticks or self._slow_ticks < SLOW_TIMEOUTS * self._election_ticks:
            return False
        self._cooldown_ticks = COOLDOWN_TIMEOUTS * self._election_ticks
        return True
