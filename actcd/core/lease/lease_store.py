"""The leases and the keys attached to each: replicated state, equal on all members.

ApplyActor owns it, and only applied entries change it. It does not use time: the primary lessor (core/lease/lessor.py)
decides when a lease expires, and the log contains the revocation.

The store has no list of a lease's keys, only the lease field of each key. After a restart, the lists are rebuilt from
the live keys in small steps between requests; see `LeaseStore.rebuild`. Behaviour: LeaseGrant and LeaseRevoke of the
etcd v3 API.
"""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING, Final

from actcd.core.errors import LeaseExists, LeaseNotFound, LeaseTtlTooLarge
from actcd.core.mvcc.index.sorted_keys import SortedKeys

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from actcd.core.types import LeaseId

TTL_S_MAX: Final = 9_000_000_000
"""Maximum TTL. This is etcd's limit, which prevents its nanoseconds from overflowing 64 bits."""

_LIST_KEYS_MAX: Final = 16
"""Maximum number of a lease's keys in a list, which is searched one by one."""


def minimum_ttl_s(*, election_ticks: int, tick_ms: int) -> int:
    """Return the minimum TTL in seconds: one and a half election timeouts, rounded up.

    A lease shorter than an election would expire before a new leader can renew it.
    """
    return -(-(election_ticks * 3 // 2) * tick_ms // 1000)


class LeaseStore:
    """The leases and their keys. Belongs to ApplyActor.

    `revoke` and `keys` require the store to be *complete*: every key is attached to its lease. A store that starts
    without leases is complete immediately, so unused leases cost nothing. Otherwise, pass every live key with a lease
    to `rebuild`, then call `rebuilt`. All other methods can be called at any time.
    """

    def __init__(self, leases: Iterable[tuple[LeaseId, int]] = ()) -> None:
        """*leases* are the persisted pairs of id and TTL in seconds."""
        self._ttl_s: dict[LeaseId, int] = dict(leases)
        # Most leases have one key or a few. To save memory, one key is stored as such, a few as a list, and more as a
        # sorted set.
        self._keys: dict[int, bytes | list[bytes] | SortedKeys] = {}
        self._detached: set[tuple[int, bytes]] = set()
        self._complete = not self._ttl_s

    @property
    def complete(self) -> bool:
        """Whether all attached keys are known, as `revoke` and `keys` require."""
        return self._complete

    @property
    def ids(self) -> Iterable[LeaseId]:
        """The ids of all leases, in the order in which they were granted."""
        return self._ttl_s.keys()

    def __len__(self) -> int:
        return len(self._ttl_s)

    def exists(self, lease_id: int) -> bool:
        """Return whether the lease was granted and not yet revoked."""
        return lease_id in self._ttl_s

    def ttl_s(self, lease_id: LeaseId) -> int:
        """Return the granted TTL. Raises LeaseNotFound."""
        try:
            return self._ttl_s[lease_id]
        except KeyError:
            raise LeaseNotFound from None

    def grant(self, lease_id: LeaseId, ttl_s: int) -> None:
        """Add a lease. *ttl_s* is at least `minimum_ttl_s` already.

        Raises LeaseNotFound for id 0 (which means no lease), LeaseTtlTooLarge or LeaseExists.
        """
        if lease_id == 0:
            raise LeaseNotFound
        if ttl_s > TTL_S_MAX:
            raise LeaseTtlTooLarge
        if lease_id in self._ttl_s:
            raise LeaseExists
        self._ttl_s[lease_id] = ttl_s

    def revoke(self, lease_id: LeaseId) -> SortedKeys:
        """Remove the lease, and return its keys, to be deleted.

        Raises LeaseNotFound. The store must be complete.
        """
        assert self._complete, lease_id
        if lease_id not in self._ttl_s:
            raise LeaseNotFound
        keys = self.copy_keys(lease_id)
        del self._ttl_s[lease_id]
        self._keys.pop(lease_id, None)
        return keys

    def keys(self, lease_id: LeaseId) -> list[bytes]:
        """Return the attached keys in order. Raises LeaseNotFound. The store must be complete."""
        assert self._complete, lease_id
        if lease_id not in self._ttl_s:
            raise LeaseNotFound
        attached = self._keys.get(lease_id, [])
        if isinstance(attached, SortedKeys):
            return attached.to_list()
        return [attached] if isinstance(attached, bytes) else sorted(attached)

    def copy_keys(self, lease_id: LeaseId) -> SortedKeys:
        """Return a copy of the attached keys, which is fast for any number; none if the lease does not exist."""
        attached = self._keys.get(lease_id)
        if isinstance(attached, SortedKeys):
            return attached.copy()
        copied = SortedKeys()
        if attached is not None:
            copied.extend(self.keys(lease_id))
        return copied

    def has_many_keys(self, lease_id: int) -> bool:
        """Return whether the lease has had more keys than a short list holds."""
        return isinstance(self._keys.get(lease_id), SortedKeys)

    def all_keys(self) -> Iterator[bytes]:
        """Return the keys that are now attached to any lease, unsorted. Later changes do not affect them."""
        listed: list[bytes] = []
        packed: list[Iterator[list[bytes]]] = []
        for attached in self._keys.values():
            if isinstance(attached, bytes):
                listed.append(attached)
            elif isinstance(attached, SortedKeys):
                packed.append(attached.copy().batches())
            else:
                listed += attached
        return chain(listed, chain.from_iterable(chain(*packed)))

    def first_key(self, lease_id: LeaseId, start: bytes) -> bytes | None:
        """Return the first attached key from *start* on; None if there is none, or no lease."""
        attached = self._keys.get(lease_id)
        if isinstance(attached, SortedKeys):
            return attached.first_from(start)
        return None if attached is None else min([key for key in self.keys(lease_id) if key >= start], default=None)

    def attach(self, lease_id: int, key: bytes) -> None:
        """Attach *key* to the lease; it may be attached already. Raises LeaseNotFound."""
        if lease_id not in self._ttl_s:
            raise LeaseNotFound
        attached = self._keys.get(lease_id)
        if attached is None:
            self._keys[lease_id] = key
        elif isinstance(attached, bytes):
            if attached != key:
                self._keys[lease_id] = [attached, key]
        elif isinstance(attached, SortedKeys):
            attached.add(key)
        elif key not in attached:
            attached.append(key)
            if len(attached) > _LIST_KEYS_MAX:
                self._keys[lease_id] = many = SortedKeys()
                many.extend(sorted(attached))

    def detach(self, lease_id: int, key: bytes) -> None:
        """Detach *key*, which was deleted or got another lease. An unknown lease or key has no effect."""
        if not self._complete:
            self._detached.add((lease_id, key))
        attached = self._keys.get(lease_id)
        if attached is None:
            return
        if isinstance(attached, bytes):
            if attached == key:
                del self._keys[lease_id]
        elif key in attached:
            attached.remove(key)
            if len(attached) == 0:
                del self._keys[lease_id]

    def rebuild(self, pairs: Iterable[tuple[int, bytes]]) -> None:
        """Attach the keys from one step of the scan over the live keys.

        The scan may use a view from the time when this store was created: keys that have been detached since then stay
        detached. Leases that do not exist are skipped. A complete store does not even iterate over *pairs*, so a lazy
        scan costs nothing without leases.
        """
        if self._complete:
            return
        for lease_id, key in pairs:
            if lease_id in self._ttl_s and (lease_id, key) not in self._detached:
                self.attach(lease_id, key)

    def rebuilt(self) -> None:
        """Finish the rebuild: the scan has processed all live keys."""
        self._complete = True
        self._detached.clear()
