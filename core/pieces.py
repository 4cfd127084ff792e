"""Work on long lists in pieces, between which other threads can take the GIL.

Compiled code and functions such as sorted() keep the GIL until they return, so a large read on a worker would stop the
loop. The interpreter hands it over on request. This module must therefore not be compiled.
"""

from __future__ import annotations

from heapq import merge
from typing import TYPE_CHECKING, Any, Final, TypeVar

if TYPE_CHECKING:
    from collections.abc import Iterator

T = TypeVar("T")

SORTED_AT_A_TIME: Final = 8192
"""Sorting this many items takes about 2 ms."""

BYTES_AT_A_TIME: Final = 4 << 20


def in_pieces(items: list[T], count: int) -> Iterator[list[T]]:
    """Yield *items* in lists of at most *count*."""
    for first in range(0, len(items), count):
        yield items[first : first + count]


def in_small_pieces(items: list[bytes], count: int) -> Iterator[list[bytes]]:
    """Like in_pieces(), but yield the items of a list beyond BYTES_AT_A_TIME one by one."""
    for some in in_pieces(items, count):
        if sum(map(len, some)) <= BYTES_AT_A_TIME:
            yield some
        else:
            yield from in_pieces(some, 1)


def sorted_positions(values: list[Any], *, reverse: bool) -> Iterator[int]:
    """Return the positions of *values* in the order of a stable sort."""
    positions, value_at = range(len(values)), values.__getitem__
    runs = [
        sorted(positions[first : first + SORTED_AT_A_TIME], key=value_at, reverse=reverse)
        for first in positions[::SORTED_AT_A_TIME]
    ]
    return iter(runs[0] if len(runs) == 1 else merge(*runs, key=value_at, reverse=reverse))
