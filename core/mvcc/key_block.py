"""Neighbouring keys, sorted and packed into one buffer.

The common prefix is stored once. The rest of each key has a slot of fixed size: its bytes, zeros, and its length. Slots
sort like their keys. A key needs no object of its own, so it takes a fraction of the memory, a search reads few cache
lines, and the garbage collector does not visit it.
"""

from __future__ import annotations

from struct import Struct
from typing import Final

BLOCK_BYTES_MAX: Final = 8 << 10
"""Size limit of a block with several keys. Each change moves half of a block, but finding it takes longer if there are
more."""
_LENGTH_SIZE_BYTES: Final = 2
_pack_length: Final = Struct(">H").pack


class KeyBlock:
    """Create it with pack()."""

    __slots__ = ("_prefix", "_slot_size", "_slots", "_width")

    def __init__(self, keys: list[bytes], prefix: bytes, width: int) -> None:
        self._prefix = prefix
        self._width = width
        self._slot_size = width + _LENGTH_SIZE_BYTES
        self._slots = bytearray().join([self._slot(key) for key in keys])

    def find(self, key: bytes) -> tuple[int, bool]:
        """Return the number of lower keys, and whether *key* is present."""
        slots, size = bytes(self._slots), self._slot_size  # one copy is faster than slices of a bytearray
        low, high = 0, len(slots) // size
        if not key.startswith(self._prefix):
            return (low if key < self._prefix else high), False
        slot = self._slot(key)
        while low < high:
            middle = (low + high) >> 1
            if slots[middle * size : (middle + 1) * size] < slot:
                low = middle + 1
            else:
                high = middle
        return low, slots[low * size : (low + 1) * size] == slot

    def insert(self, place: int, key: bytes) -> bool:
        """Insert *key* at *place*. Return False if it does not fit."""
        slots, prefix, offset = self._slots, self._prefix, place * self._slot_size
        if len(slots) >= BLOCK_BYTES_MAX or len(key) > len(prefix) + self._width or not key.startswith(prefix):
            return False
        slots[offset:offset] = self._slot(key)
        return True

    def delete(self, place: int) -> None:
        offset = place * self._slot_size
        del self._slots[offset : offset + self._slot_size]

    def unpack(self) -> list[bytes]:
        slots, prefix, width = bytes(self._slots), self._prefix, self._width
        return [
            prefix + slots[at : at + (slots[at + width] << 8 | slots[at + width + 1])]
            for at in range(0, len(slots), self._slot_size)
        ]

    def _slot(self, key: bytes) -> bytes:
        """Return the slot of *key*. If the key is too long, the result sorts correctly, and equals no slot."""
        start, width = len(self._prefix), self._width
        length: bytes = _pack_length(min(len(key) - start, width + 1))
        return key[start : start + width].ljust(width, b"\x00") + length


def pack(keys: list[bytes]) -> list[tuple[KeyBlock, list[bytes]]]:
    """Return blocks for the sorted *keys*, of which there is at least one, each with its part of them."""
    first, last = keys[0], keys[-1]
    common = len(first) if len(keys) == 1 else 0
    while common < len(first) and first[common] == last[common]:
        common += 1
    width = max([len(key) for key in keys]) - common
    if len(keys) * (width + _LENGTH_SIZE_BYTES) <= BLOCK_BYTES_MAX:
        return [(KeyBlock(keys, first[:common], width), keys)]
    half = len(keys) // 2
    return pack(keys[:half]) + pack(keys[half:])
