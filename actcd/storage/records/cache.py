"""The records that ranges have read recently. Reading and verifying them takes half of a range's time."""

from __future__ import annotations

from typing import Final

SIZE_BYTES_MAX: Final = 8 << 20
_OVERHEAD_BYTES: Final = 150
"""Memory for a record's row, its object and its place in the dictionary."""


class RecordCache:
    """Records never change, so all readers of a log share the cache, on any threads. It is emptied when it is full."""

    __slots__ = ("_size_bytes", "by_row")

    def __init__(self) -> None:
        self.by_row: dict[bytes, bytes] = {}
        self._size_bytes = 0

    def add(self, row: bytes, record: bytes) -> None:
        self.by_row[row] = record
        self._size_bytes += len(record) + _OVERHEAD_BYTES
        if self._size_bytes > SIZE_BYTES_MAX:
            self.by_row, self._size_bytes = {}, 0
