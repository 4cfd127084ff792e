"""The range of the keys that begin with a prefix, as etcd's API expresses it, and actcd's own prefix."""

from __future__ import annotations

from typing import Final

CURSORS: Final = "/actcd/cursors/"
"""The positions of followers, and the periods of jobs. Never delivered: storing one could cause the next change."""
_CURSORS_BYTES: Final = CURSORS.encode()


def prefix_end(prefix: bytes) -> bytes:
    """Return the range end of *prefix*; a zero byte if the range extends to the end of all keys."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes((stem[-1] + 1,)) if stem else b"\0"


def is_stray_cursor(key: bytes, prefix: bytes) -> bool:
    """Whether *key* is a cursor that *prefix* includes without naming it. Copies of keys leave those out.

    A cursor from another time or store makes its extension repeat or skip changes.
    """
    return key.startswith(_CURSORS_BYTES) and not prefix.startswith(_CURSORS_BYTES)
