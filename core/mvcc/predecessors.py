"""The version that each recent change has replaced, in memory until a compaction removes that version.

A write knows it anyway, whereas finding it in the history takes five times as long as removing it. Compaction searches
only for changes that are missing here: those from before the start, and the oldest beyond the limit.

Revisions have the form in which history keys end. Belongs to the store's thread.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from actcd.core.mvcc.key_encoding import REVISION_SIZE_BYTES

PAIRS_PER_CHUNK: Final = 1024
CHUNKS_MAX: Final = 2048
"""Two million changes, in 48 MiB."""


class Predecessors:
    """A queue of pairs: the revision of a change, and that of the version which it has replaced."""

    __slots__ = ("_at", "_chunks", "_newest", "_oldest", "_pairs_per_chunk")

    def __init__(self, chunks_max: int = CHUNKS_MAX, pairs_per_chunk: int = PAIRS_PER_CHUNK) -> None:
        self._pairs_per_chunk = pairs_per_chunk
        self._oldest = b""
        self._at = 0
        """Offset of the next pair in _oldest."""
        self._chunks: deque[bytes] = deque(maxlen=chunks_max)
        self._newest: list[bytes] = []

    def add(self, change: bytes, replaced: bytes) -> None:
        """Add a *change* that follows all others."""
        self._newest.append(change + replaced)
        if len(self._newest) == self._pairs_per_chunk:
            self._pack()

    def advance_to(self, change: bytes) -> bytes | None:
        """Drop the changes before *change*, and return the version that it has replaced, or None if that is unknown."""
        while self._at < len(self._oldest) or self._next_chunk():
            middle = self._at + REVISION_SIZE_BYTES
            found = self._oldest[self._at : middle]
            if found >= change:
                return self._oldest[middle : middle + REVISION_SIZE_BYTES] if found == change else None
            self._at = middle + REVISION_SIZE_BYTES
        return None

    def _next_chunk(self) -> bool:
        if not self._chunks:
            self._pack()
        self._oldest, self._at = self._chunks.popleft(), 0
        return bool(self._oldest)

    def _pack(self) -> None:
        self._chunks.append(b"".join(self._newest))
        self._newest = []
