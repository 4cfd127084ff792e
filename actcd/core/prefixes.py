"""The range of the keys that begin with a prefix, as etcd's API expresses it."""

from __future__ import annotations


def prefix_end(prefix: bytes) -> bytes:
    """Return the range end of *prefix*; a zero byte if the range extends to the end of all keys."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes((stem[-1] + 1,)) if stem else b"\0"
