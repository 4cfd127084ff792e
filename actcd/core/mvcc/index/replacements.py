"""The history of all keys: for each change since the last compaction, the version that it has replaced.

It is one sequence in the order of the changes. A put of a key that the index lacks replaces nothing, and has no entry.
The entries of a key form a chain, which begins at its row. Each links to the previous one, and also jumps to an earlier
one, as in Myers' random-access stack. So a search among a million versions takes about 35 steps.

Entries never change, and have lasting positions. So copies share them, and any thread may read a copy.
"""

from __future__ import annotations

from typing import Final

from librt.vecs import vec
from mypy_extensions import i64

from actcd.core.mvcc.index.row_block import LEASE, LINK, MAIN, NO_LINK, PLACE

_MAIN: Final = 0
_JUMP_AND_PLACE: Final = 1
_REPLACED_MAIN: Final = 2
_PREVIOUS_AND_REPLACED_PLACE: Final = 3
"""A link is the distance to an earlier entry, or 0. It shares a number with a place, which has the lower 32 bits."""
_REPLACED_LEASE: Final = 4
_DEPTH: Final = 5
"""The entry's number in its chain."""
_WIDTH: Final = 6
ENTRY_BYTES: Final = 8 * _WIDTH

_LOW: Final = 0xFFFFFFFF
_CHUNK_BITS: Final = 10
CHUNK_ENTRIES: Final = 1 << _CHUNK_BITS
_EMPTY_CHUNK: Final = vec[i64]([0] * (CHUNK_ENTRIES * _WIDTH))


class Replacements:
    """The entries from the position *first* up to *end*, in *chunks* of one size."""

    __slots__ = ("chunks", "end", "first")

    def __init__(self, chunks: list[vec[i64]], first: i64, end: i64) -> None:
        self.chunks = chunks
        """The first one contains the position *first*. The list is only appended to or replaced."""
        self.first = first
        self.end = end

    def __len__(self) -> int:
        return int(self.end - self.first)

    def copy(self) -> Replacements:
        return Replacements(self.chunks, self.first, self.end)

    def add(self, main: i64, place: i64, rows: vec[i64], row: i64) -> i64:
        """Add the newest change, which replaces the row at the offset *row* of *rows*. Return its position."""
        at = self.end
        previous = jump = rows[row + LINK] if rows[row + LINK] >= self.first else i64(NO_LINK)
        depth: i64 = 1 if previous == NO_LINK else self.depth(previous) + 1
        jump_depth = depth - _jump_length(depth)
        while jump != NO_LINK and self.depth(jump) > jump_depth:
            jump = self._follow(jump, _JUMP_AND_PLACE)
        number = (at >> _CHUNK_BITS) - (self.first >> _CHUNK_BITS)
        if number == len(self.chunks):
            self.chunks.append(_EMPTY_CHUNK[:])
        chunk, start = self.chunks[number], (at & (CHUNK_ENTRIES - 1)) * _WIDTH
        chunk[start + _MAIN] = main
        chunk[start + _JUMP_AND_PLACE] = _link(at, jump) | place
        chunk[start + _REPLACED_MAIN] = rows[row + MAIN]
        chunk[start + _PREVIOUS_AND_REPLACED_PLACE] = _link(at, previous) | rows[row + PLACE]
        chunk[start + _REPLACED_LEASE] = rows[row + LEASE]
        chunk[start + _DEPTH] = depth
        self.end = at + 1
        return at

    def change(self, at: i64) -> tuple[i64, i64]:
        """Return main revision and place of the change at a position."""
        return self._number(at, _MAIN), self._number(at, _JUMP_AND_PLACE) & _LOW

    def replaced(self, at: i64) -> tuple[i64, i64]:
        """Return main revision and place of what that change has replaced; (0, 1) if the key had no record."""
        return self._number(at, _REPLACED_MAIN), self._number(at, _PREVIOUS_AND_REPLACED_PLACE) & _LOW

    def replaced_lease(self, at: i64) -> i64:
        return self._number(at, _REPLACED_LEASE)

    def depth(self, at: i64) -> i64:
        return self._number(at, _DEPTH)

    def previous(self, at: i64) -> i64:
        """Return the position of the same key's previous change, or NO_LINK."""
        return self._follow(at, _PREVIOUS_AND_REPLACED_PLACE)

    def first_after(self, at: i64, revision: i64) -> i64:
        """Return the position of the change that has replaced what a key had at *revision*.

        *at* is that of a later change of the key. The result is NO_LINK if the key had no record until then.
        """
        while at >= self.first:
            if self._number(at, _REPLACED_MAIN) <= revision:
                return at
            jump = self._follow(at, _JUMP_AND_PLACE)
            at = jump if jump != NO_LINK and self._number(jump, _MAIN) > revision else self.previous(at)
        return NO_LINK

    def position(self, main: i64, place: i64) -> i64:
        """Return the position of the first change from (main, place) on."""
        low, high = self.first, self.end
        while low < high:
            middle = (low + high) >> 1
            own_main, own_place = self.change(middle)
            if own_main < main or (own_main == main and own_place < place):
                low = middle + 1
            else:
                high = middle
        return low

    def predecessor(self, main: i64, place: i64) -> tuple[i64, i64]:
        """Like replaced(), for the change at (main, place)."""
        at = self.position(main, place)
        if at < self.end:
            own_main, own_place = self.change(at)
            if own_main == main and own_place == place:
                return self.replaced(at)
        return 0, 1

    def forget(self, revision: i64) -> None:
        """Drop the changes before *revision*."""
        first = self.position(revision, 0)
        self.chunks = self.chunks[int((first >> _CHUNK_BITS) - (self.first >> _CHUNK_BITS)) :]
        self.first = first

    def _follow(self, at: i64, field: i64) -> i64:
        distance = self._number(at, field) >> 32
        return at - distance if 0 < distance <= at - self.first else NO_LINK

    def _number(self, at: i64, field: i64) -> i64:
        chunk = self.chunks[(at >> _CHUNK_BITS) - (self.first >> _CHUNK_BITS)]
        return chunk[(at & (CHUNK_ENTRIES - 1)) * _WIDTH + field]


def _jump_length(depth: i64) -> i64:
    """Return how many entries of its chain the entry at *depth* jumps back.

    Subtract the largest of 1, 3, 7, 15, ... that fits until nothing is left. The last one is the length.
    """
    term: i64 = 1
    while term < depth:
        term = 2 * term + 1
    while term != depth:
        if term < depth:
            depth -= term
        else:
            term >>= 1
    return term


def _link(at: i64, earlier: i64) -> i64:
    return 0 if earlier == NO_LINK else (at - earlier) << 32
