"""A set of keys without an order, packed into few buffers.

Python's set needs some 100 bytes for each key, and keeps the GIL for tens of milliseconds when a million of them are
moved or freed. core/mvcc/sorted_keys.py has neither fault, but it is slower, because it keeps an order.
"""

from __future__ import annotations

from typing import Final

from actcd.core.mvcc.key_encoding import escape

_BUCKET_BITS: Final = 16
_START: Final = b"\x00\x01"
"""Precedes each escaped key, and cannot occur in one. So a match is always a whole key."""


class KeySet:
    """Each bucket contains its keys one after the other, and is searched like a text.

    find() is used instead of ``in``, which first tries to convert its operand to a number, and formats an error.
    """

    __slots__ = ("_buckets", "_mask")

    def __init__(self, bucket_bits: int = _BUCKET_BITS) -> None:
        self._buckets = [b""] * (1 << bucket_bits)
        self._mask = len(self._buckets) - 1

    def __contains__(self, key: bytes) -> bool:
        bucket = self._buckets[hash(key) & self._mask]
        return len(bucket) > 0 and bucket.find(_START + escape(key)) >= 0

    def add(self, key: bytes) -> None:
        number, packed = hash(key) & self._mask, _START + escape(key)
        bucket = self._buckets[number]
        if bucket.find(packed) < 0:
            self._buckets[number] = bucket + packed
