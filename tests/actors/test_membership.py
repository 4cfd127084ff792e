"""MembershipActor: changes are checked, proposed once or sent to the leader, and answered."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from actcd.actors.current_members import WAIT_S_MAX
from actcd.actors.membership.actor import MembershipActor
from actcd.actors.messages.apply import LocalQuery
from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply, SoftState, Tick
from actcd.actors.messages.membership import ChangeMembers, MoveLeader, PromoteMember, StepDown
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse
from actcd.actors.messages.raft import AdvanceTicks, HandOver, Propose, ProposeConfChange, QueryRaft, TransferLeader
from actcd.actors.messages.serve import Completed, ProposalsDropped
from actcd.actors.runtime.address import Delivery
from actcd.core.errors import (
    BadLeaderTransferee,
    EtcdError,
    LearnerNotReady,
    MemberNotFound,
    NotLeader,
    ProposalDropped,
    RequestTimeout,
    TimeoutLeaderTransfer,
    UnhealthyCluster,
)
from actcd.core.membership.change import add_member_change, remove_member_change
from actcd.core.membership.cluster import Cluster
from actcd.core.membership.downgrade import Downgrade
from actcd.core.membership.member import Member
from actcd.core.raft.role import Role
from actcd.core.raft.tracker import Progress
from actcd.core.request_id import RequestIds
from actcd.core.types import MemberId, Term
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.wal.codec import decode_conf_change
from tests.actors.dispatcher import TestDispatcher, answer_query
from tests.support.fakes import FakeMailbox

if TYPE_CHECKING:
    from collections.abc import Mapping


LOCAL, SECOND, LEARNER = MemberId(1), MemberId(2), MemberId(3)
TIMEOUT_S = 7.0
MEMBERS = (
    Member(LOCAL, ("http://a:1",), name="a"),
    Member(SECOND, ("http://b:1",), name="b"),
    Member(LEARNER, ("http://c:1",), name="c", is_learner=True),
)
LEADS = SoftState(Term(2), LOCAL, is_leader=True)
FOLLOWS = SoftState(Term(2), SECOND, is_leader=False)


class FakeApplier:
    """The part of an applier that MembershipActor queries."""

    def __init__(self) -> None:
        self.cluster = Cluster(MEMBERS)
        self.store = SimpleNamespace(applied_term=9)

    def encoded_members(self) -> list[bytes]:
        """Return a placeholder for the members."""
        return [b"members"]


DOWNGRADE_CHECK_S = 2.0


class FakeNode:
    """The part of a raft node that MembershipActor queries. The learner has this many of ten entries."""

    def __init__(self, learner_match: int) -> None:
        match = Progress(11, learner_match, active=True)
        self.progress: Mapping[MemberId, Any] = {LEARNER: match}
        self.conf_state = type("ConfState", (), {"learners": (LEARNER,)})()
        self.log = type("Log", (), {"last": 10})()
        self.role = Role.LEADER
        self.is_behind = False

    def has_unapplied_change(self):
        return self.is_behind


class Kept(FakeMailbox):
    """A mailbox whose messages can be removed by type."""

    def pick[K](self, kind: type[K]) -> list[K]:
        """Remove and return the messages of one type."""
        picked = self.of(kind)
        self.messages[:] = [message for message in self.messages if type(message) is not kind]
        return picked


class Membership:
    """A MembershipActor, with mailboxes for everything that it sends."""

    def __init__(self, role: SoftState = LEADS, learner_match: int = 10, server_version: str = "3.5.21") -> None:
        self.dispatcher = TestDispatcher()
        self.apply, self.raft, self.peers, self.asker = Kept(), Kept(), Kept(), Kept()
        self.node: Any = FakeNode(learner_match)
        self.applier: Any = FakeApplier()
        self.seen = 0
        self.actor = self.dispatcher.spawn(
            MembershipActor,
            local=LOCAL,
            server_version=server_version,
            strict=True,
            request_ids=RequestIds(LOCAL, 2, 1),
            timeout_s=TIMEOUT_S,
            ticks_ahead=8,
            downgrade_check_s=DOWNGRADE_CHECK_S,
            clock=self.dispatcher.clock,
            apply=self.apply,
            raft=self.raft,
            peers=self.peers,
            logger=self.dispatcher.logger,
        )
        self.tell(role, MembershipUpdate(MEMBERS, (), "3.5.0"), PeerActivityUpdate({SECOND: 0.0, LEARNER: 0.0}))

    def tell(self, *messages: object) -> None:
        """Send messages to the actor, and answer its queries."""
        self.dispatcher.tell(self.actor, *messages)
        while len(self.apply.of(LocalQuery)) + len(self.raft.of(QueryRaft)):
            inspections, asked = self.apply.pick(LocalQuery), self.raft.pick(QueryRaft)
            for inspection in inspections:
                answer_query(inspection, self.applier)
            for question in asked:
                answer_query(question, self.node)
            self.dispatcher.run()

    def pass_time(self, by_s: float) -> None:
        """Advance the time, then send a tick."""
        self.dispatcher.clock.now_s += by_s
        self.tell(Tick(self.dispatcher.clock.now_s))

    def proposals(self) -> list[ProposeConfChange]:
        """Return the changes proposed since the last call."""
        return self.raft.pick(ProposeConfChange)

    def outcomes(self) -> list[object]:
        """Return the results since the last call."""
        return [answered.outcome for answered in self.asker.pick(Reply)]


def test_a_change_is_proposed_and_answered_when_it_is_applied() -> None:
    """Until then, the client must not assume that the member is gone."""
    membership = Membership()
    membership.tell(ChangeMembers(1, remove_member_change(LEARNER), membership.asker))
    [proposed] = membership.proposals()
    assert decode_conf_change(proposed.data).node_id == LEARNER
    assert membership.outcomes() == []
    membership.tell(Completed([(proposed.request_id, b"header")]))
    assert membership.outcomes() == [[b"members"]]


@pytest.mark.parametrize(
    ("kind", "subject", "effect"),
    [
        (ChangeMembers, remove_member_change(LEARNER), ProposeConfChange),
        (PromoteMember, LEARNER, ProposeConfChange),
        (MoveLeader, SECOND, TransferLeader),
    ],
)
def test_a_leader_applies_a_committed_change_before_it_judges_a_request(kind, subject, effect):
    membership = Membership()
    membership.node.is_behind = True
    membership.applier.cluster = Cluster(MEMBERS[:1])
    membership.tell(MembershipUpdate(MEMBERS[:1], (), "3.5.0"), kind(1, subject, membership.asker))
    membership.pass_time(1.0)
    membership.node.is_behind = False
    membership.applier.cluster = Cluster(MEMBERS)
    membership.tell(MembershipUpdate(MEMBERS, (), "3.5.0"))
    membership.pass_time(0.1)
    assert membership.outcomes() == []
    assert len(membership.raft.of(effect)) == 1


def test_a_leader_that_applies_nothing_can_still_be_moved():
    membership = Membership()
    membership.node.is_behind = True
    membership.tell(MoveLeader(1, SECOND, membership.asker))
    membership.pass_time(WAIT_S_MAX)
    assert membership.raft.of(TransferLeader) == [TransferLeader(SECOND)]


def test_an_invalid_change_is_rejected_before_it_is_proposed() -> None:
    """It must not take up space in the log."""
    membership = Membership()
    membership.tell(ChangeMembers(1, remove_member_change(MemberId(99)), membership.asker))
    assert [type(outcome) for outcome in membership.outcomes()] == [MemberNotFound]
    assert membership.proposals() == []


def test_a_change_that_would_endanger_the_quorum_is_refused() -> None:
    """A connection counts only after five seconds, because a new one may break again."""
    membership = Membership()
    fourth = add_member_change(Member(MemberId(4), ("http://d:1",)))
    membership.tell(
        PeerActivityUpdate({SECOND: membership.dispatcher.clock.now_s}), ChangeMembers(1, fourth, membership.asker)
    )
    assert [type(outcome) for outcome in membership.outcomes()] == [UnhealthyCluster]


def test_a_dropped_proposal_is_retried_until_its_timeout() -> None:
    """There may be no leader for a moment, or another change in flight."""
    membership = Membership()
    membership.tell(ChangeMembers(1, remove_member_change(LEARNER), membership.asker))
    [first] = membership.proposals()
    membership.tell(ProposalsDropped((first.request_id,), ProposalDropped()))
    membership.pass_time(0.1)
    assert [again.request_id for again in membership.proposals()] == [first.request_id]
    membership.pass_time(TIMEOUT_S)
    assert [type(outcome) for outcome in membership.outcomes()] == [RequestTimeout]


def test_a_dropped_proposal_is_checked_again() -> None:
    """The other change may have had the same effect, so the proposal is checked again."""
    membership = Membership()
    membership.tell(ChangeMembers(1, remove_member_change(LEARNER), membership.asker))
    [first] = membership.proposals()
    membership.tell(ProposalsDropped((first.request_id,), ProposalDropped()))
    membership.applier.cluster.apply(remove_member_change(LEARNER))
    membership.pass_time(0.1)
    assert membership.proposals() == []
    assert [type(outcome) for outcome in membership.outcomes()] == [MemberNotFound]


def test_the_leader_promotes_a_learner_that_has_caught_up() -> None:
    """The quorum will depend on it immediately."""
    membership = Membership(learner_match=9)
    membership.tell(PeerActivityUpdate({LEARNER: 0.0}))
    membership.tell(PromoteMember(1, LEARNER, membership.asker))
    assert len(membership.proposals()) == 1


def test_the_leader_does_not_promote_a_learner_that_lags() -> None:
    """Otherwise the cluster might stand still until the learner has caught up."""
    membership = Membership(learner_match=8)
    membership.tell(PeerActivityUpdate({LEARNER: 0.0}))
    membership.tell(PromoteMember(1, LEARNER, membership.asker))
    assert [type(outcome) for outcome in membership.outcomes()] == [LearnerNotReady]
    assert membership.proposals() == []


@pytest.mark.parametrize(("connected", "responds"), [({}, True), ({LEARNER: 0.0}, False)])
def test_the_leader_does_not_promote_a_learner_that_is_gone_or_silent(connected, responds) -> None:
    membership = Membership()
    membership.node.progress[LEARNER].active = responds
    membership.tell(PeerActivityUpdate(connected), PromoteMember(1, LEARNER, membership.asker))
    assert [type(outcome) for outcome in membership.outcomes()] == [LearnerNotReady]


def test_a_follower_asks_the_leader_to_promote() -> None:
    """Only the leader knows the learner's progress. The response has the leader's members."""
    membership = Membership(FOLLOWS)
    membership.tell(PromoteMember(1, LEARNER, membership.asker))
    [asked] = membership.peers.pick(PeerRequest)
    assert (asked.member, asked.method, asked.path) == (SECOND, "POST", "/members/promote/3")
    body = json.dumps([member.fields() for member in MEMBERS]).encode()
    membership.tell(Reply(asked.token, PeerResponse(200, body)))
    [members] = membership.outcomes()
    assert isinstance(members, list)
    assert len(members) == len(MEMBERS)


def test_a_follower_retries_when_the_leader_does_not_respond() -> None:
    """The leader may have changed."""
    membership = Membership(FOLLOWS)
    membership.tell(PromoteMember(1, LEARNER, membership.asker))
    [asked] = membership.peers.pick(PeerRequest)
    membership.tell(Reply(asked.token, None))
    membership.pass_time(0.1)
    assert len(membership.peers.pick(PeerRequest)) == 1


def test_a_promotion_is_forwarded_only_once() -> None:
    """Two members that each take the other for the leader would forward it forever."""
    membership = Membership(FOLLOWS)
    membership.tell(PromoteMember(1, LEARNER, membership.asker, may_forward=False))
    assert [type(outcome) for outcome in membership.outcomes()] == [NotLeader]


@pytest.mark.parametrize(("role", "to", "error"), [(FOLLOWS, SECOND, NotLeader), (LEADS, LEARNER, BadLeaderTransferee)])
def test_invalid_transfers_of_leadership(role: SoftState, to: MemberId, error: type[EtcdError]) -> None:
    """Only the leader can transfer leadership, and only to a voter."""
    membership = Membership(role)
    membership.tell(MoveLeader(1, to, membership.asker))
    assert [type(outcome) for outcome in membership.outcomes()] == [error]
    assert membership.raft.pick(TransferLeader) == []


def test_a_transfer_is_complete_when_the_other_member_leads() -> None:
    """The client may rely on the result."""
    membership = Membership()
    membership.tell(MoveLeader(1, SECOND, membership.asker))
    assert [asked.to for asked in membership.raft.pick(TransferLeader)] == [SECOND]
    assert membership.outcomes() == []
    membership.tell(SoftState(Term(3), SECOND, is_leader=False))
    assert membership.outcomes() == [None]


def test_a_transfer_times_out() -> None:
    """By then, raft has aborted the transfer."""
    membership = Membership()
    membership.tell(MoveLeader(1, SECOND, membership.asker))
    membership.pass_time(TIMEOUT_S)
    assert [type(outcome) for outcome in membership.outcomes()] == [TimeoutLeaderTransfer]


def test_the_actor_is_not_idle_during_a_transfer() -> None:
    membership = Membership()
    membership.pass_time(0.0)
    assert membership.actor.idle_until_s() > membership.dispatcher.clock.now_s
    membership.tell(MoveLeader(1, SECOND, membership.asker))
    assert membership.actor.idle_until_s() < membership.dispatcher.clock.now_s


def test_stepping_down_lets_raft_choose_the_successor() -> None:
    """The stop continues when another member leads."""
    membership = Membership()
    membership.tell(StepDown(5.0, Delivery(membership.asker, "go on")))
    assert len(membership.raft.pick(HandOver)) == 1
    assert membership.asker.messages == []
    membership.tell(SoftState(Term(3), SECOND, is_leader=False))
    assert membership.asker.messages == ["go on"]


@pytest.mark.parametrize("role", [LEADS, FOLLOWS])
def test_stepping_down_without_a_successor(role: SoftState) -> None:
    """A stop does not wait for missing members."""
    membership = Membership(role)
    membership.tell(PeerActivityUpdate({}), StepDown(5.0, Delivery(membership.asker, "go on")))
    assert membership.asker.messages == ["go on"]


def test_the_first_election_is_accelerated_once() -> None:
    """A start need not wait for a whole election timeout. Later elections must."""
    membership = Membership(SoftState(Term(1), MemberId(0), is_leader=False))
    assert [advance.ticks for advance in membership.raft.pick(AdvanceTicks)] == [8]
    membership.tell(PeerActivityUpdate({SECOND: 0.0}), PeerActivityUpdate({SECOND: 0.0, LEARNER: 0.0}))
    assert membership.raft.pick(AdvanceTicks) == []


def test_the_leader_raises_the_cluster_version_when_all_versions_are_known() -> None:
    """A feature that one of the members lacks must not be used."""
    membership = Membership(FOLLOWS)
    membership.tell(MembershipUpdate(MEMBERS, (), "3.0.0"), LEADS)
    membership.pass_time(0.1)
    asked = membership.peers.pick(PeerRequest)
    assert [question.path for question in asked] == ["/version", "/version"]
    page = PeerResponse(200, b'{"etcdserver":"3.5.1","etcdcluster":"3.0.0"}')
    membership.tell(*[Reply(question.token, page) for question in asked])
    [proposal] = membership.raft.pick(Propose)
    assert InternalRaftRequest.FromString(proposal.proposals[0][1]).cluster_version_set.ver == "3.5.0"


def proposed_by(membership: Membership) -> list[InternalRaftRequest]:
    """Return the requests proposed since the last call."""
    return [InternalRaftRequest.FromString(propose.proposals[0][1]) for propose in membership.raft.pick(Propose)]


def tell_versions(membership: Membership, version: bytes) -> None:
    """Answer every version request with *version*."""
    for asked in membership.peers.pick(PeerRequest):
        page = PeerResponse(200, b'{"etcdserver":"%b"}' % version)
        membership.tell(Reply(asked.token, page))


def test_a_lost_version_is_proposed_again() -> None:
    """The next leader's entries may overwrite a proposal, without a notification."""
    membership = Membership()
    membership.tell(MembershipUpdate(MEMBERS, (), "3.4.0"))
    for term in (2, 4):
        membership.tell(SoftState(Term(term), LOCAL, is_leader=True))
        membership.pass_time(0.1)
        tell_versions(membership, b"3.5.9")
        [proposal] = membership.raft.pick(Propose)
        assert proposal.led_term == Term(term), "under a later leader, it would contain old versions"
        membership.tell(SoftState(Term(term + 1), SECOND, is_leader=False))


