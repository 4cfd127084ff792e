"""Messages to MembershipActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply, SoftState, Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.serve import Completed, ProposalsDropped

if TYPE_CHECKING:
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.raft.messages import ConfChange
    from actcd.core.types import MemberId


class ChangeMembers(NamedTuple):
    """Apply a membership change.

    The reply has the resulting members, encoded as in MemberListResponse, or an EtcdError.
    """

    token: int
    change: ConfChange
    reply_to: Address[Reply]
    is_listed: bool = False
    """Whether it adds a seat of the list `members`. With that list, no other member can be added."""


class PromoteMember(NamedTuple):
    """Promote a learner to a voter. The reply is the same as to ChangeMembers."""

    token: int
    member: MemberId
    reply_to: Address[Reply]
    may_forward: bool = True
    """Whether to forward the request if this member is not the leader. If not, the reply is an error."""


class MoveLeader(NamedTuple):
    """Transfer leadership to *to*. The reply is None when it is the leader, or an EtcdError."""

    token: int
    to: MemberId
    reply_to: Address[Reply]


class StepDown(NamedTuple):
    """This member is about to stop.

    If it is the leader, transfer leadership. Then, or after *timeout_s*, send *after*.
    """

    timeout_s: float
    after: AnyDelivery


MembershipMessage = (
    ChangeMembers
    | PromoteMember
    | MoveLeader
    | StepDown
    | PeerActivityUpdate
    | MembershipUpdate
    | SoftState
    | Completed
    | ProposalsDropped
    | Reply
    | Tick
    | Collect
)
