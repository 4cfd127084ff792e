"""Rows as the items of etcd's buckets: lists in which keys without their prefix alternate with values.

Hashes and snapshots read millions of items, and join them. They would spend much of their time on a tuple for each.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.key_encoding import key_of_place

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator

    from librt.vecs import vec
    from mypy_extensions import i64

PUT_KEY_SIZE_BYTES: Final = 17
_RECORDS_MAX: Final = 500
_SIZE_BYTES_MAX: Final = 1 << 20


def parts_of(rows: Iterable[tuple[bytes, bytes]], ignored: Container[bytes]) -> Iterator[list[bytes]]:
    """Yield the parts of those *rows* whose keys are not *ignored*, as many at a time as are read without a pause."""
    parts: list[bytes] = []
    count = size_bytes = 0
    for key, value in rows:
        if key not in ignored:
            parts += (key[1:], value)
            size_bytes += len(value)
        count += 1
        if count >= _RECORDS_MAX or size_bytes >= _SIZE_BYTES_MAX:
            yield parts
            parts, count, size_bytes = [], 0, 0
    if parts:
        yield parts


def keys_of(changes: vec[i64], first: int = 0) -> set[bytes]:
    """Return the record keys of pairs of main revision and place, from the revision *first* on."""
    return {key_of_place(changes[at], changes[at + 1]) for at in range(0, len(changes), 2) if changes[at] >= first}


def is_tombstone(at: bytes) -> bool:
    """Return whether a record's key without its prefix is that of a deletion."""
    return len(at) > PUT_KEY_SIZE_BYTES


def sizes_of(parts: list[bytes]) -> list[int]:
    return [len(part) for part in parts]
