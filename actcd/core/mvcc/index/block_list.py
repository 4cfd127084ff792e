"""The inner node of SortedKeys: a list of key blocks (core/mvcc/index/key_block.py) with their separator keys."""

from __future__ import annotations

from typing import Final

from actcd.core.mvcc.index.key_block import (
    Block,
    count_of,
    find,
    key_at,
    pack,
    separator,
    unpack,
    with_key,
    without_keys,
)
from actcd.core.mvcc.index.row_block import SLOT_BYTES

_BLOCK_OVERHEAD_BYTES: Final = 200
"""Memory for the objects of a block and its rows, and for their places in the lists."""


def total(counts: list[int], first: int, end: int) -> int:
    """Return ``sum(counts[first:end])``. Compiled, a loop is several times faster."""
    found = 0
    for at in range(first, end):
        found += counts[at]
    return found


class BlockList:
    """Holds the keys from its start up to that of the next block list."""

    __slots__ = ("_are_shared", "_starts", "blocks", "counts", "owner", "rows")

    def __init__(
        self, starts: Block, blocks: list[Block], counts: list[int], rows: list[bytearray], owner: object
    ) -> None:
        self.owner = owner
        """Identifies the only set that may change this block list."""
        self._starts = starts
        """The lowest key that belongs to each block, whether it is present or not."""
        self.blocks = blocks
        """Only the first may be empty."""
        self.counts = counts
        """The number of keys in each block."""
        self.rows = rows
        """The rows of each block (core/mvcc/index/row_block.py). The list is empty in a set without rows."""
        self._are_shared = [True] * len(rows)
        """For each block, whether another block list may have the same array of rows."""

    @property
    def start(self) -> bytes:
        return key_at(self._starts, 0)

    def copy(self, owner: object) -> BlockList:
        return BlockList(self._starts, self.blocks.copy(), self.counts.copy(), self.rows.copy(), owner)

    def size_bytes(self) -> int:
        size_bytes = len(self._starts) + len(self.blocks) * _BLOCK_OVERHEAD_BYTES
        for block in self.blocks:
            size_bytes += len(block)
        return size_bytes + total(self.counts, 0, len(self.rows)) * SLOT_BYTES

    def own_rows(self, at: int) -> bytearray:
        """Return the rows of a block in an array that no other block list has. Only such an array may be changed."""
        if self._are_shared[at]:
            self.rows[at], self._are_shared[at] = self.rows[at].copy(), False
        return self.rows[at]

    def find(self, key: bytes) -> tuple[int, int, bool]:
        """Return the index of the block for *key*, the key's place in that block, and whether it is present."""
        at, is_start = find(self._starts, key)
        if not is_start:
            at -= 1
        place, found = find(self.blocks[at], key)
        return at, place, found

    def rank(self, key: bytes) -> int:
        """Return the number of keys below *key*."""
        at, place, _ = self.find(key)
        return total(self.counts, 0, at) + place

    def remove_run(self, keys: list[bytes], first: int) -> int:
        """Remove keys[first], and the next ones in its block if no other key is between them. Return their number.

        All *keys* must be present and sorted.
        """
        at, place, found = self.find(keys[first])
        assert found, keys[first]
        count = min(len(keys) - first, self.counts[at] - place)
        if count > 1 and key_at(self.blocks[at], place + count - 1) != keys[first + count - 1]:
            count = 1
        self.blocks[at] = without_keys(self.blocks[at], place, count)
        self.counts[at] -= count
        if self.rows:
            del self.own_rows(at)[place * SLOT_BYTES : (place + count) * SLOT_BYTES]
        if at and not self.counts[at]:
            self._starts = without_keys(self._starts, at, 1)
            del self.blocks[at]
            del self.counts[at]
            del self.rows[at : at + 1], self._are_shared[at : at + 1]
        return count

    def replace(self, at: int, blocks: list[Block]) -> list[BlockList]:
        """Replace a block by one or more, whose rows it has already. Return the block lists that replace this one."""
        self.blocks[at : at + 1] = blocks
        self.counts[at : at + 1] = [count_of(block) for block in blocks]
        if self.rows:
            self._divide_rows(at, len(blocks))
        added = [separator(blocks[number - 1], blocks[number]) for number in range(1, len(blocks))]
        if len(added) == 1:
            packed = with_key(self._starts, at + 1, added[0])
        else:
            starts = unpack(self._starts)
            packed = pack(starts[: at + 1] + added + starts[at + 1 :])
        if len(packed) == 1:
            self._starts = packed[0]
            return [self]
        block_lists: list[BlockList] = []
        end = 0
        for block in packed:
            first, end = end, end + count_of(block)
            counts, rows = self.counts[first:end], self.rows[first:end]
            block_lists.append(BlockList(block, self.blocks[first:end], counts, rows, self.owner))
        return block_lists

    def _divide_rows(self, at: int, blocks_count: int) -> None:
        rows, end = self.rows[at], 0
        divided: list[bytearray] = []
        for count in self.counts[at : at + blocks_count]:
            first, end = end, end + count * SLOT_BYTES
            divided.append(rows[first:end])
        assert end == len(rows), (end, len(rows))
        self.rows[at : at + 1] = divided
        self._are_shared[at : at + 1] = [False] * blocks_count
