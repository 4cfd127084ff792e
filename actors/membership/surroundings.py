"""What the parts of MembershipActor share: their knowledge of the cluster, and the addresses of other actors."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, SoftState
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse
from actcd.core.types import MemberId, Term

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.messages.membership import MembershipMessage
    from actcd.actors.messages.peer_transport import PeerTransportMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock

ASK_TIMEOUT_S: Final = 5.0
"""Timeout of a request to another member."""


@dataclass(slots=True)
class Surroundings:
    """Only MembershipActor writes it, when a message reports a change."""

    local: MemberId
    me: Address[MembershipMessage]
    raft: Address[RaftMessage]
    peers: Address[PeerTransportMessage]
    replies: PendingReplies
    clock: Clock
    logger: structlog.stdlib.BoundLogger
    cluster: MembershipUpdate = MembershipUpdate((), (), "")  # noqa: RUF009 - immutable
    activity: PeerActivityUpdate = PeerActivityUpdate({})  # noqa: RUF009 - replaced, never changed
    role: SoftState = SoftState(Term(0), MemberId(0), is_leader=False)  # noqa: RUF009 - immutable

    def other_voters(self) -> list[MemberId]:
        return [member.id for member in self.cluster.members if not member.is_learner and member.id != self.local]

    def is_voter_connected(self) -> bool:
        """Return whether another voter is connected."""
        return any(member in self.activity.since_s for member in self.other_voters())

    def ask(self, member: MemberId, method: str, path: str, then: Callable[[PeerResponse | None], None]) -> None:
        """Send an HTTP request to *member*. *then* gets the response, or None if there is none in time."""
        self.peers.tell(PeerRequest(self.replies.expect(then), member, method, path, b"", self.me, ASK_TIMEOUT_S))
