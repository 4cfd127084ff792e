"""Messages to LeaseActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply, SoftState, Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.peer_transport import SetPeerClient
from actcd.actors.messages.raft import PeerGone, RevocationsLogged
from actcd.actors.messages.serve import AuthEvent, Completed, ProposalsDropped, ReadIndexResult
from actcd.core.lease.lease_events import LeaseEvent

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.serve import KeepAliveResults
    from actcd.actors.runtime.address import Address
    from actcd.core.lease.deferral import Deferral
    from actcd.core.types import Index, LeaseId


class KeepAlive(NamedTuple):
    """Renew these leases. Replies are in the same order, except that those for leases unknown here come later."""

    asks: Sequence[tuple[int, LeaseId]]
    """Pairs of the requester's token and the lease."""
    reply_to: Address[KeepAliveResults]
    may_forward: bool = True
    """Whether to forward the request if this member is not the primary lessor. If not, the reply is an error."""
    deferral: Deferral | None = None
    """Set for requests on a pipelined connection. With NO_DEFERRAL, a request that has to wait gets a Deferral."""


class Withdraw(NamedTuple):
    """The client of these renewals has left. If they would have to be forwarded, the reply is an error instead."""

    tokens: Sequence[int]
    reply_to: Address[KeepAliveResults]


class TimeToLive(NamedTuple):
    """Return the remaining time of a lease. The reply is a LeaseTimes."""

    token: int
    lease: LeaseId
    reply_to: Address[Reply]
    may_forward: bool = True
    deferral: Deferral | None = None
    """KeepAlive describes `may_forward` and `deferral`."""


class ListLeases(NamedTuple):
    """Return the expiry time of each lease, by id."""

    token: int
    reply_to: Address[Reply]


class AppliedIndex(NamedTuple):
    """From ApplyActor: all entries up to *index* are applied, and all resulting messages were sent before."""

    index: Index  # type: ignore[assignment]  # hides the unused tuple.index


LeaseMessage = (
    LeaseEvent
    | KeepAlive
    | Withdraw
    | TimeToLive
    | ListLeases
    | AuthEvent
    | SoftState
    | PeerGone
    | MembershipUpdate
    | PeerActivityUpdate
    | Tick
    | Completed
    | ProposalsDropped
    | Reply
    | SetPeerClient
    | Collect
    | ReadIndexResult
    | AppliedIndex
    | RevocationsLogged
)
