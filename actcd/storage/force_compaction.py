"""Make LevelDB rewrite all of its tables.

LevelDB compacts each level into the next one, and tables in the lowest level stay unchanged until something is written
above them. Rows that were still visible to a reader when they arrived there, and the rest of a deleted history, would
stay forever, because nothing is written there again. So markers are written first, at least one above each table:
deletions of keys that do not exist.
"""

from __future__ import annotations

import os
from itertools import islice, takewhile
from operator import eq
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    SizeOf = Callable[[bytes, bytes], int]
    """Returns the approximate size of the tables in [start, stop)."""

MARK_EVERY_BYTES = 1 << 20
"""Half the size of a table."""

PREFIX_BYTES_MAX = 64
"""Maximum length of a marker's distinguishing prefix, beyond the one that its whole range shares. Without a limit,
splitting might never end if a single value is larger than MARK_EVERY_BYTES."""


class Merge(NamedTuple):
    """The range of one merge, which cannot be cancelled, and the markers to write before it."""

    start: bytes
    stop: bytes
    markers: list[bytes]


def merges_of(size_of: SizeOf, start: bytes, stop: bytes, size_bytes: int) -> Iterator[Merge]:
    """Yield merges that cover [start, stop) in ascending order, each with tables of about *size_bytes* at most."""
    markers, count = compaction_markers(size_of, start, stop), max(size_bytes // MARK_EVERY_BYTES, 1)
    own = list(islice(markers, count))
    while following := list(islice(markers, count)):
        yield Merge(start, following[0], own)
        start, own = following[0], following
    yield Merge(start, stop, own)


def compaction_markers(size_of: SizeOf, start: bytes, stop: bytes) -> Iterator[bytes]:
    """Return unused keys in ascending order, with at least one in every MARK_EVERY_BYTES of [start, stop)."""
    shared_count = len(list(takewhile(bool, map(eq, start, stop, strict=False))))
    unused, length_max = os.urandom(16), shared_count + PREFIX_BYTES_MAX
    parts = [(start, stop)]
    while parts:
        start, stop = parts.pop()
        middle = midpoint(start, stop)[:length_max]
        if start < middle < stop and size_of(start, stop) > MARK_EVERY_BYTES:
            parts += [(middle, stop), (start, middle)]
        else:
            yield start + unused


def midpoint(start: bytes, stop: bytes) -> bytes:
    """Return the string halfway between *start* and *stop*, taking them as digits of fractions."""
    size = max(len(start), len(stop)) + 1
    middle = int.from_bytes(start.ljust(size, b"\x00")) + int.from_bytes(stop.ljust(size, b"\x00")) >> 1
    return middle.to_bytes(size).rstrip(b"\x00")
