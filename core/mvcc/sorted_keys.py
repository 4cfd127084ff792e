"""A sorted set of keys in packed blocks (core/mvcc/key_block.py), for millions of live keys in memory.

A single search both finds and inserts a key. A range is counted by the sizes of the blocks between its ends.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.key_block import KeyBlock, pack

if TYPE_CHECKING:
    from collections.abc import Sequence

UNPACKED_MAX: Final = 256
"""Maximum number of blocks whose keys are cached as objects, for clients that list the same keys repeatedly."""


class SortedKeys:
    """A sorted set of keys."""

    __slots__ = ("_blocks", "_count", "_counts", "_starts", "_unpacked")

    def __init__(self) -> None:
        self._blocks = [KeyBlock(bytearray(), b"", 0)]
        """Only the first block may be empty."""
        self._starts = [b""]
        """The lowest key that belongs to each block, whether it is present or not."""
        self._counts = [0]
        self._count = 0
        self._unpacked: dict[KeyBlock, list[bytes]] = {}

    def __len__(self) -> int:
        return self._count

    def __contains__(self, key: bytes) -> bool:
        return self._find(key)[2]

    def add(self, key: bytes) -> bool:
        """Add *key*. Return False if it was present."""
        at, place, found = self._find(key)
        if found:
            return False
        self._resize(at, 1)
        block = self._blocks[at]
        if not block.insert(place, key):
            keys = block.unpack()
            keys.insert(place, key)
            self._replace(at, pack(keys))
        elif block.is_full:
            self._replace(at, block.halves())
        return True

    def extend(self, keys: Sequence[bytes]) -> None:
        """Add *keys*, which are sorted and greater than all present ones."""
        if keys:
            self._count += len(keys)
            self._starts.append(keys[0])
            self._replace(len(self._blocks), pack(list(keys)))

    def remove(self, key: bytes) -> None:
        """Remove *key*, which must be present."""
        at, place, found = self._find(key)
        assert found, key
        self._resize(at, -1)
        self._blocks[at].delete(place)
        if at and not self._counts[at]:
            del self._blocks[at]
            del self._starts[at]
            del self._counts[at]

    def count(self, start: bytes, stop: bytes | None) -> int:
        """Return the number of keys in [start, stop), or from *start* on if *stop* is None."""
        if stop is not None and stop <= start:
            return 0
        first, first_place, _ = self._find(start)
        last, last_place, _ = (len(self._blocks), 0, False) if stop is None else self._find(stop)
        return sum(self._counts[first:last]) - first_place + last_place

    def first(self, start: bytes, count: int) -> list[bytes]:
        """Return the first *count* keys from *start* on."""
        at, place, _ = self._find(start)
        found: list[bytes] = []
        while len(found) < count and at < len(self._blocks):
            found += self._keys_of(self._blocks[at])[place : place + count - len(found)]
            at, place = at + 1, 0
        return found

    def _find(self, key: bytes) -> tuple[int, int, bool]:
        """Return the index of the block for *key*, the key's position in that block, and whether it is present."""
        at = bisect_right(self._starts, key) - 1
        place, found = self._blocks[at].find(key)
        return at, place, found

    def _keys_of(self, block: KeyBlock) -> list[bytes]:
        if block not in self._unpacked:
            if len(self._unpacked) >= UNPACKED_MAX:
                self._unpacked.clear()
            self._unpacked[block] = block.unpack()
        return self._unpacked[block]

    def _resize(self, at: int, change: int) -> None:
        self._counts[at] += change
        self._count += change
        if self._unpacked:
            self._unpacked.pop(self._blocks[at], None)

    def _replace(self, at: int, blocks: list[KeyBlock]) -> None:
        """Replace a block by one or more. The first one keeps its start."""
        self._blocks[at : at + 1] = blocks
        self._counts[at : at + 1] = [block.count for block in blocks]
        self._starts[at + 1 : at + 1] = [block.key_at(0) for block in blocks[1:]]
