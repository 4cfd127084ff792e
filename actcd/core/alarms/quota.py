"""The quota, which limits the size of the store.

core/apply/cost.py estimates the cost of a request. The size that is compared with the quota is that of the store's
files, including free space in them. Behaviour: Quota in the Maintenance section of the etcd v3 API.
"""

from __future__ import annotations

import sys

from actcd.core.alarms.disk_space import BOUNDLESS_BYTES, PLENTY_BYTES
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
    """

    def __init__(self, configured_bytes: int) -> None:
        """Set the limit as configured: 0 is the default, a negative value means no limit."""
        self._limit_bytes = (configured_bytes or DEFAULT_QUOTA_BYTES) if configured_bytes >= 0 else None

    @property
    def limit_bytes(self) -> int | None:
        """The limit in bytes, or None."""
        return self._limit_bytes

    def has_room(self, *, store_size_bytes: int, cost_bytes: int) -> bool:
        """Return whether a request of this cost is within the quota. A cost of 0 always is."""
        if cost_bytes == 0 or self._limit_bytes is None:
            return True
        return store_size_bytes + cost_bytes < self._limit_bytes

    def room_bytes(self, store_size_bytes: int) -> int:
        """Return the lowest cost that exceeds the quota."""
        return sys.maxsize if self._limit_bytes is None else self._limit_bytes - store_size_bytes


NO_QUOTA = Quota(-1)


class GrowthBudget:
    """The bytes that one listener's requests may still add to the store, limited by the quota and by the disk."""

    def __init__(self, quota: Quota) -> None:
        self._quota = quota
        self._store_bytes = self._unmeasured_bytes = 0
        self._disk_bytes = BOUNDLESS_BYTES
        self.fits_bytes = 0
        """Requests of up to this encoded size always fit. Negative if none does."""
        self._update()

    def set_store_bytes(self, size_bytes: int, unwritten_bytes: int = 0) -> None:
        """Set the current size of the store's files, and of the changes that they lack."""
        if size_bytes != self._store_bytes:
            self._store_bytes, self._unmeasured_bytes = size_bytes, unwritten_bytes
            self._update()

    def set_disk_bytes(self, room_bytes: int) -> None:
        """Set the free disk space, which is valid until the next measurement."""
        self._disk_bytes = room_bytes
        self._update()

    def spend(self, size_bytes: int) -> None:
        """Subtract an accepted entry from the free disk space: there may be many until the next measurement."""
        self._unmeasured_bytes += size_bytes
        self._disk_bytes -= size_bytes
        if self._disk_bytes < PLENTY_BYTES:
            self._update()

    @property
    def is_nearly_full(self) -> bool:
        """Includes the entries since the last measurement, because one client can write 100 MB in between."""
        limit_bytes = self._quota.limit_bytes
        return limit_bytes is not None and self._store_bytes + self._unmeasured_bytes >= NEARLY_FULL * limit_bytes

    def within_quota(self, cost_bytes: int) -> bool:
        """Return whether a request of this cost is within the quota."""
        return self._quota.has_room(store_size_bytes=self._store_bytes, cost_bytes=cost_bytes)

    def within_disk(self, cost_bytes: int) -> bool:
        """Return whether a request of this cost fits on the disk. A cost of 0 always does."""
        return cost_bytes == 0 or cost_bytes < self._disk_bytes

    def _update(self) -> None:
        self.fits_bytes = surely_fits_bytes(min(self._quota.room_bytes(self._store_bytes), self._disk_bytes))
