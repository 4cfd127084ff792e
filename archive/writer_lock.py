"""Only one writer at a time: the object `writer.json` names it.

The writer renews the object, with the last revision that it has received. Another one takes over, by its own clock:

- at once if the object is deleted, or names an earlier process of the same writer;
- when that revision stands still behind the store's for the time that the writer has announced;
- when the object has stayed the same for STALE_S. An idle store needs no writer, so this case can wait.

The lock is in the archive, not in the cluster: it needs no writes to the source, and is available whenever the archive
is.

It saves requests and space, but no data depends on it. Two writers at once, as after a pause of one of them, write
segments that overlap and contain the same changes.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.archive.errors import NoSuchObject, ObjectExists, ObjectsError

if TYPE_CHECKING:
    from actcd.archive.objects import Objects

LOCK: Final = "writer.json"
RENEW_S: Final = 5.0
STALE_S: Final = 15.0
PROGRESS_S: Final = 1.0
"""Shortest time between renewals. Google Cloud Storage accepts one write per second to an object."""
_CALM_S: Final = 600.0
"""A writer that has not lost the lock for this long announces the shortest time again."""


class _Claim(NamedTuple):
    """The content of the object."""

    name: str = ""
    process: str = ""
    revision: int = 0
    """0: unknown, as before the writer's session has begun."""
    within_s: float = STALE_S
    """The revision advances within this time if the store's does."""


class WriterLock:
    """The claim of one process to write. Used by one thread."""

    def __init__(self, objects: Objects, name: str, nonce: str, every_s: float = PROGRESS_S) -> None:
        """*name* stays the same when a writer is restarted; *nonce* is new for each process."""
        self._objects = objects
        self._name = name
        self._nonce = nonce
        self._count = 0
        self._progress_s = min(max(every_s, PROGRESS_S), RENEW_S)
        self._within_s = 2 * self._progress_s
        self._lost_s = float("-inf")
        self._seen: bytes | None = None
        self._seen_s = 0.0
        self._behind_s: float | None = None
        """Since then, the other writer has stood still behind the store."""
        self._revision = 0
        self._renewed_s = float("-inf")
        self._is_first = True
        self.held = False
        self.holder = ""
        """The name of the present writer."""

    def update(self, now_s: float, revision: int = 0) -> bool:
        """Renew or try to take the lock, and return whether it is held. Raises ObjectsError.

        *now_s* is monotonic. *revision* is the last one that the holder has received, and the store's for the others; 0
        if it is unknown. The holder makes requests once per interval while it advances, and otherwise every RENEW_S.
        """
        if self.held and now_s - self._renewed_s < (RENEW_S if revision == self._revision else self._progress_s):
            return True
        claim = self._observe(now_s, revision)
        is_own = claim.process == self._nonce or (self._is_first and claim.name == self._name)
        is_behind = self._behind_s is not None and now_s - self._behind_s >= claim.within_s
        if self._seen is None or is_own or is_behind or now_s - self._seen_s >= STALE_S:
            self._write(now_s, revision if self.held else 0)
        else:
            if self.held:  # with a slow bucket, writers would otherwise keep displacing each other
                self._within_s, self._lost_s = 2 * self._within_s, now_s
            self.held, self.holder = False, claim.name
        self._is_first = False
        return self.held

    def _observe(self, now_s: float, revision: int) -> _Claim:
        """Read the object, and record since when it is unchanged, and behind *revision*."""
        try:
            found = self._objects.get(LOCK)
        except NoSuchObject:
            found = None
        except ObjectsError:
            self._behind_s = None  # the writer cannot renew it either
            raise
        claim = _read(found)
        if not 0 < claim.revision < revision:
            self._behind_s = None
        elif self._behind_s is None or claim != _read(self._seen):
            self._behind_s = now_s
        if found != self._seen:
            self._seen, self._seen_s = found, now_s
        return claim

    def _write(self, now_s: float, revision: int) -> None:
        if now_s - self._lost_s >= _CALM_S:
            self._within_s = 2 * self._progress_s
        self._count += 1
        claim = _Claim(self._name, self._nonce, revision, self._within_s)
        data = json.dumps({**claim._asdict(), "count": self._count}).encode()
        try:
            (self._objects.put_new if self._seen is None else self._objects.put)(LOCK, data)
        except ObjectExists:  # another writer was faster
            self.held, self.holder = False, _read(self._objects.get(LOCK)).name
        else:
            self.held, self.holder, self._renewed_s, self._revision = True, self._name, now_s, revision

    def release(self) -> None:
        """Let the next writer begin at once. Raises ObjectsError."""
        if self.held:
            self.held = False
            with suppress(NoSuchObject):
                if _read(self._objects.get(LOCK)).process == self._nonce:  # else another one has replaced it
                    self._objects.delete([LOCK])


def _read(data: bytes | None) -> _Claim:
    """Return the claim in *data*; an empty one if it is missing or unreadable."""
    try:
        found = json.loads(data or b"")
        name, process = str(found["name"]), str(found["process"])
        return _Claim(name, process, int(found.get("revision", 0)), float(found.get("within_s", STALE_S)))
    except (KeyError, OverflowError, TypeError, ValueError):
        return _Claim()
