"""LeaseActor and other members: deferrals, withdrawn renewals, and checkpoints beside etcd."""

from __future__ import annotations

import pytest

from actcd.actors.lease.forwarding import DEFERRED, QUESTIONS, RENEWALS, SENT_MAX
from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply
from actcd.actors.messages.lease import KeepAlive, TimeToLive, Withdraw
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse, SetPeerClient
from actcd.actors.messages.raft import LeaderUnreached, Propose
from actcd.core.errors import Canceled
from actcd.core.lease.checkpoints import CLEARING_RETRY_S
from actcd.core.lease.deferral import NO_DEFERRAL, Deferral
from actcd.core.lease.lease_events import Checkpointed, Granted, Promote
from actcd.core.membership.member import Member
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from tests.actors.lease_rig import INTERVAL_S, LONG_S, MEMBER, A, B, Leases, role
from tests.support.fakes import FakeMailbox

ACTCD, ETCD = PeerResponse(200, b""), PeerResponse(404, b"")


class Peered(Leases):
    """A follower of member 9 that knows the lease A."""

    def __init__(self, other=ACTCD, **options):
        super().__init__(checkpoint_s=INTERVAL_S, **options)
        self.peers = FakeMailbox()
        self.tell(SetPeerClient(self.peers, 7.0), MembershipUpdate((Member(MEMBER, ()), Member(9, ())), (), ""))
        self.tell(role(is_leader=False, term=1), Granted([(A, LONG_S)]))
        self.connect(other)

    def tell(self, *messages):
        self.dispatcher.tell(self.actor, *messages)

    def connect(self, response):
        self.tell(PeerActivityUpdate({9: self.dispatcher.clock.now_s}))
        self.pass_time(0.1)
        self.respond(response)

    def respond(self, response):
        self.tell(*[Reply(request.token, response) for request in self.peers.take()])

    def forwarded(self, lease, deferral=NO_DEFERRAL):
        """Return the immediate reply to another member's renewal; None if it waits."""
        self.asker.take()
        self.tell(KeepAlive([(1, lease)], self.asker, may_forward=False, deferral=deferral))
        return dict(self.renewed()).get(1)

    def remaining_times(self):
        datas = [data for message in self.raft.of(Propose) for _, data in message.proposals]
        return [
            each.remaining_TTL
            for data in datas
            for each in InternalRaftRequest.FromString(data).lease_checkpoint.checkpoints
        ]


@pytest.mark.parametrize("fast_renewals", [True, False])
def test_a_deferral_is_honoured_once_a_later_round_of_its_leader_is_applied(fast_renewals):
    made = Peered(fast_renewals=fast_renewals)
    made.lead()
    made.renew((0, A))
    made.catch_up()
    first, second = made.forwarded(B), made.forwarded(B)
    made.catch_up()
    assert [made.forwarded(B, each) for each in (first, second, first._replace(term=1))] == [0, None, None]


def test_checkpoints_and_remaining_times_get_deferrals_too():
    made = Peered()
    made.lead()
    made.renew((0, A))
    made.tell(Checkpointed([(A, 500)]), TimeToLive(1, B, made.asker, may_forward=False, deferral=NO_DEFERRAL))
    assert isinstance(made.asker.last(Reply).outcome, Deferral)
    assert made.forwarded(A, made.forwarded(A)) is None
    made.tell(Checkpointed([(A, 0)]))
    assert (made.remaining_times(), made.renewed()) == ([0], [(1, LONG_S)])


def test_a_renewal_of_a_known_lease_passes_any_number_of_other_requests():
    made = Peered()
    made.renew(*[(token, B) for token in range(1, 2 * SENT_MAX)], (0, A))
    assert [request.lane for request in made.peers.messages] == [QUESTIONS] * SENT_MAX + [RENEWALS]
    made.tell(Reply(made.peers.last(PeerRequest).token, PeerResponse(202, b"ticket=1.5")))
    repeated = made.peers.last(PeerRequest)
    assert (repeated.lane, repeated.path) == (DEFERRED, "/leases?ticket=1.5")


@pytest.mark.parametrize("is_leader", [False, True])
def test_a_withdrawn_renewal_does_not_reach_the_next_leader(is_leader):
    made = Peered()
    made.renew((1, A))
    made.tell(Withdraw([1], made.asker), role(is_leader=is_leader), Promote(2))
    assert (len(made.peers.messages), made.renewed()) == (1, [(1, Canceled)])


@pytest.mark.parametrize(
    ("response", "is_unreached"), [(None, True), (PeerResponse(503, b""), True), (PeerResponse(400, b""), False)]
)
def test_a_leader_is_unreached_after_failures_for_an_election_timeout(response, is_unreached):
    made = Peered()
    made.renew((1, A))
    for _ in range(3):
        assert not made.raft.of(LeaderUnreached)
        made.respond(response)
        made.pass_time(0.6)
    assert bool(made.raft.of(LeaderUnreached)) is is_unreached


@pytest.mark.parametrize("has_deferrals", [False, True])
def test_requests_that_may_wait_for_a_long_entry_do_not_count_against_the_leader(has_deferrals):
    made = Peered()
    made.renew((1, B), (2, B))
    if has_deferrals:
        made.respond(PeerResponse(202, b"ticket=1.5"))
    made.tell(Withdraw([1], made.asker))
    first, second = made.peers.take()
    for request in (first, second):
        made.tell(Reply(request.token, None))
        for _ in range(4):
            made.pass_time(0.4)
    assert not made.raft.of(LeaderUnreached)


@pytest.mark.parametrize("other", [ETCD, None], ids=["etcd", "unknown"])
def test_checkpoints_exist_only_while_all_members_run_actcd(other):
    made = Peered(other)
    made.lead()
    made.pass_time(INTERVAL_S + 0.5)
    assert made.remaining_times() == []
    made.connect(ACTCD)
    made.pass_time(0.1)
    made.tell(Checkpointed([(A, 701)]))
    made.connect(ETCD)
    made.pass_time(0.1)
    assert made.remaining_times() == [701, 0]


def test_a_follower_of_etcd_clears_earlier_checkpoints_and_ignores_them_as_the_leader():
    made = Peered(ETCD)
    made.tell(Checkpointed([(A, 5)]), Promote(1))
    for pause_s in (0.1, 0.1, CLEARING_RETRY_S):
        made.pass_time(pause_s)
    assert made.remaining_times() == [0, 0]
    made.lead()
    made.pass_time(LONG_S)
    assert made.revoked() == []


def test_an_etcd_leader_keeps_its_own_checkpoints():
    made = Peered(ETCD)
    made.tell(Promote(1), Checkpointed([(A, 5)]))
    made.pass_time(0.1)
    assert made.remaining_times() == []
