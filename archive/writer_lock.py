"""Only one writer at a time: the object `writer.json` names it.

The writer renews the object. Another one takes over when the object has stayed the same for STALE_S by its own clock,
or at once if it replaces a process of the same name. The lock is in the archive, not in the cluster: it needs no writes
to the source, and is available whenever the archive is.

It saves requests and space, but no data depends on it. Two writers at once, as after a pause of one of them, write
segments that overlap and contain the same changes.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import NoSuchObject, ObjectExists

if TYPE_CHECKING:
    from actcd.archive.objects import Objects

LOCK: Final = "writer.json"
RENEW_S: Final = 5.0
STALE_S: Final = 15.0


class WriterLock:
    """The claim of one process to write. Used by one thread."""

    def __init__(self, objects: Objects, name: str, nonce: str) -> None:
        """*name* stays the same when a writer is restarted; *nonce* is new for each process."""
        self._objects = objects
        self._name = name
        self._nonce = nonce
        self._count = 0
        self._seen: bytes | None = None
        self._seen_s = 0.0
        self._renewed_s = float("-inf")
        self._is_first = True
        self.held = False
        self.holder = ""
        """The name of the present writer."""

    def update(self, now_s: float) -> bool:
        """Renew or try to take the lock, and return whether it is held. Raises ObjectsError.

        *now_s* is monotonic. The holder makes requests only every RENEW_S.
        """
        if self.held and now_s - self._renewed_s < RENEW_S:
            return True
        try:
            found = self._objects.get(LOCK)
        except NoSuchObject:
            found = None
        name, nonce = _read(found or b"")
        if found != self._seen:
            self._seen, self._seen_s = found, now_s
        replaces = self._is_first and name == self._name
        if found is None or nonce == self._nonce or replaces or now_s - self._seen_s >= STALE_S:
            self._count += 1
            data = json.dumps({"name": self._name, "process": self._nonce, "count": self._count}).encode()
            try:
                (self._objects.put_new if found is None else self._objects.put)(LOCK, data)
            except ObjectExists:  # another writer was faster
                self.held, self.holder = False, _read(self._objects.get(LOCK))[0]
            else:
                self.held, self.holder, self._renewed_s = True, self._name, now_s
        else:
            self.held, self.holder = False, name
        self._is_first = False
        return self.held

    def release(self) -> None:
        """Let the next writer begin at once. Raises ObjectsError."""
        if self.held:
            self.held = False
            with suppress(NoSuchObject):
                if _read(self._objects.get(LOCK))[1] == self._nonce:  # else another process has replaced this one
                    self._objects.delete([LOCK])


def _read(data: bytes) -> tuple[str, str]:
    """Return name and nonce of the writer; both empty if the object is unreadable."""
    try:
        found = json.loads(data)
        return str(found["name"]), str(found["process"])
    except (KeyError, TypeError, ValueError):
        return "", ""
