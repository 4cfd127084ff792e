"""LeaseActor: the expiry of leases.

ApplyActor notifies every member of each lease, but only the leader measures their time. It proposes to revoke expired
leases, which are removed when the proposal is applied.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, final

from actcd.actors.messages.apply import ObserveAuth, ObserveLeases, ObserveOutcomes
from actcd.actors.messages.common import Reply, SoftState, Tick
from actcd.actors.messages.lease import AppliedIndex, KeepAlive, LeaseMessage, ListLeases, TimeToLive
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse, SetPeerClient
from actcd.actors.messages.raft import ObserveRole
from actcd.actors.messages.serve import (
    AuthUpdate,
    Completed,
    KeepAliveResults,
    ProposalsDropped,
    ReadIndexResult,
    TokensUsed,
)
from actcd.actors.own_proposals import OwnProposals
from actcd.actors.read_index import ReadIndexQueue
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.core.auth.rules import NO_RULES, ROOT_USER
from actcd.core.errors import NoLeader, NotPrimaryLessor, RequestTimeout, without_traceback
from actcd.core.lease.lease_events import Checkpointed, Granted, Promote, Revoked
from actcd.core.lease.lessor import Checkpoint
from actcd.core.metrics import TTL_BOUNDS_S, Histogram, Sample
from actcd.core.types import MemberId, Term
from actcd.override import override
from actcd.proto.raft_internal_pb2 import InternalRaftRequest, RequestHeader
from actcd.proto.rpc_pb2 import LeaseCheckpoint, LeaseCheckpointRequest, LeaseRevokeRequest
from actcd.services.http.peer_requests import (
    RENEW_PATH,
    TIMES_PATH,
    decode_renew_response,
    decode_ttl_response,
    encode_renew_request,
    encode_ttl_request,
)
from actcd.services.server import LeaseTimes

if TYPE_CHECKING:
    from collections.abc import Sequence

    import structlog

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.core.errors import EtcdError
    from actcd.core.lease.lessor import Lessor
    from actcd.core.request_id import RequestIds
    from actcd.core.types import LeaseId, RequestId

EXPIRY_CHECK_S = 0.5
"""Interval of the check for expired leases (etcd's interval)."""

FORWARD_TIMEOUT_S = 5.0
"""Timeout of a request to the primary, after which it is repeated."""

REVOKES_PER_CHECK_MAX = 500
"""Maximum number of leases that are revoked at a time (etcd's limit)."""

CHECKPOINTS_PER_ENTRY_MAX = 1000
"""Maximum number of checkpoints in one entry (etcd's limit)."""


class _Forward(NamedTuple):
    """A request that is forwarded to the primary until there is a response."""

    ask: KeepAlive | TimeToLive
    deadline_s: float

    def question(self) -> tuple[str, bytes]:
        """Return path and body of the request to the leader."""
        if isinstance(self.ask, KeepAlive):
            return RENEW_PATH, encode_renew_request(self.ask.asks[0][1])
        return TIMES_PATH, encode_ttl_request(self.ask.lease)

    def answer(self, answer: PeerResponse) -> bool:
        """Forward the leader's response to the requester. Return False if the request should be repeated."""
        ask = self.ask
        if isinstance(ask, KeepAlive):
            ttl_s = decode_renew_response(answer.status, answer.body)
            if ttl_s is not None:
                ask.reply_to.tell(KeepAliveResults([(ask.asks[0][0], ttl_s)]))
            return ttl_s is not None
        times = decode_ttl_response(answer.status, answer.body)
        if times is not None:
            ask.reply_to.tell(Reply(ask.token, times))
        return times is not None

    def fail(self, error: EtcdError) -> None:
        """Reply with *error*. The request is not repeated."""
        ask = self.ask
        if isinstance(ask, KeepAlive):
            ask.reply_to.tell(KeepAliveResults([(ask.asks[0][0], error)]))
        else:
            ask.reply_to.tell(Reply(ask.token, error))


@final
class LeaseActor(NodeActor[LeaseMessage]):
    """Renews leases, and revokes them when they expire.

    Owns: the lessor; renewals that wait until their expired lease is revoked or its checkpoint is cleared; requests
    about leases that are not known yet. Tells: RaftActor (revocations, checkpoints, reads), ApplyActor (queries), the
    senders of requests. Fails when: the lessor detects an inconsistency.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        lessor: Lessor,
        clock: Clock,
        extend_s: float,
        apply: Address[ApplyMessage],
        raft: Address[RaftMessage],
        request_ids: RequestIds,
        logger: structlog.stdlib.BoundLogger,
        fast_renewals: bool = True,
    ) -> None:
        """Without *fast_renewals*, the primary applies everything committed before it renews a lease."""
        super().__init__(dispatcher)
        self._fast_renewals = fast_renewals
        self._lessor = lessor
        self._clock = clock
        self._extend_s = extend_s
        self._apply = apply
        self._raft = raft
        self._ids = request_ids
        self._proposals = OwnProposals(request_ids, raft, self.actor_ref, clock)
        self._logger = logger
        self._rules = NO_RULES
        self._next_check_s = 0.0
        self._role = SoftState(Term(0), MemberId(0), is_leader=False)
        self._led_term = Term(0)
        self._late: dict[LeaseId, list[tuple[int, Address[KeepAliveResults]]]] = {}
        self._clearing: dict[LeaseId, list[tuple[int, Address[KeepAliveResults]]]] = {}
        self._checkpoints: dict[RequestId, Sequence[Checkpoint]] = {}
        """Checkpoints that are proposed, but neither applied nor rejected yet."""
        self._peer_client: Address[PeerRequest] | None = None
        self._forward_timeout_s = 0.0
        self._forwarded: dict[int, _Forward] = {}
        self._forward_count = 0
        self._retries: list[_Forward] = []
        self._unknown: ReadIndexQueue[KeepAlive | TimeToLive] = ReadIndexQueue(raft, self.actor_ref, apply)
        self._introduced = False
        self._granted_count = self._renewed_count = self._revoked_count = self._expired_count = 0
        self._ttls = Histogram(TTL_BOUNDS_S)

    def setup(self) -> None:
        """Subscribe to the leases and the leader."""
        self._apply.tell(ObserveOutcomes(self._ids.owner, self.actor_ref))
        self._apply.tell(ObserveLeases(self.actor_ref))
        self._apply.tell(ObserveAuth(self.actor_ref))
        self._raft.tell(ObserveRole(self.actor_ref))

    @override
    def handle(self, message: LeaseMessage) -> None:
        match message:
            case KeepAlive():
                self._renew(message)
            case ReadIndexResult():
                self._unknown.confirm(message, self._clock.monotonic_s())
            case AppliedIndex():
                self._answer_unknown(message)
            case Collect():
                message.reply_to.tell(Collected(message.round, self._samples()))
            case Granted():
                if self._introduced:
                    self._count_granted(message)
                now_s = self._clock.monotonic_s()
                for lease, ttl_s in message.leases:
                    self._lessor.granted(lease, ttl_s, now_s)
            case Revoked():
                self._revoked_count += len(message.leases)
                for lease in message.leases:
                    self._lessor.revoked(lease)
                    self._answer_late(lease)
                    self._end_clearing(lease, 0)
            case Checkpointed():
                for lease, remaining_s in message.leases:
                    self._lessor.checkpoint(lease, remaining_s)
                    if not remaining_s:
                        self._end_clearing(lease, self._lessor.ttl_s(lease) or 0)
            case TimeToLive():
                self._answer_times(message)
            case Reply():
                self._take_forwarded(message)
            case SetPeerClient():
                self._peer_client, self._forward_timeout_s = message
            case ListLeases():
                message.reply_to.tell(Reply(message.token, self._lessor.expiries()))
            case Promote():
                self._introduced = True  # the leases before this message existed at the start
                self._led_term = message.term
                self._update_primary()
            case SoftState():
                self._role = message
                self._update_primary()
            case Tick():
                if self._retries:
                    self._retry(message.now_s)
                self._unknown.tick(message.now_s)
                if message.now_s >= self._next_check_s:
                    self._next_check_s = message.now_s + EXPIRY_CHECK_S
                    self._revoke_expired(message.now_s)
                    self._checkpoint(message.now_s)
            case AuthUpdate():
                self._rules = message.rules
            case TokensUsed():
                pass  # for listeners
            case Completed():
                self._proposals.note(message)
                for request_id, _ in message.outcomes:
                    self._checkpoints.pop(request_id, None)
            case ProposalsDropped():
                self._proposals.note(message)
                # The lessor returns a lease again if its revocation failed.
                for request_id in message.request_ids:
                    for lease, remaining_s in self._checkpoints.pop(request_id, ()):
                        if remaining_s:
                            self._lessor.checkpoint_refused(lease)
                        else:
                            self._end_clearing(lease, NotPrimaryLessor())

    def _count_granted(self, message: Granted) -> None:
        self._granted_count += len(message.leases)
        for _, ttl_s in message.leases:
            self._ttls.observe(ttl_s)

    def _samples(self) -> list[Sample]:
        return [
            Sample("etcd_debugging_lease_granted_total", self._granted_count),
            Sample("etcd_debugging_lease_renewed_total", self._renewed_count),
            Sample("etcd_debugging_lease_revoked_total", self._revoked_count),
            Sample("etcd_debugging_lease_ttl_total", self._ttls.distribution()),
            Sample("etcd_debugging_server_lease_expired_total", self._expired_count),
            *self._proposals.samples(),
        ]

    def _update_primary(self) -> None:
        """Be primary while this member is the leader and has applied the first entry of its term."""
        primary = self._role.is_leader and self._role.term == self._led_term
        if primary and not self._lessor.primary:
            self._lessor.promote(self._clock.monotonic_s(), self._extend_s)
        elif not primary and self._lessor.primary:
            self._demote()

    def _renew(self, message: KeepAlive, *, caught_up: bool = False) -> None:
        now_s = self._clock.monotonic_s()
        if not self._fast_renewals and not caught_up and self._lessor.primary:
            self._unknown.add(message, now_s)
            return
        answers: list[tuple[int, int | EtcdError]] = []
        for token, lease in message.asks:
            try:
                ttl_s = self._lessor.renew(lease, now_s)
            except NotPrimaryLessor as error:
                if self._peer_client is None or not message.may_forward:
                    answers.append((token, without_traceback(error)))
                else:
                    ask = KeepAlive(((token, lease),), message.reply_to)
                    self._forward(_Forward(ask, now_s + self._forward_timeout_s))
                continue
            if ttl_s is None and lease in self._lessor:
                # The lease has expired, but is not revoked yet. Report that it does not exist only after its
                # revocation.
                self._late.setdefault(lease, []).append((token, message.reply_to))
            elif ttl_s is None and not caught_up:
                self._unknown.add(message._replace(asks=((token, lease),)), now_s)
            elif ttl_s is not None and self._lessor.checkpointed(lease):
                self._clear(lease, token, message.reply_to)
            else:
                self._renewed_count += ttl_s is not None
                answers.append((token, ttl_s or 0))
        if answers:
            message.reply_to.tell(KeepAliveResults(answers))

    def _answer_times(self, message: TimeToLive, *, caught_up: bool = False) -> None:
        if self._lessor.primary and message.lease not in self._lessor and not caught_up:
            self._unknown.add(message, self._clock.monotonic_s())
            return
        times = self._times(message.lease)
        if isinstance(times, NotPrimaryLessor) and self._peer_client is not None and message.may_forward:
            self._forward(_Forward(message, self._clock.monotonic_s() + self._forward_timeout_s))
        else:
            message.reply_to.tell(Reply(message.token, times))

    def _answer_unknown(self, message: AppliedIndex) -> None:
        for ask in self._unknown.take_applied(message.index):
            if isinstance(ask, KeepAlive):
                self._renew(ask, caught_up=True)
            else:
                self._answer_times(ask, caught_up=True)

    # -- requests to the primary -------------------------------------------------------------------------------------

    def _forward(self, forward: _Forward) -> None:
        leader = self._role.leader
        if self._peer_client is None or not leader or self._role.is_leader:
            # there is no leader, or this member is the leader and about to become primary
            self._retries.append(forward)
            return
        self._forward_count += 1
        self._forwarded[self._forward_count] = forward
        path, question = forward.question()
        self._peer_client.tell(
            PeerRequest(self._forward_count, leader, "POST", path, question, self.actor_ref, FORWARD_TIMEOUT_S)
        )

    def _take_forwarded(self, message: Reply) -> None:
        answer = message.outcome
        assert answer is None or isinstance(answer, PeerResponse), answer
        forward = self._forwarded.pop(message.token)
        if answer is None or not forward.answer(answer):
            self._retries.append(forward)

    def _retry(self, now_s: float) -> None:
        retries, self._retries = self._retries, []
        for forward in retries:
            if now_s >= forward.deadline_s:
                forward.fail(RequestTimeout() if self._role.leader else NoLeader())
            elif self._lessor.primary:
                self.handle(forward.ask)
            else:
                self._forward(forward)

    def _answer_late(self, lease: LeaseId) -> None:
        for token, reply_to in self._late.pop(lease, ()):
            reply_to.tell(KeepAliveResults([(token, 0)]))

    def _demote(self) -> None:
        self._lessor.demote()
        # The new leader may still renew these leases, so clients must not get the answer that they have expired.
        late, self._late = self._late, {}
        for asks in late.values():
            for token, reply_to in asks:
                reply_to.tell(KeepAliveResults([(token, NotPrimaryLessor())]))
        self._checkpoints.clear()
        for lease in list(self._clearing):
            self._end_clearing(lease, NotPrimaryLessor())
        for ask in self._unknown.take_all():
            self.handle(ask)

    def _times(self, lease: LeaseId) -> LeaseTimes | NotPrimaryLessor:
        try:
            remaining_s = self._lessor.remaining_s(lease, self._clock.monotonic_s())
        except NotPrimaryLessor as error:
            return without_traceback(error)
        if remaining_s is None:
            return LeaseTimes(None, 0)
        return LeaseTimes(int(remaining_s), self._lessor.ttl_s(lease) or 0)

    # -- checkpoints of long leases ----------------------------------------------------------------------------------

    def _clear(self, lease: LeaseId, token: int, reply_to: Address[KeepAliveResults]) -> None:
        """Reply to a renewal only when the lease's checkpoint is cleared, so that no later leader uses it."""
        waiting = self._clearing.setdefault(lease, [])
        waiting.append((token, reply_to))
        if len(waiting) == 1:
            self._propose_checkpoints([Checkpoint(lease, 0)])

    def _end_clearing(self, lease: LeaseId, ttl_s: int | EtcdError) -> None:
        for token, reply_to in self._clearing.pop(lease, ()):
            self._renewed_count += isinstance(ttl_s, int) and ttl_s > 0
            reply_to.tell(KeepAliveResults([(token, ttl_s)]))

    def _checkpoint(self, now_s: float) -> None:
        while due := self._lessor.due_checkpoints(now_s, CHECKPOINTS_PER_ENTRY_MAX):
            self._propose_checkpoints(due)

    def _propose_checkpoints(self, checkpoints: Sequence[Checkpoint]) -> None:
        batch = LeaseCheckpointRequest(
            checkpoints=[LeaseCheckpoint(ID=lease, remaining_TTL=remaining_s) for lease, remaining_s in checkpoints]
        )
        # Propose it only in this term: after a change of leader, it would shorten a lease that the next leader has
        # renewed.
        request_id = self._proposals.propose(InternalRaftRequest(lease_checkpoint=batch), led_term=self._role.term)
        self._checkpoints[request_id] = checkpoints

    def _revoke_expired(self, now_s: float) -> None:
        expired = self._lessor.expired(now_s, REVOKES_PER_CHECK_MAX)
        if not expired:
            return
        self._logger.info("leases expired", count=len(expired))
        self._expired_count += len(expired)
        header = RequestHeader()
        if self._rules.enabled:  # a lease may have keys of any user
            header.username, header.auth_revision = ROOT_USER, self._rules.revision
        requests = [InternalRaftRequest(header=header, lease_revoke=LeaseRevokeRequest(ID=lease)) for lease in expired]
        # Propose it only in this term: after a change of leader, it would revoke leases that the next leader has
        # renewed.
        self._proposals.propose(*requests, led_term=self._role.term)
