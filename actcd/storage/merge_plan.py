"""Decides which of LevelDB's tables are merged to free space, and divides that work into short merges.

LevelDB merges a level only when it is full, so by itself it keeps deleted rows for an unlimited time.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.storage.deleted_rows import DeletedRows
from actcd.storage.force_compaction import Merge, merges_of
from actcd.storage.leveldb_scans import BEHIND_LAST_KEY

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.storage.force_compaction import SizeOf

MERGE_BYTES = 32 << 20
"""Size of the tables in one merge, for which batches may have to wait."""
REWRITTEN_PER_DELETED: Final = 4
"""A span is merged when its tables are at most this multiple of its marks of deletion."""
GAIN_BYTES_MIN = 1 << 20
TABLES_PER_GAIN: Final = 32
"""Less than this part of all tables is not worth merging, nor is less than GAIN_BYTES_MIN."""


class MergePlan:
    """The merges that are due. One thread at a time may use it."""

    def __init__(self, size_of: SizeOf) -> None:
        self._size_of = size_of
        self._deleted = DeletedRows()
        self._written_bytes: int | None = None
        """Size of all rows since the whole store was last merged; None if that was before the start."""
        self._next: Merge | None = None
        self._later: Iterator[Merge] = iter(())

    def add(self, deleted: DeletedRows, written_bytes: int) -> None:
        """Count a write of this size, which has *deleted* some rows."""
        self._deleted.include(deleted)
        if self._written_bytes is not None:
            self._written_bytes += written_bytes

    def next(self, *, lacks_space: bool) -> Merge | None:
        """Return the first merge that is due and has not begun.

        If the disk *lacks_space*, all tables are due, because overwritten rows and the garbage from before the start
        are not counted.
        """
        if self._next is None and (due := self._take_due(lacks_space=lacks_space)):
            self._later = merges_of(self._size_of, *due, MERGE_BYTES)
            self._next = next(self._later)
        return self._next

    def begin(self, merge: Merge) -> None:
        """Remove *merge* from the plan, unless another thread has done so."""
        if merge is self._next:
            self._next = next(self._later, None)

    def _take_due(self, *, lacks_space: bool) -> tuple[bytes, bytes] | None:
        gain_bytes_min = max(GAIN_BYTES_MIN, self._size_of(b"", BEHIND_LAST_KEY) // TABLES_PER_GAIN)
        spans = self._deleted.spans
        for prefix, span in sorted(spans.items(), key=lambda item: -item[1].size_bytes):
            start, stop = span.first, span.last + b"\x00"
            if span.size_bytes >= max(gain_bytes_min, self._size_of(start, stop) // REWRITTEN_PER_DELETED):
                del spans[prefix]
                return start, stop
        if lacks_space and (self._written_bytes is None or self._written_bytes >= gain_bytes_min):
            self._deleted, self._written_bytes = DeletedRows(), 0
            return b"", BEHIND_LAST_KEY
        return None
