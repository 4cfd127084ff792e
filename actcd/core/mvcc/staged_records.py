"""Records that are applied but not written yet."""

from __future__ import annotations

from bisect import bisect_right
from typing import TYPE_CHECKING

from actcd.core.mvcc.data_size import size_of_record
from actcd.core.mvcc.index.key_block import key_at, key_size
from actcd.core.mvcc.key_encoding import key_of_place, place_of_key
from actcd.core.mvcc.record import encode_key_only
from actcd.core.wire.varint import varint_size

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.core.mvcc.index.key_block import Block


class Tombstones:
    """Consecutive tombstones of a large deletion, from *first_sub* on. They are encoded when they are needed.

    Their keys stay in the blocks of the key index, which never change. So each takes nine bytes, whatever its length.
    """

    __slots__ = ("_blocks", "_slots", "first_sub", "main", "size_bytes")

    def __init__(self, main: int, first_sub: int) -> None:
        self.main = main
        self.first_sub = first_sub
        self._blocks: list[Block] = []
        self._slots = bytearray()
        self.size_bytes = 0
        """The size of their records (core/mvcc/data_size.py)."""

    def __len__(self) -> int:
        return len(self._blocks)

    def add(self, block: Block, slot: int) -> None:
        """Add the key in a *slot* of *block*."""
        self._blocks.append(block)
        self._slots.append(slot)
        self.size_bytes += _tombstone_bytes(block, slot)

    def key(self, number: int) -> bytes:
        return key_at(self._blocks[number], self._slots[number])

    def record_bytes(self, main: int, place: int) -> int:
        """Return the size of a record; 0 if it is not one of these."""
        number = (place >> 1) - self.first_sub
        if main != self.main or not place & 1 or not 0 <= number < len(self._blocks):
            return 0
        return _tombstone_bytes(self._blocks[number], self._slots[number])

    def records(self) -> list[tuple[bytes, bytes]]:
        """Return the key and the KeyValue of each record."""
        return [
            (key_of_place(self.main, self.first_sub + number << 1 | 1), encode_key_only(self.key(number)))
            for number in range(len(self._blocks))
        ]


def _tombstone_bytes(block: Block, slot: int) -> int:
    length = key_size(block, slot)
    return size_of_record(1, 1 + varint_size(length) + length)


class StagedRecords:
    """The new records of one batch. They are only appended, in ascending order, so copies share them."""

    __slots__ = ("_count", "_keys", "_tombstones", "first_main", "kvs", "records_count", "size_bytes")

    def __init__(self) -> None:
        self.kvs: dict[bytes, bytes] = {}
        """The single records, by their keys."""
        self._tombstones: dict[bytes, Tombstones] = {}
        """The others, by the key of their first record."""
        self._keys: list[bytes] = []
        """The keys of both dictionaries in order."""
        self._count = 0
        """The number of those that belong to this copy."""
        self.first_main = 0
        """The main revision of the first record; 0 if there is none."""
        self.records_count = self.size_bytes = 0

    def add(self, main: int, at: bytes, kv: bytes, size_bytes: int) -> None:
        self.kvs[at] = kv
        self._append(main, at, 1, size_bytes)

    def add_tombstones(self, tombstones: Tombstones) -> None:
        at = key_of_place(tombstones.main, tombstones.first_sub << 1 | 1)
        self._tombstones[at] = tombstones
        self._append(tombstones.main, at, len(tombstones), tombstones.size_bytes)

    def _append(self, main: int, at: bytes, records_count: int, size_bytes: int) -> None:
        self._keys.append(at)
        self._count += 1
        self.first_main = self.first_main or main
        self.records_count += records_count
        self.size_bytes += size_bytes

    def copy(self) -> StagedRecords:
        """Return a copy for reading, on any thread."""
        copied = StagedRecords()
        copied.kvs, copied._tombstones, copied._keys = self.kvs, self._tombstones, self._keys
        copied._count, copied.first_main = self._count, self.first_main
        return copied

    def record_bytes(self, at: bytes) -> int:
        """Return the size of the record *at*; 0 if it is not here."""
        main, place = place_of_key(at)
        if (kv := self.kvs.get(at)) is not None:
            return size_of_record(place, len(kv))
        tombstones = self._tombstones.get(self._keys[self._last_until(at)]) if self._count else None
        return 0 if tombstones is None else tombstones.record_bytes(main, place)

    def between(self, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Yield the key and the KeyValue of each record in [start, stop)."""
        for number in range(self._last_until(start), self._count):
            first = self._keys[number]
            if first >= stop:
                return
            kv = self.kvs.get(first)
            for record in self._tombstones[first].records() if kv is None else [(first, kv)]:
                if start <= record[0] < stop:
                    yield record

    def _last_until(self, at: bytes) -> int:
        return max(bisect_right(self._keys, at, 0, self._count) - 1, 0)
