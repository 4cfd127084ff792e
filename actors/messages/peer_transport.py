"""Messages to PeerTransportActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply, Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.seat import AskSeat, FollowSeats
from actcd.actors.messages.serve import Drain, KeepAliveResults, ReadIndexResult, StartServing

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.membership import PromoteMember
    from actcd.actors.runtime.address import Address
    from actcd.core.raft.messages import Message
    from actcd.core.types import MemberId


class Send(NamedTuple):
    """Send these messages to the members that they name.

    Those that cannot be sent are dropped, and raft is notified.
    """

    messages: Sequence[Message]


class StepAck(NamedTuple):
    """RaftActor has processed several batches of messages, so more can be read from peers."""


class ObserveActivity(NamedTuple):
    """Send the connected members to *observer*, now and after each change."""

    observer: Address[PeerActivityUpdate]


class PeerRequest(NamedTuple):
    """Send an HTTP request to a member's peer URL. The reply is a PeerResponse, or None if there was no response."""

    token: int
    member: MemberId
    method: str
    path: str
    body: bytes
    reply_to: Address[Reply]
    timeout_s: float
    content_type: str = "application/protobuf"
    lane: str = ""
    """Names a set of pipelined connections, for small and frequent requests that are safe to repeat; empty for
    others."""


class PeerResponse(NamedTuple):
    """The response of a member."""

    status: int
    body: bytes
    cluster_id: str = ""
    """In hexadecimal, if the response names one."""
    is_restored: bool = False
    """Whether the response says that the member's log begins with a restore."""


class SetPromotionHandler(NamedTuple):
    """Forward other members' requests to promote a learner to *handler*."""

    handler: Address[PromoteMember]


class SetPeerClient(NamedTuple):
    """Send requests to other members through *transport*. Each may be repeated for *timeout_s* in total."""

    transport: Address[PeerRequest]
    timeout_s: float


PeerTransportMessage = (
    Send
    | StepAck
    | ObserveActivity
    | PeerRequest
    | AskSeat
    | FollowSeats
    | MembershipUpdate
    | Reply
    | ReadIndexResult
    | Tick
    | KeepAliveResults
    | SetPromotionHandler
    | Collect
    | StartServing
    | Drain
)
