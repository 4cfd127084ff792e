"""The records that ranges have read recently. Reading and verifying them takes half of a range's time."""

from __future__ import annotations

from typing import Final

SIZE_BYTES_MAX: Final = 8 << 20
_OVERHEAD_BYTES: Final = 150
"""Memory for a record's name, its object and its place in the dictionary."""


class RecordCache:
    """Records never change, so all readers of a log share the cache, on any threads. It is emptied when it is full."""

    __slots__ = ("_size_bytes", "by_name")

    def __init__(self) -> None:
        self.by_name: dict[int, bytes] = {}
        """By the number of the file, shifted left by 32, plus the position of the frame."""
        self._size_bytes = 0

    def add(self, name: int, record: bytes) -> None:
        self.by_name[name] = record
        self._size_bytes += len(record) + _OVERHEAD_BYTES
        if self._size_bytes > SIZE_BYTES_MAX:
            self.by_name, self._size_bytes = {}, 0
