"""The leases that a visitor sees and may revoke.

A lease has no owner, and etcd's API lets every user revoke one without keys.  The console is stricter: except for root,
a visitor sees a lease only by a key that they can read, and revokes it only if they can read and write all its keys.
"""

from __future__ import annotations

from base64 import b64encode
from hashlib import sha256
from typing import TYPE_CHECKING, Final

from actcd.core.auth.permissions import READ, WRITE
from actcd.extensions.console.access import NOT_PERMITTED, READ_ONLY, Denied
from actcd.extensions.console.calls import filled
from actcd.extensions.console.pending import whole
from actcd.extensions.console.refusals import LEASE_ENDED
from actcd.proto import rpc_pb2 as pb
from actcd.proto.paths import PATHS

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.extensions.console.pending import Answer, PendingRequests, Question, Visitor

PAGE_SIZE: Final = 100
"""Leases in a list, and keys in the response about one lease."""
LISTED_KEYS_MAX: Final = 3
"""Keys of each lease in a list."""
SCANNED_KEYS_MAX: Final = 2000
"""Keys in one request of the search for a user's leases."""


class Leases:
    """Each public method answers a request below /console/api/."""

    def __init__(self, pending: PendingRequests, *, changes: bool) -> None:
        self._pending = pending
        self._changes = changes

    async def page(self, visitor: Visitor, question: Question) -> Answer:
        """Return the visitor's leases in the order of their ids, which no keep-alive changes, from *start* on."""
        start = whole(question, "start")
        ids = sorted(await self._ids(visitor))
        start = min(start, max(len(ids) - 1, 0) // PAGE_SIZE * PAGE_SIZE)  # later pages may have expired
        found = [await self._read(visitor, each) for each in ids[start : start + PAGE_SIZE]]
        leases = [self._described(visitor, each, slice(LISTED_KEYS_MAX)) for each in found if each is not None]
        return {"count": len(ids), "start": start, "leases": leases}

    async def one(self, visitor: Visitor, question: Question) -> Answer:
        """Return the lease *id* with its keys from the position *start* on, and the digest that `revoke` needs."""
        start = whole(question, "start")
        lease = await self._named(visitor, question)
        described = self._described(visitor, lease, slice(start, start + PAGE_SIZE))
        return {**described, "digest": _digest(_readable(visitor, lease))}

    async def revoke(self, visitor: Visitor, question: Question) -> Answer:
        """Revoke the lease *id* if its keys still have the *digest*.  The API cannot do both in one step."""
        if not self._changes:
            raise Denied(403, READ_ONLY)
        lease = await self._named(visitor, question)
        if not self._may_revoke(visitor, lease):
            raise Denied(403, NOT_PERMITTED)
        if question.get("digest") != _digest(lease.keys):
            raise Denied(409, "The lease has other keys than those that were shown.")
        request = pb.LeaseRevokeRequest(ID=lease.ID)
        await self._pending.call(PATHS["LeaseRevoke"], request, pb.LeaseRevokeResponse, visitor.caller)
        return {}

    async def _ids(self, visitor: Visitor) -> list[int]:
        caller = visitor.caller if visitor.is_root else None  # the API needs permission for all leased keys
        found = await self._pending.call(PATHS["LeaseLeases"], pb.LeaseLeasesRequest(), pb.LeaseLeasesResponse, caller)
        if visitor.is_root or not found.leases:
            return [each.ID for each in found.leases]
        own = await self._attached(visitor)
        return [each.ID for each in found.leases if each.ID in own]

    async def _attached(self, visitor: Visitor) -> set[int]:
        """Return the leases of the keys that the visitor can read."""
        leases: set[int] = set()
        for key, end in visitor.permitted(READ).ranges():
            request = pb.RangeRequest(key=key, range_end=end, limit=SCANNED_KEYS_MAX, keys_only=True, serializable=True)
            while True:
                found = await self._pending.call(PATHS["Range"], request, pb.RangeResponse, visitor.caller)
                leases.update(each.lease for each in found.kvs)
                if not found.more:
                    break
                request.key = found.kvs[-1].key + b"\0"
        return leases

    async def _read(self, visitor: Visitor, lease_id: int) -> pb.LeaseTimeToLiveResponse | None:
        """Return a lease with all its keys; None if it has ended, or is not the visitor's."""
        request = pb.LeaseTimeToLiveRequest(ID=lease_id, keys=True)
        caller = visitor.caller if visitor.is_root else None
        lease = await self._pending.call(PATHS["LeaseTimeToLive"], request, pb.LeaseTimeToLiveResponse, caller)
        return lease if lease.grantedTTL and (visitor.is_root or _readable(visitor, lease)) else None

    async def _named(self, visitor: Visitor, question: Question) -> pb.LeaseTimeToLiveResponse:
        """Return the lease *id*.  The error for another user's lease is the same as for a missing one."""
        lease = await self._read(visitor, filled(pb.LeaseRevokeRequest(), {"ID": question.get("id")}).ID)
        if lease is None:
            raise Denied(404, LEASE_ENDED if visitor.is_root else "None of your keys has this lease.")
        return lease

    def _may_revoke(self, visitor: Visitor, lease: pb.LeaseTimeToLiveResponse) -> bool:
        needed = () if visitor.is_root else (visitor.permitted(READ), visitor.permitted(WRITE))
        return self._changes and all(ranges.covers(key, b"") for ranges in needed for key in lease.keys)

    def _described(self, visitor: Visitor, lease: pb.LeaseTimeToLiveResponse, shown: slice) -> Answer:
        keys = _readable(visitor, lease)
        return {
            "id": str(lease.ID),
            "ttl": max(lease.TTL, 0),
            "granted_ttl": lease.grantedTTL,
            "keys": [b64encode(key).decode() for key in keys[shown]],
            "key_count": len(keys),
            "has_other_keys": len(keys) < len(lease.keys),
            "may_revoke": self._may_revoke(visitor, lease),
        }


def _readable(visitor: Visitor, lease: pb.LeaseTimeToLiveResponse) -> list[bytes]:
    if visitor.is_root:
        return list(lease.keys)
    ranges = visitor.permitted(READ)
    return [key for key in lease.keys if ranges.covers(key, b"")]


def _digest(keys: Iterable[bytes]) -> str:
    return sha256(pb.LeaseTimeToLiveResponse(keys=keys).SerializeToString()).hexdigest()
