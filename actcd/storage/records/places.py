"""The position of a change in the order of the log: main revision and place.

A place is the sub revision, shifted left by one, plus 1 for a tombstone.
"""

from __future__ import annotations

from typing import Final

from actcd.core.mvcc.key_encoding import RECORDS, TOMBSTONE, record_key, record_revision

KEY_SIZE_BYTES: Final = 18
"""Size of a record key without the mark of a tombstone."""
BEHIND_ALL: Final = 1 << 63
"""A main revision after all others."""


def key_of_place(main: int, place: int) -> bytes:
    """Return the key of a change."""
    return record_key(main, place >> 1) + (TOMBSTONE if place & 1 else b"")


def place_of_key(key: bytes) -> tuple[int, int]:
    """Return main revision and place of the key of a change."""
    main, sub, tombstone = record_revision(key)
    return main, sub << 1 | tombstone


def as_place(key: bytes) -> tuple[int, int]:
    """Return main revision and place of a key. For any other string, return those of the first key after it."""
    if key[:1] > RECORDS:
        return BEHIND_ALL, 0
    main = int.from_bytes(key[1:9].ljust(8, b"\x00"), "big")
    sub = int.from_bytes(key[10:18].ljust(8, b"\x00"), "big")
    rest = key[KEY_SIZE_BYTES:]
    if not rest:
        return main, sub << 1
    return (main, sub << 1 | 1) if rest <= TOMBSTONE else (main, sub + 1 << 1)
