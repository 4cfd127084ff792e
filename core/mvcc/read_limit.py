"""A limit on the work of one read.

The number of live keys in a range tells neither the size of their values nor the length of their history. So a read
begins on the loop with a limit, and is repeated on a worker if it reaches that.
"""

from __future__ import annotations


class ReadTooLong(Exception):
    """A read has reached its limit. It has changed nothing."""


class ReadLimit:
    """The rows and the bytes of records that may still be read."""

    __slots__ = ("_rows_count", "_size_bytes")

    def __init__(self, rows_count: int, size_bytes: int) -> None:
        self._rows_count = rows_count
        self._size_bytes = size_bytes

    def spend(self, rows_count: int, size_bytes: int) -> None:
        """Raise ReadTooLong if less is left."""
        self._rows_count -= rows_count
        self._size_bytes -= size_bytes
        if self._rows_count < 0 or self._size_bytes < 0:
            raise ReadTooLong
