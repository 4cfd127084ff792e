"""The size of a store's data, which the quota limits.

It counts the records that no compaction has removed, and the leases, users, roles and members. Indexes and space that
is not freed yet do not count. So members with equal data have equal sizes. Each item counts less than it takes in a
page of etcd's file, so whatever fits into etcd's quota fits into the same quota here.
"""

from __future__ import annotations

from typing import Final

from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.wire.varint import varint_size

LEASE_BYTES: Final = 24
"""Size of each lease, about that of its row. It is a constant, so that a grant or revocation reads no row."""

COUNTED_BUCKETS: Final = (Bucket.AUTH_ROLES, Bucket.AUTH_USERS, Bucket.MEMBERS)
"""The buckets whose keys and values count."""

_FRAMING_BYTES: Final = 5
"""A record's tag and its checksum."""


def size_of_record(at: bytes, kv: bytes) -> int:
    """Return the size of the KeyValue *kv* with the record key *at*: that of its frame (storage/records/frame.py)."""
    return len(at) + _FRAMING_BYTES + varint_size(len(kv)) + len(kv)


def size_of_item(key: bytes, value: bytes | None) -> int:
    """Return the size of an item of a bucket; 0 if it does not exist."""
    return 0 if value is None else len(key) + len(value)
