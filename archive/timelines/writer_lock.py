"""One writer for each timeline: the object `writer.json` names it, and says until when the timeline is complete.

Each new segment renews the lock. The object itself is written only while there are none. Another writer of the same
store takes over, by its own clock:

- at once if the lock is released, or names an earlier process of the same writer;
- when the archive stands still behind the store for the time that the writer has announced;
- when neither the object nor the archive has changed for STALE_S. An idle store needs no writer, so this case can wait.

The lock is in the archive, not in the cluster: it needs no writes to the source, and is available whenever the archive
is. It saves requests and space, but no data depends on it: segments of two writers overlap, and are chained by digests.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.archive.errors import Denied, NoSuchObject, ObjectExists, ObjectsError
from actcd.archive.format.layout import AuthMark, Position

if TYPE_CHECKING:
    from actcd.archive.buckets.objects import Objects

LOCK: Final = "writer.json"
RENEW_S: Final = 5.0
STALE_S: Final = 15.0
_WITHIN_S_MIN: Final = 2.0
_CALM_S: Final = 600.0
"""A writer that has not lost the lock for this long announces the shortest time again."""


class Progress(NamedTuple):
    """The end of a timeline, according to its writer."""

    revision: int = 0
    """The last revision in the archive."""
    complete_ms: int = 0
    """The store had no later revision at this time."""
    position: Position = Position()
    auth: AuthMark | None = None


class Claim(NamedTuple):
    """The content of the object."""

    name: str = ""
    process: str = ""
    renewals: int = 0
    within_s: float = STALE_S
    """The archive advances within this time if the store does."""
    is_released: bool = False
    progress: Progress = Progress()


def read_claim(objects: Objects, timeline: int) -> Claim | None:
    """Return the lock of a timeline; None if there is none, and an empty one if it is damaged. Raises ObjectsError.

    Timeline 0 stands for the whole archive, which writers of the first release lock.
    """
    try:
        found = json.loads(objects.get(_path(timeline)))
        if not timeline:
            return Claim(str(found["name"]), str(found["process"]), int(found["count"]))
        revision, complete_ms, position, auth = found["progress"]
        progress = Progress(int(revision), int(complete_ms), Position(*map(int, position)), auth and AuthMark.of(auth))
        name, process, is_released = str(found["name"]), str(found["process"]), bool(found["is_released"])
        return Claim(name, process, int(found["renewals"]), float(found["within_s"]), is_released, progress)
    except NoSuchObject:
        return None
    except (KeyError, OverflowError, TypeError, ValueError):
        return Claim()


def _path(timeline: int) -> str:
    return f"{timeline:04}/{LOCK}" if timeline else LOCK


class WriterLock:
    """The claim of one process to write a timeline. Times are monotonic. All methods raise ObjectsError."""

    def __init__(self, objects: Objects, timeline: int, name: str, process: str, every_s: float = 1.0) -> None:
        """*name* stays the same when a writer is restarted; *process* is new each time."""
        self.timeline = timeline
        self.claim: Claim | None = None
        """The content of the lock, as it was last read or written."""
        self.is_frozen = False
        """Whether the bucket does not permit replacing the object. Then each writer that finds it stale writes."""
        self._objects = objects
        self._name = name
        self._process = process
        self._within_s = self._within_s_min = max(2 * every_s, _WITHIN_S_MIN)
        self._lost_s: float | None = None
        self._archived = 0
        self._changed_s = 0.0
        """When the object or the archive was last seen to change."""
        self._behind_s: float | None = None
        """The time since which the archive has stood still behind the store."""

    def is_free(self, now_s: float, archived_revision: int, store_revision: int | None = None) -> bool:
        """Return whether the lock may be taken. Pass *store_revision* only if *archived_revision* is up to date."""
        try:
            claim = read_claim(self._objects, self.timeline)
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
        return is_behind or now_s - self._changed_s >= STALE_S

    def take(self, now_s: float) -> bool:
        """Take the lock after `is_free`. Return False if another writer was faster."""
        try:
            self._write(now_s, Progress())
        except ObjectExists:
            return False
        return True

    def keep(self, now_s: float, progress: Progress) -> bool:
        """Renew the lock unless a segment has done so. Return False if another writer has taken it."""
        if not self._is_own():
            # With a slow bucket, writers would otherwise keep displacing each other.
            self._within_s, self._lost_s, self._changed_s, self._behind_s = 2 * self._within_s, now_s, now_s, None
            return False
        if progress.revision > self._archived:
            self._archived, self._changed_s = progress.revision, now_s
        if self.claim is None or now_s - self._changed_s >= RENEW_S:
            self._write(now_s, progress)
        return True

    def release(self, now_s: float, progress: Progress) -> None:
        """Let the next writer begin at once. The object stays, because readers need the end of the timeline."""
        if self._is_own():
            self._write(now_s, progress, is_released=True)

    def _is_own(self) -> bool:
        before, self.claim = self.claim, read_claim(self._objects, self.timeline)
        is_unchanged = self.is_frozen and self.claim == before
        return self.claim is None or self.claim.process in {self._process, ""} or is_unchanged

    def _write(self, now_s: float, progress: Progress, *, is_released: bool = False) -> None:
        if self._lost_s is not None and now_s - self._lost_s >= _CALM_S:
            self._within_s = self._within_s_min
        before = self.claim or Claim()
        newest = progress if progress.revision >= before.progress.revision and progress.complete_ms else before.progress
        claim = Claim(self._name, self._process, before.renewals + 1, self._within_s, is_released, newest)
        data = json.dumps(claim._asdict()).encode()
        if self.claim is None:
            self._objects.put_new(_path(self.timeline), data)
            self.claim = claim
        else:
            try:
                self._objects.put(_path(self.timeline), data)
            except Denied:
                self.is_frozen = True
            else:
                self.claim, self.is_frozen = claim, False
        self._changed_s = now_s
