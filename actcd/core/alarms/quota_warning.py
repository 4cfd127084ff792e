"""Decides when a member warns that its store approaches the quota."""

from __future__ import annotations

from typing import Final

MARKS_PERCENT: Final = (50, 75, 90)
FALL_PERCENT: Final = 10
"""A mark warns again after the store was this far below it. The size falls and rises with each compaction."""


class QuotaWarning:
    """Warns once at each mark."""

    def __init__(self, quota_bytes: int | None, *, compacts: bool) -> None:
        """*quota_bytes* is None without a quota. *compacts* is whether automatic compaction is on."""
        self.quota_bytes = quota_bytes
        remedy = "shorten auto-compaction-retention" if compacts else "set auto-compaction-retention, which is off"
        self.advice = (
            f"if `actcd du` shows mostly history, {remedy}; otherwise delete keys or raise quota-backend-bytes"
        )
        self._passed: set[int] = set()

    def due_percent(self, size_bytes: int) -> int:
        """Return the used part of the quota if this size passes a mark; otherwise 0."""
        percent = 100 * size_bytes // self.quota_bytes if self.quota_bytes else 0
        before = {mark for mark in self._passed if percent > mark - FALL_PERCENT}
        self._passed = before | {mark for mark in MARKS_PERCENT if percent >= mark}
        return percent if self._passed != before else 0
