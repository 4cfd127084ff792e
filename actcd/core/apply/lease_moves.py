"""The keys that leases had before an unfinished entry, so that queries between its steps see no part of it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from librt.vecs import append, vec
from mypy_extensions import i64

from actcd.core import steps
from actcd.core.types import LeaseId

if TYPE_CHECKING:
    from actcd.core.lease.lease_store import LeaseStore
    from actcd.core.mvcc.index.sorted_keys import SortedKeys


class LeaseMoves:
    """Passes the changes of an entry on to *leases*, and remembers them. Implements LeaseAttachments."""

    def __init__(self, leases: LeaseStore) -> None:
        self._leases = leases
        self._moved_leases = vec[i64]()
        self._moved_keys: list[bytes] = []
        """Each key that a lease has gained or lost. A list for each lease would take ten times the memory."""
        self._copies: dict[int, SortedKeys] = {}
        """The keys of large leases, whose later moves are not noted, because undoing them would take long."""

    def attach(self, lease_id: int, key: bytes, /) -> None:
        self._leases.attach(lease_id, key)
        self._note(lease_id, key)

    def detach(self, lease_id: int, key: bytes, /) -> None:
        self._leases.detach(lease_id, key)
        self._note(lease_id, key)

    def revoke(self, lease_id: LeaseId) -> SortedKeys:
        """Remove the lease, and return its keys. Raises LeaseNotFound."""
        keys = self._copies[lease_id] = self._leases.revoke(lease_id)
        return keys

    def keys_before(self, lease_id: int) -> SortedKeys:
        """Return a copy of the keys that a lease had at the last call of forget()."""
        copied = self._copies.get(lease_id)
        keys = self._leases.copy_keys(LeaseId(lease_id)) if copied is None else copied.copy()
        moved_leases, wanted = self._moved_leases, i64(lease_id)
        for at in range(len(moved_leases)):
            if moved_leases[at] == wanted and not keys.add(self._moved_keys[at]):
                keys.remove(self._moved_keys[at])
        return keys

    def forget(self) -> None:
        """Forget the remembered changes. Call it at the end of each entry."""
        if self._moved_keys or self._copies:
            self._moved_leases, self._moved_keys, self._copies = vec[i64](), [], {}

    def _note(self, lease_id: int, key: bytes) -> None:
        if lease_id not in self._copies:
            self._moved_leases = append(self._moved_leases, lease_id)
            self._moved_keys.append(key)
            if len(self._moved_keys) >= steps.ROWS_PER_STEP and self._leases.has_many_keys(lease_id):
                self._copies[lease_id] = self._leases.copy_keys(LeaseId(lease_id))
