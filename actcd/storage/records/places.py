"""Positions in the order of the log: main revision and place (core/mvcc/key_encoding.py)."""

from __future__ import annotations

from typing import Final

from actcd.core.mvcc.key_encoding import RECORDS, TOMBSTONE

KEY_SIZE_BYTES: Final = 18
"""Size of a record key without the mark of a tombstone."""
BEHIND_ALL: Final = 1 << 63
"""A main revision after all others."""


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
