"""The quota, which limits the size of the store's data.

core/mvcc/data_size.py defines that size, and core/apply/cost.py estimates the cost of a request. Behaviour: Quota in
the Maintenance section of the etcd v3 API.
"""

from __future__ import annotations

import sys
from enum import Enum

from actcd.core.alarms.disk_space import BOUNDLESS_BYTES
from actcd.core.apply.cost import surely_fits_bytes

DEFAULT_QUOTA_BYTES = 2 << 30
"""The quota if 0 is configured."""

NEARLY_FULL = 0.8
"""From this part of the quota on, the rest is kept for prefixes whose history is within their limits."""


class Quota:
    """The quota of one member.

    It is checked twice. Before a proposal, a request that exceeds it is rejected, and the NOSPACE alarm is raised. When
    an entry is applied, it is too late for that: the write takes effect, but its response is NoSpace and the alarm is
    raised.

    Compacted records count until they are removed, which takes different times at different members. So during a
    removal, a request that exceeds the quota waits before its proposal, and the second check passes.
    """

    def __init__(self, configured_bytes: int) -> None:
        """Set the limit as configured: 0 is the default, a negative value means no limit."""
        self._limit_bytes = (configured_bytes or DEFAULT_QUOTA_BYTES) if configured_bytes >= 0 else None

    @property
    def limit_bytes(self) -> int | None:
        """The limit in bytes, or None."""
        return self._limit_bytes

    def has_room(self, *, data_bytes: int, cost_bytes: int) -> bool:
        """Return whether a request of this cost is within the quota. A cost of 0 always is."""
        if cost_bytes == 0 or self._limit_bytes is None:
            return True
        return data_bytes + cost_bytes < self._limit_bytes

    def used_part(self, size_bytes: int) -> float:
        """Return *size_bytes* divided by the limit; 0 without one."""
        return 0.0 if self._limit_bytes is None else size_bytes / self._limit_bytes

    def room_bytes(self, data_bytes: int) -> int:
        """Return the lowest cost that exceeds the quota."""
        return sys.maxsize if self._limit_bytes is None else self._limit_bytes - data_bytes


NO_QUOTA = Quota(-1)


class Room(Enum):
    """Whether there is space for a request that makes the store grow."""

    ENOUGH = 0
    AFTER_REMOVAL = 1
    """It exceeds the quota, but a compaction is removing records."""
    AFTER_MEASUREMENT = 2
    """The disk may have space at its next measurement."""
    OVER_QUOTA = 3
    DISK_FULL = 4


class GrowthBudget:
    """The bytes that one listener's requests may still add to the store, limited by the quota and by the disk."""

    def __init__(self, quota: Quota) -> None:
        self._quota = quota
        self._data_bytes = 0
        self.is_shrinking = False
        self._disk_bytes = BOUNDLESS_BYTES
        self._is_disk_full = False
        self.fits_bytes = 0
        """Requests of up to this encoded size always fit. Negative if none does."""
        self._update()

    def set_data_bytes(self, data_bytes: int, is_shrinking: bool) -> None:
        """Set the size of the store's data, and whether a compaction is removing some of it."""
        self._data_bytes, self.is_shrinking = data_bytes, is_shrinking
        self._update()

    def set_disk_bytes(self, entries_bytes: int, *, is_full: bool) -> None:
        """Set the size of entries that may be accepted until the next measurement. The last one may exceed it."""
        self._disk_bytes, self._is_disk_full = entries_bytes, is_full
        self._update()

    def spend(self, size_bytes: int) -> None:
        """Subtract an accepted entry from the free disk space: there may be many until the next measurement."""
        self._disk_bytes -= size_bytes
        if self._disk_bytes <= 0:
            self._update()

    def is_nearly_full(self, pending_bytes: int) -> bool:
        """Return whether the store is nearly full once the listener's writes of this size are applied."""
        limit_bytes = self._quota.limit_bytes
        return limit_bytes is not None and self._data_bytes + pending_bytes >= NEARLY_FULL * limit_bytes

    def room_for(self, cost_bytes: int, pending_bytes: int) -> Room:
        """Check a request of this cost, while the listener's writes of *pending_bytes* are not applied yet."""
        if cost_bytes == 0:
            return Room.ENOUGH
        data_bytes = self._data_bytes + (pending_bytes if self.is_shrinking else 0)  # no second check will count them
        if not self._quota.has_room(data_bytes=data_bytes, cost_bytes=cost_bytes):
            return Room.AFTER_REMOVAL if self.is_shrinking else Room.OVER_QUOTA
        if self._disk_bytes > 0:
            return Room.ENOUGH
        return Room.DISK_FULL if self._is_disk_full else Room.AFTER_MEASUREMENT

    def _update(self) -> None:
        self.fits_bytes = surely_fits_bytes(self._quota.room_bytes(self._data_bytes) if self._disk_bytes > 0 else 0)
