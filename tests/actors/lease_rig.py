"""A LeaseActor with recorded mailboxes."""

from __future__ import annotations

from math import inf

from actcd.actors.lease.actor import LeaseActor
from actcd.actors.messages.apply import LocalQuery
from actcd.actors.messages.common import SoftState, Tick
from actcd.actors.messages.lease import AppliedIndex, KeepAlive
from actcd.actors.messages.raft import Propose, ReadIndex
from actcd.actors.messages.serve import KeepAliveResults, ReadIndexResult
from actcd.core.lease.lease_events import Granted, Promote
from actcd.core.lease.lessor import Lessor
from actcd.core.request_id import RequestIds
from actcd.core.types import Index, LeaseId, MemberId, Term
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from tests.actors.dispatcher import TestDispatcher, answer_query
from tests.support.entries import make_applier
from tests.support.fakes import FakeMailbox

MEMBER = MemberId(1)
EXTEND_S = 1.0
RETRY_S = 7.0
A, B = LeaseId(5), LeaseId(6)


class Leases:
    """A LeaseActor, with mailboxes for everything that it sends."""

    def __init__(self, *, checkpoint_s: float = inf, fast_renewals: bool = True, pause_s=float("inf")) -> None:
        self.dispatcher = TestDispatcher()
        self.raft = FakeMailbox()
        self.apply = FakeMailbox()
        self.asker = FakeMailbox()
        self.applier, self.answers_at_once = make_applier(), True
        self.actor = self.dispatcher.spawn(
            LeaseActor,
            lessor=Lessor(retry_s=RETRY_S, in_flight_max=500, checkpoint_interval_s=checkpoint_s),
            clock=self.dispatcher.clock,
            extend_s=EXTEND_S,
            pause_s=pause_s,
            apply=self.apply,
            raft=self.raft,
            request_ids=RequestIds(MEMBER, 0, 1),
            logger=self.dispatcher.logger,
            fast_renewals=fast_renewals,
        )

    def checkpoints(self) -> list[list[tuple[int, int]]]:
        """Return the checkpoints proposed since the last call: leases and seconds, by entry."""
        entries = []
        for propose in self.raft.of(Propose):
            assert propose.led_term == Term(2), "under a later leader, it would shorten a renewed lease"
            for _, data in propose.proposals:
                told = InternalRaftRequest.FromString(data).lease_checkpoint.checkpoints
                entries.append([(each.ID, each.remaining_TTL) for each in told])
        self.raft.take()
        return entries

    def lead(self, *leases: tuple[LeaseId, int]) -> None:
        """Make this member the primary, with these leases."""
        self.dispatcher.tell(self.actor, Granted(leases), role(is_leader=True), Promote(Term(2)))

    def catch_up(self, applied: int = 7, index: int = 7) -> None:
        """Confirm *index* as committed and *applied* as applied."""
        for read in self.raft.of(ReadIndex)[-1:]:
            self.dispatcher.tell(self.actor, ReadIndexResult(read.context, Index(index)))
        self.dispatcher.tell(self.actor, AppliedIndex(Index(applied)))

    def pass_time(self, by_s: float) -> None:
        self.dispatcher.clock.now_s += by_s
        self.dispatcher.tell(self.actor, Tick(self.dispatcher.clock.now_s))
        if self.answers_at_once:
            self.answer()

    def answer(self) -> None:
        """Answer the questions about expired leases from `applier`."""
        for query in self.apply.of(LocalQuery):
            self.apply.messages.remove(query)
            answer_query(query, self.applier)
        self.dispatcher.run()

    def renew(self, *asks: tuple[int, LeaseId]) -> None:
        """Request renewals, and confirm the leader if they wait for that."""
        self.dispatcher.tell(self.actor, KeepAlive(asks, self.asker))
        if self.actor._unconfirmed:
            asked = self.raft.messages.pop()
            self.dispatcher.tell(self.actor, ReadIndexResult(asked.context, Index(0)))

    def renewed(self) -> list[tuple[int, object]]:
        """Return all results of renewals, with errors as their classes."""
        answers = [answer for message in self.asker.of(KeepAliveResults) for answer in message.answers]
        return [(token, type(ttl) if isinstance(ttl, Exception) else ttl) for token, ttl in answers]

    def revoked(self) -> list[int]:
        """Return the leases whose revoke was proposed, in order."""
        requests = [
            InternalRaftRequest.FromString(data) for message in self.raft.of(Propose) for _, data in message.proposals
        ]
        return [request.lease_revoke.ID for request in requests if request.HasField("lease_revoke")]


def role(*, is_leader: bool, term: int = 2) -> SoftState:
    return SoftState(Term(term), MEMBER if is_leader else MemberId(9), is_leader)


LONG_S = 1000
INTERVAL_S = 300.0
