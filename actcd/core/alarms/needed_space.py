"""The rule for how much free disk space a member needs, beside its files and its reserve.

It needs room for one of two things at a time. It must be able to *empty* its store, because no client chooses when
leases end. It should also be able to *copy* the store from a snapshot, when it joins or has been away for long.
A member rejects puts without room for the first (core/alarms/disk_space.py), and warns without room for either.
"""

from __future__ import annotations

from typing import Final

TOMBSTONE_OVERHEAD_BYTES: Final = 48
"""The size of a tombstone in its file and in that file's index, without its key."""
LEASE_END_BYTES: Final = 32
"""The size of a lease's deletion in LevelDB's log and in a table."""

SNAPSHOT_FACTOR: Final = 1.55
"""A snapshot's size as a multiple of the data. Records of any one size leave at most a third of their pages empty.
Values that alternate between a page and a few bytes can leave half, and the warning then comes late."""

RECEIVING_MARGIN_BYTES: Final = 16 << 20
"""Space that stays free for a running member while it receives a snapshot."""
MARGIN_BYTES: Final = 40_000_000
"""Covers RECEIVING_MARGIN_BYTES, and the space beyond the reserve at which puts are rejected."""


def tombstones_bytes(keys_count: int, keys_bytes: int) -> int:
    """Return by how much the files grow at most when these keys are deleted."""
    return keys_bytes + TOMBSTONE_OVERHEAD_BYTES * keys_count


def emptying_bytes(keys_count: int, keys_bytes: int, leases_count: int) -> int:
    """Like tombstones_bytes(), with the end of all leases."""
    return tombstones_bytes(keys_count, keys_bytes) + LEASE_END_BYTES * leases_count


def copying_bytes(snapshot_bytes: int, files_bytes: int = 0) -> int:
    """Return the space for a snapshot and the store that is made of it, whose size its receiver does not know."""
    return snapshot_bytes + max(snapshot_bytes, files_bytes)


def needed_bytes(data_bytes: int, files_bytes: int, for_emptying_bytes: int = 0) -> int:
    """Return the free space for a store with this much data, whose files have *files_bytes* without their garbage."""
    return max(copying_bytes(int(SNAPSHOT_FACTOR * data_bytes), files_bytes), for_emptying_bytes) + MARGIN_BYTES
