"""Neighbouring keys, sorted and packed into one buffer.

The common prefix is stored once. The rest of each key has a slot of fixed size: its bytes, zeros, and a number that
falls with the count of these zeros. Slots sort like their keys. A key needs no object of its own, so it takes a
fraction of the memory, a search reads few cache lines, and the garbage collector does not visit it.
"""

from __future__ import annotations

from typing import Final

BLOCK_BYTES_MAX: Final = 8 << 10
"""Size limit of a block with several keys. Each change moves half of a block, but finding it takes longer if there are
more."""
_NUMBER_SIZE_BYTES: Final = 2
_UNPADDED: Final = 0xFFFE
"""The number of a slot without zeros."""
_TOO_LONG: Final = b"\xff\xff"


def _padding(size: int) -> bytes:
    return bytes(size) + (_UNPADDED - size).to_bytes(_NUMBER_SIZE_BYTES, "big")


_PADDINGS: Final = [_padding(size) for size in range(128)]


class KeyBlock:
    """Create it with pack()."""

    __slots__ = ("_prefix", "_slot_size", "_slots", "_width")

    def __init__(self, slots: bytearray, prefix: bytes, width: int) -> None:
        self._slots = slots
        self._prefix = prefix
        self._width = width
        self._slot_size = width + _NUMBER_SIZE_BYTES

    @property
    def count(self) -> int:
        return len(self._slots) // self._slot_size

    @property
    def is_full(self) -> bool:
        return len(self._slots) >= BLOCK_BYTES_MAX

    def key_at(self, place: int) -> bytes:
        offset = place * self._slot_size
        return self._key(bytes(self._slots[offset : offset + self._slot_size]), 0)

    def find(self, key: bytes) -> tuple[int, bool]:
        """Return the number of lower keys, and whether *key* is present."""
        slots, size = bytes(self._slots), self._slot_size  # one copy is faster than slices of a bytearray
        low, high = 0, len(slots) // size
        if not key.startswith(self._prefix):
            return (low if key < self._prefix else high), False
        slot = _slot(key, len(self._prefix), self._width)
        while low < high:
            middle = (low + high) >> 1
            if slots[middle * size : (middle + 1) * size] < slot:
                low = middle + 1
            else:
                high = middle
        return low, slots[low * size : (low + 1) * size] == slot

    def insert(self, place: int, key: bytes) -> bool:
        """Insert *key* at *place*. Return False if the slots have no form for it."""
        prefix, offset = self._prefix, place * self._slot_size
        if len(key) > len(prefix) + self._width or not key.startswith(prefix):
            return False
        self._slots[offset:offset] = _slot(key, len(prefix), self._width)
        return True

    def delete(self, place: int) -> None:
        offset = place * self._slot_size
        del self._slots[offset : offset + self._slot_size]

    def unpack(self) -> list[bytes]:
        slots = bytes(self._slots)
        return [self._key(slots, at) for at in range(0, len(slots), self._slot_size)]

    def halves(self) -> list[KeyBlock]:
        """Split the keys in the middle, and return new blocks for both halves. Needs at least two keys."""
        middle = self.count // 2
        return self._part(0, middle) + self._part(middle, self.count)

    def _part(self, first: int, end: int) -> list[KeyBlock]:
        """Return the keys between two places in the narrowest slots. Unpacking them would take ten times as long."""
        size = self._slot_size
        slots = self._slots[first * size : end * size]
        if _UNPADDED & 0xFF not in slots[size - 1 :: size]:  # the longest keys are elsewhere
            return pack(self.unpack()[first:end])
        prefix = _common_prefix(self.key_at(first), self.key_at(end - 1))
        for _ in range(len(prefix) - len(self._prefix)):
            del slots[::size]
            size -= 1
        return [KeyBlock(slots, prefix, size - _NUMBER_SIZE_BYTES)]

    def _key(self, slots: bytes, at: int) -> bytes:
        end = at + self._width
        return self._prefix + slots[at : end - _UNPADDED + (slots[end] << 8 | slots[end + 1])]


def pack(keys: list[bytes]) -> list[KeyBlock]:
    """Pack sorted *keys* into one or more blocks. The list must not be empty."""
    prefix = _common_prefix(keys[0], keys[-1])
    width = max([len(key) for key in keys]) - len(prefix)
    if len(keys) * (width + _NUMBER_SIZE_BYTES) <= BLOCK_BYTES_MAX:
        return [KeyBlock(bytearray(b"".join([_slot(key, len(prefix), width) for key in keys])), prefix, width)]
    half = len(keys) // 2
    return pack(keys[:half]) + pack(keys[half:])


def _common_prefix(first: bytes, last: bytes) -> bytes:
    size = len(first) if first == last else 0
    while size < len(first) and first[size] == last[size]:
        size += 1
    return first[:size]


def _slot(key: bytes, start: int, width: int) -> bytes:
    """Return the slot of key[start:]. If that is too long, the result sorts correctly, and equals no slot."""
    missing = start + width - len(key)
    if missing < 0:
        return key[start : start + width] + _TOO_LONG
    return key[start:] + (_PADDINGS[missing] if missing < len(_PADDINGS) else _padding(missing))
