"""MembershipActor: changes of members, leadership transfers, and the cluster version.

It passes each message to the part for that job: changes.py, transfers.py or versions.py. Behaviour: the Cluster section
of the etcd v3 API, and MoveLeader.
"""

from __future__ import annotations

from functools import partial
from math import inf
from typing import TYPE_CHECKING, assert_never, final, override

from actcd.actors.current_members import CurrentMembers
from actcd.actors.membership.changes import MemberChanges
from actcd.actors.membership.surroundings import Surroundings
from actcd.actors.membership.transfers import LeadershipTransfers
from actcd.actors.membership.versions import ClusterVersion
from actcd.actors.messages.apply import ObserveCluster, ObserveOutcomes
from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply, SoftState, Tick
from actcd.actors.messages.membership import ChangeMembers, MembershipMessage, MoveLeader, PromoteMember, StepDown
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.peer_transport import ObserveActivity, SetPromotionHandler
from actcd.actors.messages.raft import AdvanceTicks, ObserveRole
from actcd.actors.messages.serve import Completed, ProposalsDropped
from actcd.actors.own_proposals import OwnProposals
from actcd.actors.pending_replies import PendingReplies
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.core.errors import (
    MemberNotListed,
)
from actcd.core.raft.messages import ConfChangeType

if TYPE_CHECKING:
    import structlog

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.peer_transport import PeerTransportMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.core.request_id import RequestIds
    from actcd.core.types import MemberId


ADDITIONS = frozenset({ConfChangeType.ADD_NODE, ConfChangeType.ADD_LEARNER_NODE})

ACCELERATION_PEERS_MIN = 2
ACCELERATION_S_MAX = 5.0
"""The first election is accelerated if at least this many members are connected within this time after the start
(etcd's rule)."""


@final
class MembershipActor(NodeActor[MembershipMessage]):
    """Changes members and leadership.

    Owns: pending changes and transfers. Tells: RaftActor, ApplyActor (queries), PeerTransportActor (requests to other
    members), the senders of requests. Fails when: never by itself.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        local: MemberId,
        server_version: str,
        strict: bool,
        follows_list: bool = False,
        request_ids: RequestIds,
        timeout_s: float,
        ticks_ahead: int,
        downgrade_check_s: float,
        clock: Clock,
        apply: Address[ApplyMessage],
        raft: Address[RaftMessage],
        peers: Address[PeerTransportMessage],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*strict* rejects changes that would endanger the quorum.

        *ticks_ahead* ticks of the first election timeout are skipped once the other members are connected. During a
        downgrade, the members' versions are checked every *downgrade_check_s*.
        """
        super().__init__(dispatcher)
        me = self.actor_ref
        self._apply = apply
        self._owner = request_ids.owner
        self._follows_list = follows_list
        self._ticks_ahead = ticks_ahead
        self._started_s = clock.monotonic_s()
        self._around = Surroundings(local, me, raft, peers, PendingReplies(me, apply), clock, logger)
        self._current = CurrentMembers(raft, self._around.replies, clock)
        self._proposals = OwnProposals(request_ids, raft, me, clock)
        self._changes = MemberChanges(self._around, request_ids, timeout_s, strict=strict)
        self._transfers = LeadershipTransfers(self._around, timeout_s)
        self._version = ClusterVersion(self._around, self._proposals, server_version, downgrade_check_s)

    def setup(self) -> None:
        """Subscribe to the cluster's members, its leader and the connected members."""
        self._apply.tell(ObserveOutcomes(self._owner, self.actor_ref))
        self._apply.tell(ObserveCluster(self.actor_ref))
        self._around.raft.tell(ObserveRole(self.actor_ref))
        self._around.peers.tell(ObserveActivity(self.actor_ref))
        self._around.peers.tell(SetPromotionHandler(self.actor_ref))

    @override
    def handle(self, message: MembershipMessage) -> None:
        match message:
            case ChangeMembers() if self._follows_list and message.change.type in ADDITIONS and not message.is_listed:
                message.reply_to.tell(Reply(message.token, MemberNotListed()))
            case ChangeMembers():
                self._current.wait(partial(self._changes.change, message))
            case PromoteMember():
                self._current.wait(partial(self._changes.promote, message))
            case MoveLeader():
                self._current.wait(partial(self._transfers.move, message))
            case StepDown():
                self._transfers.step_down(message)
            case PeerActivityUpdate():
                self._around.activity = message
                self._accelerate_first_election()
                self._transfers.follow_connections()
            case MembershipUpdate():
                self._around.cluster = message
            case SoftState():
                self._around.role = message
                self._version.follow_leader()
                self._transfers.follow_leader()
            case Completed():
                self._proposals.note(message)
                for request_id, outcome in message.outcomes:
                    self._version.complete(request_id)
                    self._changes.complete(request_id, outcome)
            case ProposalsDropped():
                self._proposals.note(message)
                for request_id in message.request_ids:
                    self._version.drop(request_id)
                    self._changes.retry(request_id)
            case Reply():
                self._around.replies.take(message.token, message.outcome)
            case Tick():
                self._current.tick()
                self._changes.tick(message.now_s)
                self._transfers.tick(message.now_s)
                self._version.tick(message.now_s)
            case Collect():
                message.reply_to.tell(Collected(message.round, [*self._changes.samples(), *self._proposals.samples()]))
            case _:
                assert_never(message)

    @override
    def idle_until_s(self) -> float:
        is_waiting = self._current.is_waiting or self._changes.is_waiting or self._transfers.is_waiting
        return -inf if is_waiting else self._version.due_s

    def _accelerate_first_election(self) -> None:
        """Let a cluster that has just started skip most of the timeout before its first election."""
        if not self._ticks_ahead or len(self._around.activity.since_s) < ACCELERATION_PEERS_MIN:
            return
        if self._around.clock.monotonic_s() - self._started_s < ACCELERATION_S_MAX:
            self._around.raft.tell(AdvanceTicks(self._ticks_ahead))
        self._ticks_ahead = 0
