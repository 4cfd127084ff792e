"""PublishActor: a member publishes its attributes once, and the founder of a cluster sets the cluster version."""

from __future__ import annotations

from concurrent.futures import Future

from actcd.actors.messages.apply import LocalQuery
from actcd.actors.messages.common import Reply, SoftState, Tick
from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import Completed, DiskSpaceUpdate, ProposalsDropped
from actcd.actors.messages.state_questions import HasEarlierState
from actcd.actors.publisher import PublishActor
from actcd.core.errors import ProposalDropped
from actcd.core.membership.change import add_member_change
from actcd.core.membership.member import Member
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.request_id import RequestIds
from actcd.core.types import MemberId, RequestId, Term
from actcd.core.version import CLUSTER_VERSION, SERVER_VERSION
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from tests.actors.dispatcher import TestDispatcher
from tests.support.entries import Log, make_applier
from tests.support.fakes import FakeMailbox

MEMBER = MemberId(1)
RETRY_S = 7.0
FOLLOWS = SoftState(Term(2), MemberId(9), is_leader=False)
LEADS = SoftState(Term(2), MEMBER, is_leader=True)


class Boot:
    """A PublishActor and its proposals."""

    def __init__(self, *, is_founder: bool = False) -> None:
        self.dispatcher = TestDispatcher()
        self.raft = FakeMailbox()
        self.published: Future[None] = Future()
        self.disk_full_at_start: Future[None] = Future()
        self.apply = FakeMailbox()
        self.actor = self.dispatcher.spawn(
            PublishActor,
            member=MEMBER,
            name="infra1",
            client_urls=("http://127.0.0.1:2379",),
            server_version=SERVER_VERSION,
            is_founder=is_founder,
            request_ids=RequestIds(MEMBER, 1, 1),
            retry_s=RETRY_S,
            clock=self.dispatcher.clock,
            apply=self.apply,
            raft=self.raft,
            published=self.published,
            disk_full_at_start=self.disk_full_at_start,
            earlier_state=HasEarlierState(MEMBER, 3, needs_auth=False),
            logger=self.dispatcher.logger,
        )

    def tell(self, *messages: object) -> None:
        self.dispatcher.tell(self.actor, *messages)

    def proposed(self) -> list[tuple[RequestId, InternalRaftRequest]]:
        return [
            (request_id, InternalRaftRequest.FromString(data))
            for message in self.raft.of(Propose)
            for request_id, data in message.proposals
        ]


def test_a_member_publishes_itself_as_soon_as_there_is_a_leader() -> None:
    """Other members read its client URLs from the log. Without a leader the proposal would be lost."""
    boot = Boot()
    boot.tell(SoftState(Term(1), MemberId(0), is_leader=False))
    assert boot.proposed() == []
    boot.tell(FOLLOWS)
    [(request_id, request)] = boot.proposed()
    assert request_id == request.header.ID
    assert request.cluster_member_attr_set.member_ID == MEMBER
    assert request.cluster_member_attr_set.member_attributes.name == "infra1"
    assert list(request.cluster_member_attr_set.member_attributes.client_urls) == ["http://127.0.0.1:2379"]


def test_published_is_resolved_when_it_is_applied() -> None:
    """Clients are served only then, because the member must be in its own member list."""
    boot = Boot()
    boot.tell(FOLLOWS)
    [(request_id, _)] = boot.proposed()
    boot.tell(Completed([(RequestId(request_id + 16), b"other")]))
    assert not boot.published.done()
    boot.tell(Completed([(request_id, b"answer")]))
    assert boot.published.done()
    assert boot.dispatcher.logged("published local member to cluster through raft") != []


def test_an_unanswered_proposal_is_repeated() -> None:
    """A proposal may be lost with its leader."""
    boot = Boot()
    boot.dispatcher.clock.now_s = 100.0
    boot.tell(FOLLOWS, Tick(100.0 + RETRY_S))
    assert len(boot.proposed()) == 1
    boot.tell(Tick(100.1 + RETRY_S))
    assert len(boot.proposed()) == 2


