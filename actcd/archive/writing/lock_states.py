"""The states of LockActor (jobs/lock.py), and its decisions. Pure: the actor makes the requests, and passes results in.

    from       to         when
    Searching  Standby    the store continues a timeline. Without one, the writer begins one, and searches again
    Standby    Holding    the lock is free, and this writer has taken it
    Standby    Searching  the lock seems free, or the end of the timeline may not be that of the store any more
    Holding    Searching  the session has ended, or another writer has taken the lock

So a lock is only taken directly after a search. Times in seconds are monotonic.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto
from typing import TYPE_CHECKING, Final

from actcd.archive.timelines.writer_lock import RENEW_S, STALE_S, WriterProgress

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.archive.timelines.origin import TimelineOrigin
    from actcd.archive.timelines.writer_lock import Claim
    from actcd.archive.writing.recognition import Tip

COMPARE_S: Final = 10.0
"""Interval at which a writer compares the end of the timeline with its store."""


class Rival(Enum):
    """Whether another store is archived beside this one."""

    ABSENT = auto()
    UNDECIDED = auto()
    ACTIVE = auto()


class RivalWatch:
    """Observes the writers of other stores. A writer may briefly outlive its store, so only lasting activity counts."""

    def __init__(self, now_s: float, ends: Mapping[int, int]) -> None:
        self.first_ends = ends
        """The ends of the timelines when the watch began."""
        self._began_s = self._changed_s = now_s
        self._activity: Sequence[object] = ()

    def observe(self, activity: Sequence[object], now_s: float) -> Rival:
        """*activity* has an item for each held lock, which changes while its writer works."""
        if activity != self._activity:
            self._activity, self._changed_s = activity, now_s
        if self._changed_s - self._began_s > STALE_S:
            return Rival.ACTIVE
        return Rival.UNDECIDED if activity and now_s - self._changed_s < STALE_S else Rival.ABSENT


@dataclass
class Searching:
    """The timeline of the store is not known."""

    was_writer: bool = False
    """Whether the last timeline was held by this process, so that no other writer has to be waited for."""
    rivals: RivalWatch | None = None


@dataclass
class Standby:
    """The store continues a timeline whose lock this writer does not hold."""

    tip: Tip
    """The end of the timeline at the last comparison with the store."""
    compared_s: float
    looked_s: float
    """When the store's revision was last read."""

    def is_look_due(self, claim: Claim | None, now_s: float) -> bool:
        """Return whether to check that the archive follows the store, as the holder of *claim* has announced."""
        return now_s - self.looked_s >= min(claim.within_s if claim else 0, RENEW_S)

    def comparable(self, store_revision: int) -> int:
        """Return 0 for a store that may be another one, so that it displaces no writer that is alive."""
        return store_revision if self.tip.is_confirmed else 0


@dataclass
class Holding:
    """This writer holds the lock, and a session writes the timeline."""

    compared_s: float
    progress: WriterProgress = field(default_factory=WriterProgress)


State = Searching | Standby | Holding


def is_comparison_due(state: Standby | Holding, now_s: float) -> bool:
    """Return whether to compare the end of the timeline with the store again."""
    return now_s - state.compared_s >= COMPARE_S


@dataclass
class Memory:
    """The facts that outlast a state. Timelines are given by their numbers, and 0 is none."""

    begun: int = 0
    """The last timeline that this process has begun."""
    lost: int = 0
    """The last timeline whose lock was taken from this process."""
    broken: int = 0
    """This timeline and earlier ones must not be continued."""
    disputed: int = 0
    """The last timeline whose lock this writer has taken although it was not free."""
    users_revision: int = 0
    """The newest auth revision in the timeline, as of the last search."""
    holder: str = ""
    """The name of the other writer that was last logged."""

    def is_reserved(self, timeline: int, origin: TimelineOrigin | None, archived_revision: int, wall_ms: int) -> bool:
        """Return whether another writer has just begun *timeline*. While it is empty, many stores would match it."""
        if origin is None or origin.is_adopted or archived_revision or timeline == self.begun:
            return False
        return abs(wall_ms - origin.began_ms) < STALE_S * 1000

    def may_dispute(self, timeline: int, holder: str, own_name: str) -> bool:
        """Return whether newer users of the store would justify taking the lock from *holder*.

        A holder with this writer's name usually runs on a cloned disk, and then leaves the timeline when it is
        displaced. If it stays, it is of the same store, so this is tried only once.
        """
        return bool(self.users_revision) and self.disputed != timeline and holder == own_name


class Lag:
    """Measures for a standby how long the archive has been behind, by one revision of the store at a time."""

    def __init__(self) -> None:
        self._revision = self._read_ms = 0

    def begin(self, store_revision: int, now_ms: int) -> None:
        """Take a first sample. An earlier one stays, unless the store has gone back."""
        if not self._revision or self._revision > store_revision:
            self._revision, self._read_ms = store_revision, now_ms

    def observe(self, archived_revision: int, looked_s: float, store_revision: int, now_ms: int) -> int | None:
        """Return when the store had a revision that the archive lacked at *looked_s*. Else take the next sample."""
        if archived_revision < self._revision and self._read_ms < looked_s * 1000 - 1:
            return self._read_ms
        self._revision, self._read_ms = store_revision, now_ms
        return None
