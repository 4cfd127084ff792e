"""Messages to RaftActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Tick
from actcd.actors.messages.metrics import Collect

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.common import Question, Reply, SoftState
    from actcd.actors.messages.disk_space import UnappliedEntries
    from actcd.actors.messages.peer_transport import PeerRequest, Send
    from actcd.actors.messages.serve import LagUpdate, ProposalsDropped, ReadIndexResult
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.raft.messages import ConfChange, ConfChangeV2, Message
    from actcd.core.raft.node import RaftNode
    from actcd.core.types import Index, LeaseId, MemberId, RequestId, Term


class Propose(NamedTuple):
    """Propose entries. Each is an encoded InternalRaftRequest with the id of its response.

    The response comes from ApplyActor. RaftActor replies only if none will come.
    """

    proposals: Sequence[tuple[RequestId, bytes]]
    refuse_to: Address[ProposalsDropped]
    led_term: Term | None = None
    """If set, only the leader of this term may make these proposals. They are rejected if this member does not lead the
    term, and never forwarded."""
    leases: Sequence[Sequence[LeaseId]] = ()
    """If set, the leases that each proposal ends or shortens. It is rejected if one of their ids is granted again."""


class ProposeConfChange(NamedTuple):
    """Propose a configuration change. *data* is an encoded raftpb.ConfChange."""

    request_id: RequestId
    data: bytes
    refuse_to: Address[ProposalsDropped]


class ReadIndex(NamedTuple):
    """Return an index that linearizable reads must wait for from now on."""

    context: int
    """The requester's number for this round, which is returned in the result."""
    reply_to: Address[ReadIndexResult]


class Step(NamedTuple):
    """Process messages from other members, then send *after*."""

    messages: Sequence[Message]
    after: AnyDelivery | None = None


class Unreachable(NamedTuple):
    """A message to this member was lost."""

    member: MemberId


class PeerGone(NamedTuple):
    """The peer *member* has closed its connections and accepts no new one, so its process seems to have ended."""

    member: MemberId


class SnapshotStatus(NamedTuple):
    """Sending a snapshot to this member has ended after *took_s*."""

    member: MemberId
    ok: bool
    took_s: float = 0.0


class SnapshotInstalled(NamedTuple):
    """The store has been replaced by the snapshot at *index*."""

    index: Index  # type: ignore[assignment]  # hides the unused tuple.index


class SetTransport(NamedTuple):
    """Send messages to other members through *transport*."""

    transport: Address[Send | PeerRequest]


class AdvanceTicks(NamedTuple):
    """The other members are reachable: advance the clock by *ticks* if there is no leader yet."""

    ticks: int


class QueryRaft(NamedTuple):
    """Reply with the answer to *question*, which is one of raft_questions.py."""

    token: int
    question: Question[RaftNode, object]
    reply_to: Address[Reply]


class ReportUnapplied(NamedTuple):
    """Send the size of the log's entries that are not in the store yet to *reply_to*.

    If the room of a majority is boundless now, send the answer again at the first tick at which it is not.
    """

    reply_to: Address[UnappliedEntries]
    growth_room: int
    """That of this member's disk (core/raft/growth.py)."""


class Stable(NamedTuple):
    """The log is durable up to this point. Ignored if the term has changed."""

    term: Term
    index: Index  # type: ignore[assignment]  # hides the unused tuple.index


class DiskStallUpdate(NamedTuple):
    """From WalActor: a sync has been running for longer than an election takes, or has finished after that."""

    stalled: bool


class LogSpaceUpdate(NamedTuple):
    """From DiskSpaceActor: how much the log may grow until the next measurement."""

    size_bytes: int


class Applied(NamedTuple):
    """The state machine has applied all entries up to *index*."""

    index: Index  # type: ignore[assignment]  # hides the unused tuple.index


class ConfChangeApplied(NamedTuple):
    """The state machine has applied this configuration change. None: the change was invalid and has no effect."""

    change: ConfChange | ConfChangeV2 | None


class TransferLeader(NamedTuple):
    """Transfer leadership to *to*."""

    to: MemberId


class HandOver(NamedTuple):
    """Transfer leadership to the best voter, because this member is about to stop."""


class LeaderUnreached(NamedTuple):
    """Forwarded renewals have failed to reach the leader of *term* for an election timeout."""

    term: Term


class ObserveLag(NamedTuple):
    """Notify *observer* of this member's lag level, now and after each change."""

    observer: Address[LagUpdate]


class ObserveRole(NamedTuple):
    """Send the leader, the term and this member's role to *observer*, now and after each change."""

    observer: Address[SoftState]


class RevocationsLogged(NamedTuple):
    """To LeaseActor: this leader has appended revocations of these leases, at these indexes."""

    revocations: Sequence[tuple[LeaseId, Index]]


class ObserveRevocations(NamedTuple):
    """While this member leads, notify *observer* of the revocations of leases that enter the log."""

    observer: Address[RevocationsLogged]


class RevocationsSeen(NamedTuple):
    """From LeaseActor: its further proposals consider the revocations up to *applied*."""

    applied: Index


RaftMessage = (
    Propose
    | ProposeConfChange
    | ReadIndex
    | Step
    | Unreachable
    | PeerGone
    | SnapshotStatus
    | SnapshotInstalled
    | SetTransport
    | AdvanceTicks
    | QueryRaft
    | ReportUnapplied
    | Stable
    | DiskStallUpdate
    | LogSpaceUpdate
    | Applied
    | ConfChangeApplied
    | TransferLeader
    | HandOver
    | LeaderUnreached
    | ObserveLag
    | ObserveRole
    | ObserveRevocations
    | RevocationsSeen
    | MembershipUpdate
    | PeerActivityUpdate
    | Tick
    | Collect
)
