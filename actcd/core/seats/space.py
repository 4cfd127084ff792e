"""The disk space that a seat needs to join a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.core.seats.report import Report

_SEGMENT_BYTES: Final = 64_000_000
"""A new log preallocates this if three times as much is free."""


def joining_bytes(needed_bytes: int) -> int:
    """Return the space for a new log, and for a store that needs *needed_bytes* (core/alarms/needed_space.py)."""
    return needed_bytes + (_SEGMENT_BYTES if needed_bytes > 2 * _SEGMENT_BYTES else 0)


def missing_bytes(report: Report, needed_bytes: int) -> int:
    """Return how much space a seat is known to lack for such a store."""
    return report.free_bytes and max(joining_bytes(needed_bytes) - report.free_bytes, 0)
