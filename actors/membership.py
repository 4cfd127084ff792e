"""MembershipActor: changes of members, leadership transfers, and the cluster version.

A change is validated against the applied members and the current connections, proposed once, and answered when it is
applied on this member. Requests that need the leader are forwarded to it. Behaviour: the Cluster section of the etcd v3
API, and MoveLeader.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple, assert_never, final

from actcd.actors.messages.apply import ObserveCluster, ObserveOutcomes
from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply, SoftState, Tick
from actcd.actors.messages.membership import ChangeMembers, MembershipMessage, MoveLeader, PromoteMember, StepDown
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.peer_transport import ObserveActivity, PeerRequest, PeerResponse, SetPromotionHandler
from actcd.actors.messages.raft import AdvanceTicks, HandOver, ObserveRole, ProposeConfChange, TransferLeader
from actcd.actors.messages.raft_questions import IsLearnerReady
from actcd.actors.messages.serve import Completed, ProposalsDropped
from actcd.actors.messages.state_questions import AppliedTerm, CurrentCluster, EncodedMembers
from actcd.actors.own_proposals import OwnProposals
from actcd.actors.pending_replies import PendingReplies
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.core.errors import (
    BadLeaderTransferee,
    EtcdError,
    LearnerNotReady,
    MemberNotListed,
    NotLeader,
    RequestTimeout,
    TimeoutLeaderTransfer,
    without_traceback,
)
from actcd.core.membership.change import promote_member_change
from actcd.core.membership.downgrade import is_complete, version_to_lower_to
from actcd.core.membership.strict_reconfig import HEALTHY_AFTER_S, check_strict_reconfig
from actcd.core.membership.version import Version
from actcd.core.membership.version_monitor import decide_cluster_version, parse_version_response
from actcd.core.metrics import Sample
from actcd.core.raft.messages import ConfChange, ConfChangeType
from actcd.core.types import MemberId, Term
from actcd.core.version import MIN_CLUSTER_VERSION, release_of
from actcd.override import override
from actcd.proto.membership_pb2 import ClusterVersionSetRequest
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.services.http.peer_requests import PROMOTE_PATH, promote_outcome
from actcd.wal.codec import encode_conf_change

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.peer_transport import PeerTransportMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.clock import Clock
    from actcd.core.membership.cluster import Cluster
    from actcd.core.request_id import RequestIds
    from actcd.core.types import RequestId

    Then = Callable[[object], None]

VERSIONS_CHECK_S = 5.0
"""Interval in which the leader requests the members' versions (etcd's interval)."""

ASK_TIMEOUT_S = 5.0

ADDITIONS = frozenset({ConfChangeType.ADD_NODE, ConfChangeType.ADD_LEARNER_NODE})

ACCELERATION_PEERS_MIN = 2
ACCELERATION_S_MAX = 5.0
"""The first election is accelerated if at least this many members are connected within this time after the start
(etcd's rule)."""


class CountingRef:
    """An address that calls *count* with each outcome before it forwards the message."""

    def __init__(self, to: Address[Reply], count: Callable[[object], None]) -> None:
        self._to = to
        self._count = count

    def tell(self, message: Reply) -> None:
        self._count(message.outcome)
        self._to.tell(message)


class _Pending(NamedTuple):
    """A pending change."""

    token: int
    change: ConfChange
    reply_to: Address[Reply]
    deadline_s: float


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
        self._local = local
        self._server_version = Version.parse(server_version)
        self._release = release_of(server_version)
        self._strict = strict
        self._follows_list = follows_list
        self._ids = request_ids
        self._proposals = OwnProposals(request_ids, raft, self.actor_ref, clock)
        self._timeout_s = timeout_s
        self._ticks_ahead = ticks_ahead
        self._downgrade_check_s = downgrade_check_s
        self._started_s = clock.monotonic_s()
        self._clock = clock
        self._apply = apply
        self._raft = raft
        self._peers = peers
        self._logger = logger
        self._cluster = MembershipUpdate((), (), "")
        self._activity = PeerActivityUpdate({})
        self._role = SoftState(Term(0), MemberId(0), is_leader=False)
        self._pending: dict[RequestId, _Pending] = {}
        self._retries: list[Callable[[], None]] = []
        self._moves: list[tuple[MoveLeader, float]] = []
        self._leaving: list[tuple[AnyDelivery, float]] = []
        self._replies = PendingReplies(self.actor_ref, apply)
        self._versions_due_s = 0.0
        self._downgrading = False
        self._version_attempt: RequestId | None = None
        self._promoted_count = 0
        self._promotions_refused: Counter[str] = Counter()

    def setup(self) -> None:
        """Subscribe to the cluster's members, its leader and the connected members."""
        self._apply.tell(ObserveOutcomes(self._ids.owner, self.actor_ref))
        self._apply.tell(ObserveCluster(self.actor_ref))
        self._raft.tell(ObserveRole(self.actor_ref))
        self._peers.tell(ObserveActivity(self.actor_ref))
        self._peers.tell(SetPromotionHandler(self.actor_ref))

    @override
    def handle(self, message: MembershipMessage) -> None:
        match message:
            case ChangeMembers() if self._follows_list and message.change.type in ADDITIONS and not message.is_listed:
                message.reply_to.tell(Reply(message.token, MemberNotListed()))
            case ChangeMembers():
                self._change(message)
            case PromoteMember():
                self._promote(message, self._clock.monotonic_s() + self._timeout_s)
            case MoveLeader():
                self._move(message)
            case StepDown():
                self._step_down(message)
            case PeerActivityUpdate():
                self._activity = message
                self._accelerate_first_election()
                if self._leaving and not self._connected_voters():
                    self._leave()
            case MembershipUpdate():
                self._cluster = message
            case SoftState():
                self._role = message
                if not message.is_leader:
                    self._version_attempt = None  # the proposal may have been lost without a notification
                self._versions_due_s = 0.0
                self._notice_leader()
            case Completed():
                self._proposals.note(message)
                for request_id, outcome in message.outcomes:
                    self._complete(request_id, outcome)
            case ProposalsDropped():
                self._proposals.note(message)
                for request_id in message.request_ids:
                    self._refused(request_id, message.error)
            case Reply():
                self._replies.take(message.token, message.outcome)
            case Tick():
                self._tick(message.now_s)
            case Collect():
                message.reply_to.tell(Collected(message.round, self._samples()))
            case _:
                assert_never(message)

    # -- changes -----------------------------------------------------------------------------------------------------

    def _change(self, asked: ChangeMembers) -> None:
        request_id = self._ids.make()
        change = ConfChange(asked.change.type, asked.change.node_id, request_id, asked.change.context)
        deadline_s = self._clock.monotonic_s() + self._timeout_s

        def with_cluster(cluster: Cluster) -> None:
            refusal = self._refusal(cluster, change)
            if refusal is not None:
                asked.reply_to.tell(Reply(asked.token, refusal))
                return
            self._pending[request_id] = _Pending(asked.token, change, asked.reply_to, deadline_s)
            self._propose(request_id)

        self._replies.query(CurrentCluster(), with_cluster)

    def _refusal(self, cluster: Cluster, change: ConfChange) -> EtcdError | None:
        """Return the reason to reject *change*, or None."""
        now_s, since_s = self._clock.monotonic_s(), self._activity.since_s
        steady = [member for member, since in since_s.items() if now_s - since >= HEALTHY_AFTER_S]
        try:
            cluster.validate(change)
            if self._strict:
                check_strict_reconfig(cluster, change, local=self._local, connected=since_s.keys(), steady=steady)
        except EtcdError as error:
            return without_traceback(error)
        return None

    def _propose(self, request_id: RequestId) -> None:
        pending = self._pending.get(request_id)
        if pending is not None:
            data = encode_conf_change(pending.change)
            self._raft.tell(ProposeConfChange(request_id, data, self.actor_ref))

    def _propose_again(self, request_id: RequestId) -> None:
        """Propose a change again if it is still valid. The change that blocked it may have made it invalid."""
        pending = self._pending.get(request_id)
        if pending is None:
            return

        def with_cluster(cluster: Cluster) -> None:
            refusal = self._refusal(cluster, pending.change)
            if refusal is not None and self._pending.pop(request_id, None) is not None:
                pending.reply_to.tell(Reply(pending.token, refusal))
            else:
                self._propose(request_id)

        self._replies.query(CurrentCluster(), with_cluster)

    def _refused(self, request_id: RequestId, error: EtcdError) -> None:
        if request_id == self._version_attempt:
            self._version_attempt = None
        elif request_id in self._pending:
            # There is no leader, or another change is pending. Both are temporary, and the request has a timeout.
            del error
            self._retries.append(lambda: self._propose_again(request_id))

    def _complete(self, request_id: RequestId, outcome: bytes | EtcdError) -> None:
        if request_id == self._version_attempt:
            self._version_attempt = None
            self._logger.info("set cluster version", cluster_version=self._cluster.version)
            return
        pending = self._pending.pop(request_id, None)
        if pending is None:
            return
        if isinstance(outcome, EtcdError):
            pending.reply_to.tell(Reply(pending.token, outcome))
            return
        self._logger.info(
            "changed the members", change=pending.change.type.name.lower(), changed_id=f"{pending.change.node_id:x}"
        )
        self._replies.query(EncodedMembers(), lambda members: pending.reply_to.tell(Reply(pending.token, members)))

    # -- promotion ---------------------------------------------------------------------------------------------------

    def _promote(self, asked: PromoteMember, deadline_s: float) -> None:
        if self._clock.monotonic_s() >= deadline_s:
            asked.reply_to.tell(Reply(asked.token, RequestTimeout()))
        elif self._role.is_leader:
            self._promote_here(asked)
        elif not asked.may_forward:
            asked.reply_to.tell(Reply(asked.token, NotLeader()))
        elif not self._role.leader:
            self._retries.append(lambda: self._promote(asked, deadline_s))
        else:
            self._promote_there(asked, deadline_s)

    def _promote_here(self, asked: PromoteMember) -> None:
        reply_to = CountingRef(asked.reply_to, self._count_promotion)
        change = ChangeMembers(asked.token, promote_member_change(asked.member), reply_to)

        def with_readiness(ready: object) -> None:
            if ready is False:
                reply_to.tell(Reply(asked.token, LearnerNotReady()))
            else:
                self._change(change)

        is_connected = asked.member in self._activity.since_s
        self._replies.query_raft(self._raft, IsLearnerReady(asked.member, is_connected), with_readiness)

    def _count_promotion(self, outcome: object) -> None:
        if isinstance(outcome, EtcdError):
            self._promotions_refused[outcome.text] += 1
        else:
            self._promoted_count += 1

    def _samples(self) -> list[Sample]:
        return [
            Sample("etcd_server_learner_promote_successes", self._promoted_count),
            *self._proposals.samples(),
            *(
                Sample("etcd_server_learner_promote_failures", count, (reason,))
                for reason, count in self._promotions_refused.items()
            ),
        ]

    def _promote_there(self, asked: PromoteMember, deadline_s: float) -> None:
        def with_answer(answer: object) -> None:
            assert answer is None or isinstance(answer, PeerResponse), answer
            outcome = None if answer is None else promote_outcome(answer.status, answer.body)
            if outcome is None:
                self._retries.append(lambda: self._promote(asked, deadline_s))
            else:
                asked.reply_to.tell(Reply(asked.token, outcome))

        self._ask(self._role.leader, "POST", f"{PROMOTE_PATH}{asked.member}", with_answer)

    # -- leadership --------------------------------------------------------------------------------------------------

    def _move(self, asked: MoveLeader) -> None:
        refusal: EtcdError | None = None
        if not self._role.is_leader:
            refusal = NotLeader()
        elif asked.to != self._local and asked.to not in self._voters():
            refusal = BadLeaderTransferee()
        if refusal is not None or asked.to == self._local:
            asked.reply_to.tell(Reply(asked.token, refusal))
            return
        self._logger.info("transferring leadership", to=f"{asked.to:x}")
        self._moves.append((asked, self._clock.monotonic_s() + self._timeout_s))
        self._raft.tell(TransferLeader(asked.to))

    def _step_down(self, asked: StepDown) -> None:
        if not self._role.is_leader or not self._connected_voters():
            asked.after.send()
            return
        self._leaving.append((asked.after, self._clock.monotonic_s() + asked.timeout_s))
        self._raft.tell(HandOver())

    def _notice_leader(self) -> None:
        for asked, _ in [move for move in self._moves if move[0].to == self._role.leader]:
            asked.reply_to.tell(Reply(asked.token, None))
        self._moves = [move for move in self._moves if move[0].to != self._role.leader]
        if self._leaving and not self._role.is_leader and self._role.leader:
            self._logger.info("transferring leadership before the stop", to=f"{self._role.leader:x}")
            self._leave()

    def _leave(self) -> None:
        leaving, self._leaving = self._leaving, []
        for after, _ in leaving:
            after.send()

    def _connected_voters(self) -> list[MemberId]:
        return [member for member in self._voters() if member in self._activity.since_s]

    def _voters(self) -> list[MemberId]:
        return [member.id for member in self._cluster.members if not member.is_learner and member.id != self._local]

    def _accelerate_first_election(self) -> None:
        """Let a cluster that has just started skip most of the timeout before its first election."""
        if not self._ticks_ahead or len(self._activity.since_s) < ACCELERATION_PEERS_MIN:
            return
        if self._clock.monotonic_s() - self._started_s < ACCELERATION_S_MAX:
            self._raft.tell(AdvanceTicks(self._ticks_ahead))
        self._ticks_ahead = 0

    # -- versions ----------------------------------------------------------------------------------------------------

    def _check_versions(self, now_s: float) -> None:
        downgrading = self._cluster.downgrade.enabled
        if downgrading is not self._downgrading:
            self._downgrading = downgrading
            if downgrading:
                self._versions_due_s = now_s + self._downgrade_check_s
        settled = len(self._cluster.members) < 2 and self._cluster.version == self._release
        if not self._role.is_leader or (settled and not downgrading) or now_s < self._versions_due_s:
            return
        self._versions_due_s = now_s + (self._downgrade_check_s if downgrading else VERSIONS_CHECK_S)
        self._replies.query(AppliedTerm(), self._ask_versions)

    def _ask_versions(self, applied_term: int) -> None:
        if applied_term < self._role.term:
            # The latest changes by earlier leaders may not be applied here yet. etcd also waits for the first entry of
            # its term.
            self._versions_due_s = 0.0
            return
        reported: dict[MemberId, Version | None] = {}
        asked = [member.id for member in self._cluster.members]

        def with_version(member: MemberId, version: Version | None) -> None:
            reported[member] = version
            if len(reported) == len(asked):
                self._settle_version(list(reported.values()))

        for member in asked:
            if member == self._local:
                with_version(member, self._server_version)
            else:
                self._ask_version(member, with_version)

    def _ask_version(self, member: MemberId, then: Callable[[MemberId, Version | None], None]) -> None:
        def with_answer(answer: object) -> None:
            then(member, parse_version_response(answer.body) if isinstance(answer, PeerResponse) else None)

        self._ask(member, "GET", "/version", with_answer)

    def _settle_version(self, reported: list[Version | None]) -> None:
        if not self._role.is_leader or self._version_attempt is not None:
            return
        cluster, downgrade = self._cluster, self._cluster.downgrade
        request = InternalRaftRequest()
        if downgrade.enabled and is_complete(reported, downgrade):
            self._logger.info("the cluster has been downgraded", target_version=downgrade.target)
            request.downgrade_info_set.SetInParent()
        else:
            version = (
                version_to_lower_to(cluster.version, reported, downgrade)
                if downgrade.enabled
                else decide_cluster_version(cluster.version, reported, MIN_CLUSTER_VERSION)
            )
            if version is None:
                return
            request.cluster_version_set.CopyFrom(ClusterVersionSetRequest(ver=version))
        # Propose it only in this term, because the next leader requests the versions itself, and they may have changed.
        self._version_attempt = self._proposals.propose(request, led_term=self._role.term)

    # -- time and requests --------------------------------------------------------------------------------------------

    def _tick(self, now_s: float) -> None:
        retries, self._retries = self._retries, []
        for retry in retries:
            retry()
        for request_id in [key for key, pending in self._pending.items() if pending.deadline_s <= now_s]:
            pending = self._pending.pop(request_id)
            pending.reply_to.tell(Reply(pending.token, RequestTimeout()))
        for asked, deadline_s in self._moves:
            if deadline_s <= now_s:
                asked.reply_to.tell(Reply(asked.token, TimeoutLeaderTransfer()))
        self._moves = [move for move in self._moves if move[1] > now_s]
        for after, deadline_s in self._leaving:
            if deadline_s <= now_s:
                after.send()
        self._leaving = [leaving for leaving in self._leaving if leaving[1] > now_s]
        self._check_versions(now_s)

    def _ask(self, member: MemberId, method: str, path: str, then: Then) -> None:
        self._peers.tell(
            PeerRequest(self._replies.expect(then), member, method, path, b"", self.actor_ref, ASK_TIMEOUT_S)
        )
