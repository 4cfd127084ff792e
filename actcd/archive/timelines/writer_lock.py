"""One writer for each timeline: an object (claims.py) names it, and says until when the timeline is complete.

Each new segment renews the lock. The object is written often only while there are none. Another writer of the same
store takes over, by its own clock:

- at once if the lock is released, or names an earlier process of the same writer;
- when the archive stands still behind the store for the time that the writer has announced;
- when neither the object nor the archive has changed for STALE_S. An idle store needs no writer, so this case can wait.

The lock is in the archive, not in the cluster: it needs no writes to the source, and is available whenever the archive
is. It saves requests and space, but no data depends on it: segments of two writers overlap, and are chained by digests.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ObjectExists, ObjectsError
from actcd.archive.timelines.claims import LOCK, STALE_S, Claim, Claims, WriterProgress, read_claim

if TYPE_CHECKING:
    from actcd.archive.buckets.objects import Objects

__all__ = ["LOCK", "RENEW_S", "RENEW_S_MAX", "STALE_S", "Claim", "WriterLock", "WriterProgress", "read_claim"]

RENEW_S: Final = 5.0
RENEW_S_MAX: Final = 120.0
"""Interval of writes beside segments, and for a frozen lock, where each of them leaves an object."""
_WITHIN_S_MIN: Final = 2.0
_CALM_S: Final = 600.0
"""A writer that has not lost the lock for this long announces the shortest time again."""


class WriterLock:
    """The claim of one process to write a timeline. Times are monotonic. All methods raise ObjectsError."""

    def __init__(self, objects: Objects, timeline: int, name: str, process: str, every_s: float = 1.0) -> None:
        """*name* stays the same when a writer is restarted; *process* is new each time."""
        self.timeline = timeline
        self.claim: Claim | None = None
        """The content of the lock, as it was last read or written."""
        self._claims = Claims(objects, timeline)
        self._name = name
        self._process = process
        self._within_s = self._within_s_min = max(2 * every_s, _WITHIN_S_MIN)
        self._lost_s: float | None = None
        self._archived = 0
        self._written_s = 0.0
        self._changed_s = 0.0
        """When the object or the archive was last seen to change."""
        self._behind_s: float | None = None
        """The time since which the archive has stood still behind the store."""

    @property
    def is_frozen(self) -> bool:
        """Whether the bucket does not permit replacing the object. A single denial may have had another cause."""
        return (self._claims.added or Claim()).renewals > (self._claims.stored or Claim()).renewals + 1

    def is_free(self, now_s: float, archived_revision: int, store_revision: int | None = None) -> bool:
        """Return whether the lock may be taken. Pass *store_revision* only if *archived_revision* is up to date."""
        try:
            claim = self._claims.read()
        except ObjectsError:
            self._behind_s = None  # the writer cannot upload either
            raise
        if (claim, archived_revision) != (self.claim, self._archived):
            self.claim, self._archived, self._changed_s, self._behind_s = claim, archived_revision, now_s, None
        if claim is None or claim.is_released or claim.process == self._process:
            return True
        if claim.name == self._name and self._lost_s is None:
            return True
        if store_revision is None:
            return False
        if store_revision <= archived_revision:
            self._behind_s = None
        elif self._behind_s is None:
            self._behind_s = now_s
        is_behind = self._behind_s is not None and now_s - self._behind_s >= claim.within_s
        return is_behind or self._is_stale(now_s)

    def has_other_writer(self, now_s: float) -> bool:
        """Return whether another writer holds the lock and was recently active, as far as `is_free` has seen."""
        claim = self.claim
        return not (claim is None or claim.is_released or claim.process == self._process or self._is_stale(now_s))

    def take(self, now_s: float) -> bool:
        """Take the lock after `is_free`. Return False if another writer was faster."""
        try:
            self._write(now_s, WriterProgress())
        except ObjectExists:
            return False
        return True

    def keep(self, now_s: float, progress: WriterProgress) -> bool:
        """Renew the lock unless a segment has done so. Return False if another writer has taken it."""
        if not self._is_own():
            # With a slow bucket, writers would otherwise keep displacing each other.
            self._within_s, self._lost_s, self._changed_s, self._behind_s = 2 * self._within_s, now_s, now_s, None
            return False
        if progress.revision > self._archived:
            self._archived, self._changed_s = progress.revision, now_s
        if self._is_due(now_s):
            with suppress(ObjectExists):  # the next call finds the other writer's claim
                self._write(now_s, progress)
        return True

    def release(self, now_s: float, progress: WriterProgress) -> None:
        """Let the next writer begin at once. The object stays, because readers need the end of the timeline."""
        if self._is_own():
            with suppress(ObjectExists):
                self._write(now_s, progress, is_released=True)

    def _is_stale(self, now_s: float) -> bool:
        return now_s - self._changed_s >= STALE_S + (RENEW_S_MAX if self.is_frozen else 0)

    def _is_own(self) -> bool:
        self.claim = self._claims.read()
        return self.claim is None or self.claim.process in {self._process, ""}

    def _is_due(self, now_s: float) -> bool:
        stored = self._claims.stored
        if stored is None or now_s - self._written_s >= RENEW_S_MAX:
            return True
        # Segments do not postpone the first attempt to replace the object: it shows where a successor's claim would be.
        since_s = self._written_s if stored.renewals == 1 else self._changed_s
        return not self.is_frozen and now_s - since_s >= RENEW_S

    def _write(self, now_s: float, progress: WriterProgress, *, is_released: bool = False) -> None:
        if self._lost_s is not None and now_s - self._lost_s >= _CALM_S:
            self._within_s = self._within_s_min
        before = self.claim or Claim()
        newest = progress if progress.revision >= before.progress.revision and progress.complete_ms else before.progress
        claim = Claim(self._name, self._process, before.renewals + 1, self._within_s, is_released, newest)
        self._claims.write(claim)
        self.claim, self._changed_s, self._written_s = claim, now_s, now_s
