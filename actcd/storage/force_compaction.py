"""Make LevelDB rewrite all of its tables.

LevelDB compacts each level into the next one, and tables in the lowest level stay unchanged until something is written
above them. Rows that were still visible to a reader when they arrived there, and the rest of a deleted history, would
stay forever, because nothing is written there again. So markers are written first, at least one above each table:
deletions of keys that do not exist.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    SizeOf = Callable[[bytes, bytes], int]
    """Returns the approximate size of the tables in [start, stop)."""

MARK_EVERY_BYTES = 1 << 20
"""Half the size of a table."""

PREFIX_BYTES_MAX = 64
"""Maximum length of a marker's distinguishing prefix. Without a limit, splitting might never end if a single value is
larger than MARK_EVERY_BYTES."""


def compaction_markers(size_of: SizeOf, start: bytes, stop: bytes) -> Iterator[bytes]:
    """Return unused keys in ascending order, with at least one in every MARK_EVERY_BYTES of [start, stop)."""
    unused = os.urandom(16)
    parts = [(start, stop)]
    while parts:
        start, stop = parts.pop()
        middle = midpoint(start, stop)
        if len(middle) <= PREFIX_BYTES_MAX and size_of(start, stop) > MARK_EVERY_BYTES:
            parts += [(middle, stop), (start, middle)]
        else:
            yield start + unused


def midpoint(start: bytes, stop: bytes) -> bytes:
    """Return the string halfway between *start* and *stop*, taking them as digits of fractions."""
    size = max(len(start), len(stop)) + 1
    middle = int.from_bytes(start.ljust(size, b"\x00")) + int.from_bytes(stop.ljust(size, b"\x00")) >> 1
    return middle.to_bytes(size).rstrip(b"\x00")
