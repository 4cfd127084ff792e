"""The state of a member that its listeners report to clients, as in Status and /version."""

from __future__ import annotations

from typing import Final

from actcd.core.membership.downgrade import Downgrade
from actcd.core.types import Index, Term


class MemberStatus:
    """A listener's copy of the state that ApplyActor owns. ServeActor updates it from that actor's messages."""

    def __init__(self, server_version: str) -> None:
        self.server_version: Final = server_version
        """The etcd version that this member reports."""
        self.cluster_version = ""
        """The version that the members have agreed on; empty if there is none yet."""
        self.storage_version = ""
        """The layout version of this member's store."""
        self.downgrade = Downgrade()
        """The state of a downgrade of the cluster."""
        self.term = Term(0)
        """The raft term in which the latest entry was applied. As in etcd, a new term shows with its first entry.

        Responses to writes and watches get their term from ApplyActor, too, so no response falls behind an earlier one.
        """
        self.commit_index = Index(0)
        """The highest index that is known to be committed."""
        self.is_learner = False
        """Whether this member is a learner, which has no vote."""
        self.is_starting = False
        """Whether the listener answers probes before the member serves clients."""
