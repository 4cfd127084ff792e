"""Decides from revisions whether two members began with different data, as after restores from different files.

Raft cannot notice that, because their logs are equal. Nor can hashes, if one history is a prefix of the other. But in
a sound cluster, consecutive linearizable reads never return a lower revision, whichever members serve them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

RESTORE_ONE_FILE: Final = (
    "stop all members, move their data directories aside, and restore the same file for each of them, with the same "
    "--bump-revision. Its default is 1000000000 in actcd, and 0 in etcdutl"
)


class RevisionReads(NamedTuple):
    """Three consecutive reads of the revision: on this member, on a peer, and on this member again."""

    before: int
    peer: int
    after: int
    is_peer_linearizable: bool
    """False for an etcd, whose revision may be lower because it lags. This member's reads are always linearizable."""
    restored: int = 0
    """The revision at which this member was restored. A peer that lags has at least that, or else an empty store."""

    @property
    def differ(self) -> bool:
        """Whether the same entries have led to different revisions."""
        if self.is_peer_linearizable:
            return not self.before <= self.peer <= self.after
        return self.peer > self.after or 1 < self.peer < self.restored

    @property
    def needs_hashes(self) -> bool:
        """Whether writes between the reads may have hidden a small difference from an actcd."""
        return self.is_peer_linearizable and self.before != self.after


def describe_revisions(revisions: Mapping[str, int]) -> str:
    """Return the *revisions* of members, which are given by name. 0 is unknown."""
    return ", ".join(
        f"{name} has revision {revision}" if revision else f"{name} has not reported its revision"
        for name, revision in sorted(revisions.items())
    )
