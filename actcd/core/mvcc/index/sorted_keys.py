"""A sorted set of keys, optionally with a live row for each, for millions of live keys in memory.

It is a tree of three levels: block lists (core/mvcc/index/block_list.py), their blocks, and the keys packed
in these. With fewer levels, a search would spend most of its time on cache misses. A single search both finds and
inserts a key. A range is counted by the sizes of the block lists and blocks between its ends.

Blocks never change, and block lists and rows that copies share are copied before their first change. So a copy of the
set is cheap.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.index.block_list import BlockList, total
from actcd.core.mvcc.index.key_block import EMPTY, key_at, keys_between, pack, unpack, with_key
from actcd.core.mvcc.index.row_block import append_rows, insert_row, row_at, rows_between, set_row
from actcd.core.mvcc.key_encoding import FROM_KEY

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from actcd.core.mvcc.index.key_records import KeyRecords

_FIRST_START: Final = pack([b""])[0]

Position = tuple[int, int, int, bool]
"""The block list, block and place where a key belongs, and whether it is present. Valid until the set changes."""


class SortedKeys:
    """A sorted set of keys. With *has_rows*, each has a row. An empty row stands for one that is not known here."""

    __slots__ = ("_block_lists", "_count", "_counts", "_owner", "_starts")

    def __init__(self, *, has_rows: bool = False) -> None:
        self._owner = object()
        self._block_lists = [BlockList(_FIRST_START, [EMPTY], [0], [bytearray()] if has_rows else [], self._owner)]
        """Only the first may be empty."""
        self._starts = [b""]
        """The start of each block list."""
        self._counts = [0]
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def __contains__(self, key: bytes) -> bool:
        return self._block_lists[self._block_list_for(key)].find(key)[2]

    def locate(self, key: bytes) -> Position:
        number = self._block_list_for(key)
        at, place, found = self._block_lists[number].find(key)
        return number, at, place, found

    def row(self, key: bytes) -> bytes | None:
        """Return the row of *key*, or None if the key is missing."""
        return self.row_at(self.locate(key))

    def row_at(self, position: Position) -> bytes | None:
        number, at, place, found = position
        return row_at(self._block_lists[number].rows[at], place) if found else None

    def add(self, key: bytes) -> bool:
        """Add *key* with an empty row. Return False if it was present."""
        position = self.locate(key)
        if position[3]:
            return False
        self.put(position, key, b"")
        return True

    def put(self, position: Position, key: bytes, row: bytes) -> None:
        """Set the *row* of the *key* at *position*, and add the key if it is missing."""
        number, at, place, found = position
        block_list = self._own(number)
        if found:
            set_row(block_list.own_rows(at), place, row)
            return
        if block_list.rows:
            insert_row(block_list.own_rows(at), place, row)
        self._count += 1
        blocks = with_key(block_list.blocks[at], place, key)
        if len(blocks) == 1:
            block_list.blocks[at] = blocks[0]
            block_list.counts[at] += 1
            self._counts[number] += 1
        else:
            self._replace(number, block_list.replace(at, blocks))

    def extend(self, keys: Sequence[bytes], rows: Sequence[bytes] = ()) -> None:
        """Add *keys*, which are sorted and greater than all present ones. A set with rows needs their *rows*."""
        if keys:
            self._count += len(keys)
            block_list = self._own(len(self._block_lists) - 1)
            if block_list.rows:
                append_rows(block_list.own_rows(-1), rows)
            blocks = pack([*unpack(block_list.blocks[-1]), *keys])
            self._replace(len(self._block_lists) - 1, block_list.replace(len(block_list.blocks) - 1, blocks))

    def remove(self, key: bytes) -> None:
        """Remove *key*, which must be present."""
        self.remove_all([key])

    def remove_all(self, keys: list[bytes]) -> None:
        """Remove sorted *keys*, which must be present. Neighbours take one search for each block."""
        first = 0
        while first < len(keys):
            number = self._block_list_for(keys[first])
            count = self._own(number).remove_run(keys, first)
            first += count
            self._count -= count
            self._counts[number] -= count
            if number and not self._counts[number]:
                self._replace(number, [])

    def count(self, start: bytes, stop: bytes | None) -> int:
        """Return the number of keys in [start, stop), or from *start* on if *stop* is None."""
        if stop is not None and stop <= start:
            return 0
        first = self._block_list_for(start)
        before = self._block_lists[first].rank(start)
        if stop is None:
            return total(self._counts, first, len(self._counts)) - before
        last = self._block_list_for(stop)
        return total(self._counts, first, last) - before + self._block_lists[last].rank(stop)

    def count_range(self, key: bytes, range_end: bytes) -> int:
        """Like count(), with the special meanings of a request's range_end."""
        if not range_end:
            return int(key in self)
        return self.count(key, None if range_end == FROM_KEY else range_end)

    def first(self, start: bytes, count: int) -> list[bytes]:
        """Return the first *count* keys from *start* on."""
        found: list[bytes] = []
        for block_list, at, first, end in self._spans(start, count):
            found += keys_between(block_list.blocks[at], first, end)
        return found

    def key_after(self, start: bytes, count: int) -> bytes:
        """Return the key that follows the first *count* keys from *start* on. It must exist."""
        block_list, at, _, end = self._spans(start, count + 1)[-1]
        return key_at(block_list.blocks[at], end - 1)

    def first_rows(self, start: bytes, count: int, cache: KeyRecords | None = None) -> tuple[list[bytes], bytes]:
        """Return the rows of the first *count* keys from *start* on, and the start for the next call.

        Only blocks of which more than half is requested use the *cache*, so that a short page unpacks no whole block.
        """
        found: list[bytes] = []
        for block_list, at, first, end in self._spans(start, count):
            slots = block_list.rows[at]
            if cache is not None and 2 * (end - first) > block_list.counts[at]:
                found += cache.rows_of(slots)[first:end]
            else:
                found += rows_between(slots, first, end)
            start = key_at(block_list.blocks[at], end - 1) + b"\x00"
        return found, start

    def _spans(self, start: bytes, count: int) -> list[tuple[BlockList, int, int, int]]:
        """Return the blocks with the first *count* keys from *start* on, each with the places that bound them."""
        number, at, place, _ = self.locate(start)
        spans: list[tuple[BlockList, int, int, int]] = []
        while count > 0 and number < len(self._block_lists):
            block_list = self._block_lists[number]
            end = min(place + count, block_list.counts[at])
            if place < end:
                spans.append((block_list, at, place, end))
            count, at, place = count - (end - place), at + 1, 0
            if at == len(block_list.blocks):
                number, at = number + 1, 0
        return spans

    def count_within(self, start: bytes, count_max: int, size_bytes: int) -> int:
        """Return about how many keys from *start* on have *size_bytes* together, from 1 to *count_max*."""
        number, at, place, _ = self.locate(start)
        count = 0
        while count < count_max and number < len(self._block_lists):
            block_list = self._block_lists[number]
            if (own_count := block_list.counts[at] - place) > 0:
                key_bytes = len(key_at(block_list.blocks[at], place))  # the others differ by less than a slot
                if own_count * key_bytes > size_bytes:
                    return min(count + size_bytes // key_bytes + 1, count_max)
                count, size_bytes = count + own_count, size_bytes - own_count * key_bytes
            at, place = at + 1, 0
            if at == len(block_list.blocks):
                number, at = number + 1, 0
        return count_max

    def first_from(self, start: bytes) -> bytes | None:
        """Return the first key from *start* on, or None."""
        number = self._block_list_for(start)
        block_list = self._block_lists[number]
        at, place, _ = block_list.find(start)
        if place < block_list.counts[at]:
            return key_at(block_list.blocks[at], place)
        if at + 1 < len(block_list.blocks):
            return key_at(block_list.blocks[at + 1], 0)
        return self.first_from(self._starts[number + 1]) if number + 1 < len(self._block_lists) else None

    def to_list(self) -> list[bytes]:
        """Return all keys in order."""
        return [key for batch in self.batches() for key in batch]

    def batches(self) -> Iterator[list[bytes]]:
        """Yield all keys in order, a block at a time."""
        for block_list in self._block_lists:
            for block in block_list.blocks:
                yield unpack(block)

    def copy(self) -> SortedKeys:
        """Return a copy, which takes a microsecond for a million keys."""
        return self._copy(0, len(self._block_lists))

    def copy_range(self, start: bytes, stop: bytes | None) -> SortedKeys:
        """Return a copy that is only valid from *start* to *stop*. It keeps no distant blocks in memory."""
        last = len(self._block_lists) - 1 if stop is None else self._block_list_for(max(start, stop))
        return self._copy(self._block_list_for(start), last + 1)

    def size_bytes(self) -> int:
        """Return the approximate memory of the set, including the blocks that it shares with copies."""
        return sum([block_list.size_bytes() for block_list in self._block_lists])

    def _copy(self, first: int, end: int) -> SortedKeys:
        copied = SortedKeys()
        copied._block_lists, copied._starts = self._block_lists[first:end], self._starts[first:end]
        copied._counts, copied._count = self._counts[first:end], total(self._counts, first, end)
        self._owner = object()
        return copied

    def _own(self, number: int) -> BlockList:
        """Return a block list that no copy shares."""
        block_list = self._block_lists[number]
        if block_list.owner is not self._owner:
            block_list = self._block_lists[number] = block_list.copy(self._owner)
        return block_list

    def _block_list_for(self, key: bytes) -> int:
        return bisect_right(self._starts, key) - 1

    def _replace(self, number: int, block_lists: list[BlockList]) -> None:
        """Replace a block list by any number of others."""
        self._block_lists[number : number + 1] = block_lists
        self._starts[number : number + 1] = [block_list.start for block_list in block_lists]
        self._counts[number : number + 1] = [sum(block_list.counts) for block_list in block_lists]
