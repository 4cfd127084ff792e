"""CompactorActor: automatic compaction, while this member is the leader.

A schedule (core/mvcc/upkeep/auto_compaction.py) decides when and at which revision to compact. This actor passes the
store's revision to it, and proposes the compactions.

With `auto-compaction-spares-old-data`, the schedule applies only to a store that was compacted before. A new cluster
is compacted at its first revision, which removes nothing. So the store itself carries the decision to later members.
Clients compact, too. So for a seat that has recorded that its cluster keeps history, only a compaction at the first
revision counts, with which the operator lets the schedule begin.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple, assert_never, final, override

from actcd.actors.messages.apply import LocalQuery, ObserveOutcomes
from actcd.actors.messages.common import Reply, SoftState, Tick
from actcd.actors.messages.compactor import CompactorMessage
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.raft import ObserveRole
from actcd.actors.messages.serve import Completed, ProposalsDropped
from actcd.actors.messages.state_questions import CompactRevision, CurrentRevision
from actcd.actors.own_proposals import OwnProposals
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.core.errors import Compacted, EtcdError, RequestTimeout
from actcd.core.types import MemberId, Term
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import CompactionRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.core.mvcc.upkeep.auto_compaction import Schedule
    from actcd.core.request_id import RequestIds
    from actcd.core.types import RequestId

_CURRENT: Final = 0
_COMPACTED: Final = 1
"""Tokens of the queries for these revisions."""
_RELEASING_REVISION: Final = 1
"""A compaction at this revision removes nothing, but records in the store that the schedule may begin."""


class _Attempt(NamedTuple):
    """A proposed compaction."""

    request_id: RequestId
    revision: int
    deadline_s: float


@final
class CompactorActor(NodeActor[CompactorMessage]):
    """Compacts by a schedule.

    Owns: the schedule, the pending compaction. Tells: ApplyActor (queries), RaftActor. Fails when: never by itself.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        schedule: Schedule,
        request_ids: RequestIds,
        timeout_s: float,
        clock: Clock,
        apply: Address[ApplyMessage],
        raft: Address[RaftMessage],
        logger: structlog.stdlib.BoundLogger,
        spares_old_data: bool = False,
        is_founder: bool = False,
        keeps_history: bool = False,
        release_history: Callable[[], None] = lambda: None,
    ) -> None:
        """*is_founder*: whether this member starts as a founder of an empty cluster."""
        super().__init__(dispatcher)
        self._is_sparing = spares_old_data
        self._is_founder = is_founder
        self._keeps_history = keeps_history
        self._release_history = release_history
        self._has_warned = False
        self._schedule = schedule
        self._ids = request_ids
        self._proposals = OwnProposals(request_ids, raft, self.actor_ref, clock)
        self._timeout_s = timeout_s
        self._clock = clock
        self._apply = apply
        self._raft = raft
        self._logger = logger
        self._role = SoftState(Term(0), MemberId(0), is_leader=False)
        self._next_s = self._begins_s = 0.0
        self._attempt: _Attempt | None = None

    def setup(self) -> None:
        """Subscribe to the results of proposals and to the leader."""
        self._apply.tell(ObserveOutcomes(self._ids.owner, self.actor_ref))
        self._raft.tell(ObserveRole(self.actor_ref))

    @override
    def handle(self, message: CompactorMessage) -> None:
        match message:
            case Tick():
                if self._attempt is not None and message.now_s >= self._attempt.deadline_s:
                    self._end(RequestTimeout())
                if self._is_sparing:
                    self._apply.tell(LocalQuery(_COMPACTED, CompactRevision(), self.actor_ref))
                if message.now_s >= self._next_s:
                    self._next_s = message.now_s + self._schedule.interval_s
                    self._apply.tell(LocalQuery(_CURRENT, CurrentRevision(), self.actor_ref))
            case Reply():
                assert isinstance(message.outcome, int), message
                if message.token == _COMPACTED:
                    self._note_compacted(message.outcome)
                else:
                    self._compact_if_due(message.outcome)
            case Completed():
                self._proposals.note(message)
                for request_id, outcome in message.outcomes:
                    if self._attempt is not None and request_id == self._attempt.request_id:
                        self._end(outcome if isinstance(outcome, EtcdError) else None)
            case ProposalsDropped():
                self._proposals.note(message)
                if self._attempt is not None and self._attempt.request_id in message.request_ids:
                    self._end(message.error)
            case SoftState():
                self._role = message
            case Collect():
                message.reply_to.tell(Collected(message.round, self._proposals.samples()))
            case _:
                assert_never(message)

    @override
    def idle_until_s(self) -> float:
        return self._next_s if self._attempt is None and not self._is_sparing else -inf

    def _note_compacted(self, revision: int) -> None:
        if self._keeps_history and revision == _RELEASING_REVISION:
            self._keeps_history = False
            self._release_history()
            self._begins_s = self._clock.monotonic_s() + self._timeout_s  # the followers must see this revision, too
        if revision > 0:
            self._is_sparing = self._keeps_history
        elif self._is_founder and self._role.is_leader and self._attempt is None:
            self._propose(_RELEASING_REVISION)

    def _compact_if_due(self, revision: int) -> None:
        now_s = self._clock.monotonic_s()
        leads = self._role.is_leader and self._attempt is None and now_s >= self._begins_s
        due = self._schedule.due(now_s, revision, leads=leads)
        if due is None:
            return
        if not self._is_sparing:
            self._propose(due)
        elif not self._has_warned:
            self._has_warned = True
            self._logger.warning(
                "automatic compaction spares this cluster's history",
                advice="turn auto-compaction-spares-old-data off to start it, or set auto-compaction-retention to 0",
            )

    def _propose(self, due: int) -> None:
        self._logger.info("starting auto compaction", revision=due)
        request = InternalRaftRequest(compaction=CompactionRequest(revision=due))
        # Only for this term, because the next leader has a schedule of its own.
        request_id = self._proposals.propose(request, led_term=self._role.term)
        self._attempt = _Attempt(request_id, due, self._clock.monotonic_s() + self._timeout_s)

    def _end(self, error: EtcdError | None) -> None:
        attempt, self._attempt = self._attempt, None
        assert attempt is not None
        if error is None or isinstance(error, Compacted):  # a client may have compacted at a later revision
            self._logger.info("completed auto compaction", revision=attempt.revision)
            self._schedule.compacted(self._clock.monotonic_s(), attempt.revision)
        else:
            self._logger.warning(
                "failed auto compaction; it is tried again at the next interval",
                revision=attempt.revision,
                error=error.text,
            )
