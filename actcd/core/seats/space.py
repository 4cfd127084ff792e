"""The disk space that a seat needs to join a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.core.seats.report import Report

_MARGIN_BYTES: Final = 40_000_000
"""The smallest reserve, and the space that must stay free while a snapshot is received."""
_SEGMENT_BYTES: Final = 64_000_000
"""A new log preallocates this if three times as much is free."""


def joining_bytes(store_bytes: int) -> int:
    """Return the space for the leader's snapshot, the store that is made of it, and a log."""
    needed_bytes = 2 * store_bytes + _MARGIN_BYTES
    return needed_bytes + (_SEGMENT_BYTES if needed_bytes > 2 * _SEGMENT_BYTES else 0)


def missing_bytes(report: Report, store_bytes: int) -> int:
    """Return how much space a seat is known to lack for a store of this size."""
    return report.free_bytes and max(joining_bytes(store_bytes) - report.free_bytes, 0)