def test_only_the_last_proposal_counts() -> None:
    """Earlier proposals may never be answered."""
    boot = Boot()
    boot.dispatcher.clock.now_s = 100.0
    boot.tell(FOLLOWS, Tick(200.0))
    boot.tell(Completed([(boot.proposed()[-1][0], b"answer")]))
    assert boot.published.done()
    boot.tell(Tick(300.0))
    assert len(boot.proposed()) == 2


def test_a_leader_sets_the_cluster_version_once() -> None:
    """In a new cluster, no other member does it, and all rely on it."""
    boot = Boot(is_founder=True)
    boot.tell(LEADS, LEADS)
    versions = [request for _, request in boot.proposed() if request.HasField("cluster_version_set")]
    assert [request.cluster_version_set.ver for request in versions] == [CLUSTER_VERSION]


def test_joining_and_restarted_members_do_not_set_the_version() -> None:
    """An older etcd exits when the cluster version rises above its own."""
    boot = Boot()
    boot.tell(LEADS)
    assert [request.HasField("cluster_version_set") for _, request in boot.proposed()] == [False]


def test_a_follower_leaves_the_version_to_the_leader() -> None:
    """One proposal is enough."""
    boot = Boot(is_founder=True)
    boot.tell(FOLLOWS)
    assert [request.HasField("cluster_version_set") for _, request in boot.proposed()] == [False]


def test_a_refused_version_is_proposed_by_the_next_leadership() -> None:
    """A proposal rejected during a change of leader must be repeated."""
    boot = Boot(is_founder=True)
    boot.tell(LEADS)
    version_id = next(each for each, request in boot.proposed() if request.HasField("cluster_version_set"))
    boot.tell(ProposalsDropped([version_id], ProposalDropped()), LEADS)
    assert sum(request.HasField("cluster_version_set") for _, request in boot.proposed()) == 2
    boot.tell(Completed([(boot.proposed()[-1][0], b"answer")]), LEADS)
    assert sum(request.HasField("cluster_version_set") for _, request in boot.proposed()) == 2
    assert boot.dispatcher.logged("set cluster version") != []


def test_a_lost_version_is_proposed_again() -> None:
    """The next leader's entries may overwrite a proposal, without a notification."""
    boot = Boot(is_founder=True)
    boot.tell(LEADS, FOLLOWS._replace(term=Term(3)), LEADS._replace(term=Term(4)))
    assert sum(request.HasField("cluster_version_set") for _, request in boot.proposed()) == 2


def test_a_full_disk_at_the_start_is_reported_only_with_the_earlier_state():
    boot = Boot()
    boot.tell(DiskSpaceUpdate(0, 1), Tick(0.0))
    assert boot.apply.of(LocalQuery) == []
    boot.tell(DiskSpaceUpdate(0, 0), Tick(0.1), Reply(0, False))
    assert (len(boot.apply.of(LocalQuery)), boot.disk_full_at_start.done()) == (1, False)
    boot.tell(Reply(0, True), Reply(0, True), Tick(0.2))
    assert (len(boot.apply.of(LocalQuery)), boot.disk_full_at_start.done(), boot.published.done()) == (1, True, False)


def test_the_earlier_state_needs_a_publication_the_whole_log_and_authentication():
    """Otherwise a member would serve an empty store, or one from before authentication was turned on."""
    applier, log, member = make_applier(MemoryBackend()), Log(1), Member.new("m", ["http://127.0.0.1:1"], "t")
    applier.apply([log.conf_change(add_member_change(member))], Term(1))
    assert not HasEarlierState(member.id, 1, needs_auth=False).answer(applier)
    attributes = {"member_ID": member.id, "member_attributes": {"name": "m", "client_urls": ["http://127.0.0.1:2"]}}
    applier.apply([log.request(cluster_member_attr_set=attributes)[0]], Term(1))
    assert HasEarlierState(member.id, 2, needs_auth=False).answer(applier)
    assert not HasEarlierState(member.id, 3, needs_auth=False).answer(applier)
    assert not HasEarlierState(member.id, 2, needs_auth=True).answer(applier)
