"""Counts the rows that were deleted from LevelDB, by their prefix.

A deleted row takes twice its space, as a row and as a mark of deletion, until a merge of LevelDB's tables drops both.
"""

from __future__ import annotations

from typing import Final

ROW_OVERHEAD_BYTES: Final = 12
"""Size of a row in a table, beside its key and value."""


class Span:
    """The first and the last of some deleted keys, and the size of all their marks."""

    __slots__ = ("first", "last", "size_bytes")

    def __init__(self, key: bytes) -> None:
        self.first = self.last = key
        self.size_bytes = 0


class DeletedRows:
    __slots__ = ("size_bytes", "spans")

    def __init__(self) -> None:
        self.spans: dict[int, Span] = {}
        """By the prefix of their keys."""
        self.size_bytes = 0
        """Size of all marks that were ever added."""

    def add(self, key: bytes) -> None:
        self._count(key, len(key) + ROW_OVERHEAD_BYTES)

    def include(self, other: DeletedRows) -> None:
        for span in other.spans.values():
            self._count(span.first, span.size_bytes)
            self._count(span.last, 0)

    def _count(self, key: bytes, size_bytes: int) -> None:
        span = self.spans.get(key[0])
        if span is None:
            span = self.spans[key[0]] = Span(key)
        elif key > span.last:
            span.last = key
        elif key < span.first:
            span.first = key
        span.size_bytes += size_bytes
        self.size_bytes += size_bytes
