"""The size of a store's data, which the quota limits.

It counts the records that no compaction has removed, and the leases, users, roles and members. Indexes and space that
is not freed yet do not count, nor do the tombstones that a compaction keeps for watchers. So members with equal data
have equal sizes. Each item counts less than it takes in a page of etcd's file, so whatever fits into etcd's quota fits
into the same quota here.
"""

from __future__ import annotations

from typing import Final

from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.wire.varint import varint_size

LEASE_BYTES: Final = 24
"""Size of each lease, about that of its row. It is a constant, so that a grant or revocation reads no row."""

COUNTED_BUCKETS: Final = (Bucket.AUTH_ROLES, Bucket.AUTH_USERS, Bucket.MEMBERS)
"""The buckets whose keys and values count."""

_FRAMING_BYTES: Final = 23
"""The key of a put's record, its tag and its checksum. A tombstone's key has one more byte."""


def size_of_record(place: int, kv_size: int) -> int:
    """Return the size of a record with a KeyValue of this size: that of its frame (storage/records/frame.py)."""
    return _FRAMING_BYTES + (place & 1) + varint_size(kv_size) + kv_size


def kv_size_of(place: int, size_bytes: int) -> int:
    """Return the size of the KeyValue in a record of this size."""
    kv_size, limit = size_bytes - _FRAMING_BYTES - (place & 1) - 1, 0x80  # with one byte of length
    while kv_size >= limit:
        kv_size, limit = kv_size - 1, limit << 7
    return kv_size


def size_of_item(key: bytes, value: bytes | None) -> int:
    """Return the size of an item of a bucket; 0 if it does not exist."""
    return 0 if value is None else len(key) + len(value)
