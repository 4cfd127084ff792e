"""CompactorActor: a leader proposes each scheduled compaction once."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.actors.compactor import CompactorActor
from actcd.actors.messages.apply import LocalQuery, ObserveOutcomes
from actcd.actors.messages.common import SoftState, Tick
from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import Completed, ProposalsDropped
from actcd.core.errors import Compacted, ProposalDropped
from actcd.core.mvcc.upkeep.auto_compaction import RevisionSchedule
from actcd.core.request_id import RequestIds
from actcd.core.types import MemberId, RequestId, Term
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from tests.actors.dispatcher import TestDispatcher, answer_query
from tests.support.entries import make_applier
from tests.support.fakes import FakeMailbox

if TYPE_CHECKING:
    from actcd.core.apply.applier import Applier

MEMBER = MemberId(1)
FOLLOWS = SoftState(Term(2), MemberId(9), is_leader=False)
LEADS = SoftState(Term(3), MEMBER, is_leader=True)


class Compactor:
    """A CompactorActor that keeps ten revisions. Tests set the store's revision."""

    def __init__(self) -> None:
        self.dispatcher = TestDispatcher()
        self.apply, self.raft = FakeMailbox(), FakeMailbox()
        self.applier: Applier = make_applier()
        self.actor = self.dispatcher.spawn(
            CompactorActor,
            schedule=RevisionSchedule(10),
            request_ids=RequestIds(MEMBER, 3, 1),
            timeout_s=7.0,
            clock=self.dispatcher.clock,
            apply=self.apply,
            raft=self.raft,
            logger=self.dispatcher.logger,
        )
        assert self.apply.take() == [ObserveOutcomes(3, self.actor.actor_ref)]

    def look(self, revision: int, after_s: float = 300.0) -> list[Propose]:
        """Advance the time until the schedule is checked with the store at *revision*; return the proposals."""
        self.dispatcher.clock.now_s += after_s
        self.applier.store.revision = revision
        self.raft.take()
        self.dispatcher.tell(self.actor, Tick(self.dispatcher.clock.now_s))
        for asked in self.apply.take():
            assert isinstance(asked, LocalQuery)
            answer_query(asked, self.applier)
        self.dispatcher.run()
        return self.raft.of(Propose)


def decoded(propose: Propose) -> tuple[RequestId, InternalRaftRequest]:
    [(request_id, data)] = propose.proposals
    return request_id, InternalRaftRequest.FromString(data)


def test_a_leader_proposes_compactions_for_its_own_term() -> None:
    """Compactions go through the log, so that all members execute them. The next leader decides again."""
    compactor = Compactor()
    compactor.dispatcher.tell(compactor.actor, FOLLOWS)
    assert compactor.look(50) == []
    compactor.dispatcher.tell(compactor.actor, LEADS)
    [proposed] = compactor.look(50)
    request_id, request = decoded(proposed)
    assert request.compaction.revision == 40
    assert not request.compaction.physical
    assert request_id == request.header.ID
    assert proposed.led_term == LEADS.term


def test_one_compaction_at_a_time_and_none_twice() -> None:
    """A slow cluster must not get more work before it has finished."""
    compactor = Compactor()
    compactor.dispatcher.tell(compactor.actor, LEADS)
    [proposed] = compactor.look(50)
    assert compactor.look(60, after_s=1.0) == []
    compactor.dispatcher.tell(compactor.actor, Completed([(decoded(proposed)[0], b"done")]))
    assert compactor.look(50) == []
    assert [decoded(each)[1].compaction.revision for each in compactor.look(51)] == [41]


def test_a_clients_later_compaction_counts() -> None:
    """The history is already gone."""
    compactor = Compactor()
    compactor.dispatcher.tell(compactor.actor, LEADS)
    [proposed] = compactor.look(50)
    compactor.dispatcher.tell(compactor.actor, Completed([(decoded(proposed)[0], Compacted())]))
    assert compactor.dispatcher.logged("completed auto compaction")
    assert compactor.look(50) == []


def test_rejected_and_unanswered_compactions_are_retried() -> None:
    """A change of leader must not let the store grow."""
    compactor = Compactor()
    compactor.dispatcher.tell(compactor.actor, LEADS)
    [proposed] = compactor.look(50)
    compactor.dispatcher.tell(compactor.actor, ProposalsDropped((decoded(proposed)[0],), ProposalDropped()))
    [again] = compactor.look(50)
    assert decoded(again)[1].compaction.revision == 40
    [overdue] = compactor.look(50)  # there was no response in all that time
    assert decoded(overdue)[1].compaction.revision == 40
    assert len(compactor.dispatcher.logged("failed auto compaction; it is tried again at the next interval")) == 2


def test_the_actor_is_idle_until_its_next_check_unless_a_compaction_may_time_out() -> None:
    compactor = Compactor()
    compactor.dispatcher.tell(compactor.actor, LEADS)
    assert not compactor.look(5)
    assert compactor.actor.idle_until_s() > compactor.dispatcher.clock.now_s
    assert compactor.look(50)
    assert compactor.actor.idle_until_s() < compactor.dispatcher.clock.now_s
