"""The revocations in a leader's log that its lessor has not seen yet.

A leader commits on its followers' disks, so it may apply last. Until then, its lessor has a lease whose revocation a
follower has acknowledged, and whose id may belong to a new lease already.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from actcd.core.types import Index, LeaseId


class Revocations:
    """Valid for one term of one leader. A revocation or grant may still fail when it is applied."""

    def __init__(self) -> None:
        self._revoked: dict[LeaseId, Index] = {}
        """The index of each lease's last revocation."""
        self._reused: dict[LeaseId, Index] = {}
        """The index of each lease's last revocation that a grant follows."""

    def __len__(self) -> int:
        return len(self._revoked)

    def __contains__(self, lease: LeaseId) -> bool:
        return lease in self._revoked

    def is_granted_again(self, lease: LeaseId) -> bool:
        return lease in self._reused

    def note_revocation(self, lease: LeaseId, index: Index) -> None:
        self._revoked[lease] = index

    def note_grant(self, lease: LeaseId) -> None:
        if lease in self._revoked:
            self._reused[lease] = self._revoked[lease]

    def forget(self, seen: Index) -> None:
        """Remove the revocations up to the index *seen*."""
        self._revoked = {lease: index for lease, index in self._revoked.items() if index > seen}
        self._reused = {lease: index for lease, index in self._reused.items() if index > seen}
