"""A tree of sorted keys, for millions of them in memory.

It has three levels: block lists (core/mvcc/index/block_list.py), their blocks, and the keys packed in these. With fewer
levels, a search would spend most of its time on cache misses. A single search both finds and inserts a key.

Blocks of keys never change, and block lists and rows that copies share are copied before their first change. So a copy
of the tree is cheap.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import TYPE_CHECKING, Final

from mypy_extensions import mypyc_attr

from actcd.core.mvcc.index.block_list import BlockList
from actcd.core.mvcc.index.key_block import EMPTY, key_at, pack, with_key

if TYPE_CHECKING:
    from actcd.core.mvcc.index.row_block import RowBlock

_FIRST_START: Final = pack([b""])[0]


@mypyc_attr(acyclic=True)
class Cursor:
    """A slot of a tree, or the end of a block. It is valid until another key is added or removed."""

    __slots__ = ("_lists", "at", "block_list", "is_found", "number", "slot")

    def __init__(self, lists: list[BlockList], number: int, at: int, slot: int, is_found: bool) -> None:
        self._lists = lists
        self.number = number
        self.block_list = lists[number]
        self.at = at
        """The index of the block in its list."""
        self.slot = slot
        self.is_found = is_found
        """Whether the key that was searched for is present."""

    @property
    def key(self) -> bytes:
        return key_at(self.block_list.blocks[self.at], self.slot)

    @property
    def begins_list(self) -> bool:
        """Whether no key of its block list is before it."""
        return not self.slot and (self.at == 0 or (self.at == 1 and not self.block_list.counts[0]))

    def reach_key(self) -> bool:
        """Move from the end of a block to the next key. Return False if there is none."""
        while self.slot >= self.block_list.counts[self.at]:
            if self.at + 1 < len(self.block_list.blocks):
                self.at += 1
            elif self.number + 1 < len(self._lists):
                self.number += 1
                self.block_list, self.at = self._lists[self.number], 0
            else:
                return False
            self.slot = 0
        return True

    def skip_block(self) -> None:
        self.slot = self.block_list.counts[self.at]

    def skip_list(self) -> None:
        self.at = len(self.block_list.blocks) - 1
        self.skip_block()

    def end_in_block(self, stop: Cursor) -> int:
        """Return the slot of this block at which the keys before *stop* end; 0 if the whole block follows *stop*."""
        if self.number == stop.number and self.at == stop.at:
            return stop.slot
        is_before = self.number < stop.number or (self.number == stop.number and self.at < stop.at)
        return self.block_list.counts[self.at] if is_before else 0

    def is_before(self, stop: Cursor) -> bool:
        """Move to the next key like reach_key(), and return whether that is before *stop*."""
        return self.reach_key() and self.slot < self.end_in_block(stop)


class KeyTree:
    """The base of the sets of keys. *rows* has an empty block if the keys have rows."""

    __slots__ = ("_starts", "block_lists", "owner", "stored_count")

    def __init__(self, rows: list[RowBlock]) -> None:
        self.owner = object()
        self.block_lists = [BlockList.counted(_FIRST_START, [EMPTY], rows, self.owner)]
        """Only the first may be empty."""
        self._starts = [b""]
        """The start of each block list."""
        self.stored_count = 0

    def locate(self, key: bytes) -> Cursor:
        """Return the slot that *key* has, or would get."""
        number = bisect_right(self._starts, key) - 1
        at, slot, is_found = self.block_lists[number].find(key)
        return Cursor(self.block_lists, number, at, slot, is_found)

    def end(self) -> Cursor:
        """Return the end of the last block."""
        last = Cursor(self.block_lists, len(self.block_lists) - 1, 0, 0, False)
        last.skip_list()
        return last

    def own(self, cursor: Cursor) -> BlockList:
        """Return the block list of *cursor* in an object that no copy shares."""
        if cursor.block_list.owner is not self.owner:
            cursor.block_list = self.block_lists[cursor.number] = cursor.block_list.copy(self.owner)
        return cursor.block_list

    def insert(self, cursor: Cursor, key: bytes) -> None:
        """Add the missing *key* at its *cursor*. If there are rows, it must have its row already."""
        block_list, at = self.own(cursor), cursor.at
        self.stored_count += 1
        blocks = with_key(block_list.blocks[at], cursor.slot, key)
        if len(blocks) == 1:
            block_list.blocks[at] = blocks[0]
            block_list.counts[at] += 1
        else:
            self.replace_lists(cursor.number, 1, block_list.replace(at, blocks))

    def remove_at(self, cursor: Cursor, count: int) -> None:
        """Remove *count* keys of one block, from *cursor* on."""
        block_list = self.own(cursor)
        block_list.remove(cursor.at, cursor.slot, count)
        self.stored_count -= count
        if cursor.number and len(block_list.blocks) == 1 and not block_list.counts[0]:
            self.replace_lists(cursor.number, 1, [])

    def replace_lists(self, first: int, count: int, block_lists: list[BlockList]) -> None:
        self.block_lists[first : first + count] = block_lists
        self._starts[first : first + count] = [block_list.start for block_list in block_lists]

    def share_with(self, other: KeyTree) -> None:
        """Give the empty tree *other* the same keys, which takes a microsecond for a million of them."""
        other.block_lists, other._starts = self.block_lists.copy(), self._starts.copy()
        other.stored_count = self.stored_count
        self.owner = object()
