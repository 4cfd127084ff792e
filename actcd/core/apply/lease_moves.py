"""The keys that leases had before an unfinished entry, so that queries between its steps see no part of it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core import steps
from actcd.core.types import LeaseId

if TYPE_CHECKING:
    from actcd.core.lease.lease_store import LeaseStore
    from actcd.core.mvcc.index.sorted_keys import SortedKeys


class LeaseMoves:
    """Passes the changes of an entry on to *leases*, and remembers them. Implements LeaseAttachments."""

    def __init__(self, leases: LeaseStore) -> None:
        self._leases = leases
        self._moved: dict[int, list[bytes]] = {}
        """The keys that each lease has gained or lost, as long as they are few enough to be undone in one step."""
        self._before: dict[int, SortedKeys] = {}
        """For each lease with too many changes to undo, the keys that it had before the entry."""

    def attach(self, lease_id: int, key: bytes, /) -> None:
        self._leases.attach(lease_id, key)
        self._note(lease_id, key)

    def detach(self, lease_id: int, key: bytes, /) -> None:
        self._leases.detach(lease_id, key)
        self._note(lease_id, key)

    def may_have_keys(self, key: bytes, range_end: bytes, /) -> bool:
        return self._leases.may_have_keys(key, range_end)

    def revoke(self, lease_id: LeaseId) -> SortedKeys:
        """Remove the lease, and return its keys. Raises LeaseNotFound."""
        keys = self._before[lease_id] = self._leases.revoke(lease_id)
        return keys

    def keys_before(self, lease_id: int) -> SortedKeys:
        """Return a copy of the keys that a lease had at the last call of forget()."""
        if lease_id in self._before:
            return self._before[lease_id].copy()
        keys = self._leases.copy_keys(LeaseId(lease_id))
        for key in self._moved.get(lease_id, []):
            if not keys.add(key):
                keys.remove(key)
        return keys

    def forget(self) -> None:
        """Forget the remembered changes. Call it at the end of each entry."""
        if self._moved or self._before:
            self._moved, self._before = {}, {}

    def _note(self, lease_id: int, key: bytes) -> None:
        if lease_id not in self._before:
            moved = self._moved.setdefault(lease_id, [])
            moved.append(key)
            if len(moved) >= steps.ROWS_PER_STEP:
                self._before[lease_id] = self.keys_before(lease_id)