def test_a_new_leader_first_applies_its_predecessors_entries() -> None:
    """With an outdated version, it could take a missing response as a reason to return to the lowest version."""
    membership = Membership()
    membership.applier.store.applied_term = 1
    membership.tell(MembershipUpdate(MEMBERS, (), ""))
    membership.pass_time(0.1)
    assert membership.peers.pick(PeerRequest) == []
    membership.applier.store.applied_term = LEADS.term
    membership.tell(MembershipUpdate(MEMBERS, (), "3.5.0"))
    membership.pass_time(0.1)
    tell_versions(membership, b"nothing")
    assert proposed_by(membership) == []


def test_while_a_downgrade_is_on_the_leader_lowers_the_version() -> None:
    """Members of the previous release can only join a cluster of their own version."""
    membership = Membership()
    membership.tell(MembershipUpdate(MEMBERS, (), "3.5.0", Downgrade("3.4.0")))
    membership.pass_time(0.1)
    assert membership.peers.pick(PeerRequest) == [], "a downgrade can be cancelled during this time"
    membership.pass_time(DOWNGRADE_CHECK_S)
    tell_versions(membership, b"3.5.9")
    assert [request.cluster_version_set.ver for request in proposed_by(membership)] == ["3.4.0"]


@pytest.mark.parametrize(("server_version", "is_over"), [("3.7.4", False), ("3.6.17", True)])
def test_a_downgrade_stays_on_until_the_last_member_runs_the_target(server_version: str, is_over: bool) -> None:
    """The downgrade is complete when this member, too, runs the older release."""
    membership = Membership(server_version=server_version)
    membership.tell(MembershipUpdate(MEMBERS, (), "3.6.0", Downgrade("3.6.0")))
    membership.pass_time(0.1)
    membership.pass_time(DOWNGRADE_CHECK_S)
    tell_versions(membership, b"3.6.1")
    assert [request.HasField("downgrade_info_set") for request in proposed_by(membership)] == [True] * is_over


@pytest.mark.parametrize(("version", "proposed"), [("3.4.0", ["3.5.0"]), ("3.5.0", []), ("", ["3.5.0"])])
def test_a_single_member_raises_an_outdated_version(version: str, proposed: list[str]) -> None:
    """This happens after a cancelled downgrade, a start with an older member's data, or an early kill."""
    membership = Membership()
    membership.tell(MembershipUpdate(MEMBERS[:1], (), version))
    membership.pass_time(5.0)
    assert [request.cluster_version_set.ver for request in proposed_by(membership)] == proposed
