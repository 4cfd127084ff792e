"""LeaseActor: renewals, expiry, and the role of the primary."""

from __future__ import annotations

import pytest

from actcd.actors.lease.actor import EXPIRY_CHECK_S, REVOKES_PER_CHECK_MAX
from actcd.actors.messages.apply import ObserveAuth, ObserveLeases, ObserveOutcomes, ReportApplied
from actcd.actors.messages.common import Reply, SoftState
from actcd.actors.messages.lease import KeepAlive, ListLeases, TimeToLive
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse, SetPeerClient
from actcd.actors.messages.raft import ObserveRevocations, ObserveRole, PeerGone, Propose, ReadIndex
from actcd.actors.messages.serve import Completed, ProposalsDropped
from actcd.actors.read_index import ROUND_RETRY_S
from actcd.core.errors import NoLeader, NotPrimaryLessor, ProposalDropped, RequestTimeout
from actcd.core.lease.lease_events import Checkpointed, Granted, Promote, Revoked
from actcd.core.request_id import owner_of
from actcd.core.types import LeaseId, MemberId, Term
from actcd.proto.lease_pb2 import LeaseInternalResponse
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import LeaseTimeToLiveResponse
from actcd.services.server import LeaseTimes
from tests.actors.lease_rig import EXTEND_S, INTERVAL_S, LONG_S, MEMBER, RETRY_S, A, B, Leases, role
from tests.support.fakes import FakeMailbox


@pytest.fixture
def leases() -> Leases:
    return Leases()


def test_it_observes_leases_and_roles(leases: Leases) -> None:
    """The response contains the leases from before the start."""
    assert [type(message) for message in leases.apply.messages] == [ObserveOutcomes, ObserveLeases, ObserveAuth]
    assert [type(message) for message in leases.raft.messages] == [ObserveRole, ObserveRevocations]


def test_a_renewal_restarts_the_ttl(leases: Leases) -> None:
    leases.lead((A, 10))
    leases.pass_time(10.5)
    leases.renew((1, A))
    leases.pass_time(9)
    assert leases.renewed() == [(1, 10)]
    assert leases.revoked() == []


def test_an_unknown_lease_has_no_time(leases: Leases) -> None:
    """0 tells a client that its lease is gone."""
    leases.lead()
    leases.renew((1, A))
    leases.catch_up()
    assert leases.renewed() == [(1, 0)]


def test_a_lease_whose_grant_is_not_applied_yet_is_not_gone(leases: Leases) -> None:
    """A leader with a slow disk may apply the grant later than the others, which have committed it."""
    leases.lead()
    leases.renew((1, A))
    leases.catch_up(applied=6)
    assert leases.renewed() == []
    leases.dispatcher.tell(leases.actor, Granted([(A, 10)]))
    leases.catch_up(applied=7)
    assert leases.renewed() == [(1, 10)]


def test_requests_during_a_round_wait_for_the_next(leases: Leases) -> None:
    """The index for one request may be older than the commit index at the time of the next."""
    leases.lead()
    leases.renew((1, A))
    leases.renew((2, B))
    leases.catch_up()
    assert leases.renewed() == [(1, 0)]
    leases.catch_up()
    assert leases.renewed() == [(1, 0), (2, 0)]


def test_lost_rounds_are_repeated(leases: Leases) -> None:
    """A round may be lost with its message, and the applied index advances."""
    leases.lead()
    leases.renew((1, A))
    leases.pass_time(ROUND_RETRY_S + 0.1)
    assert [read.context for read in leases.raft.of(ReadIndex)] == [2, 2]
    leases.catch_up(applied=6)
    asked = len(leases.apply.of(ReportApplied))
    leases.pass_time(0.1)
    assert len(leases.apply.of(ReportApplied)) == asked + 1


def test_a_former_leader_does_not_report_a_lease_as_gone(leases: Leases) -> None:
    """The new leader may have granted it."""
    leases.lead()
    leases.renew((1, A))
    leases.dispatcher.tell(leases.actor, role(is_leader=False, term=3))
    leases.catch_up()
    assert leases.renewed() == [(1, NotPrimaryLessor)]


def test_responses_keep_the_order_of_the_requests(leases: Leases) -> None:
    """Each response of a stream belongs to the request at the same position."""
    leases.lead((A, 10), (B, 20))
    leases.renew((1, B), (2, A), (3, LeaseId(99)))
    leases.catch_up()
    assert leases.renewed() == [(1, 20), (2, 10), (3, 0)]


def test_only_the_primary_renews(leases: Leases) -> None:
    """Other members do not know the lease's real expiry."""
    leases.dispatcher.tell(leases.actor, Granted([(A, 10)]))
    leases.renew((1, A))
    assert leases.renewed() == [(1, NotPrimaryLessor)]


def test_the_revoke_of_an_expired_lease_is_proposed(leases: Leases) -> None:
    """The end of a lease is an entry, so that its keys are deleted at the same revision on every member."""
    leases.lead((A, 10), (B, 100))
    leases.pass_time(10 + EXTEND_S)
    assert leases.revoked() == [A]
    [(request_id, data)] = leases.raft.last(Propose).proposals
    assert leases.raft.last(Propose).led_term == Term(2), (
        "under a later leader, it would revoke a lease that this leader has renewed"
    )
    assert request_id == InternalRaftRequest.FromString(data).header.ID
    assert owner_of(request_id, MEMBER) == 0


def test_expiry_is_checked_twice_a_second(leases: Leases) -> None:
    """A check at every tick would be expensive, and leases last for seconds."""
    leases.lead((A, 10))
    leases.pass_time(10 + EXTEND_S - 0.1)
    leases.pass_time(0.2)
    assert leases.revoked() == []
    leases.pass_time(EXPIRY_CHECK_S)
    assert leases.revoked() == [A]


def test_many_leases_are_revoked_in_batches(leases: Leases) -> None:
    """A thousand leases that expire together must not block the log."""
    leases.lead(*((LeaseId(lease), 10) for lease in range(1, REVOKES_PER_CHECK_MAX + 100)))
    leases.pass_time(12)
    assert len(leases.revoked()) == REVOKES_PER_CHECK_MAX


@pytest.mark.parametrize("end", ["nothing", "refused", "failed"])
def test_a_lost_revoke_is_retried(leases: Leases, end: str) -> None:
    """Whatever happens to the proposal, the lease is revoked in the end."""
    leases.lead((A, 10))
    leases.pass_time(12)
    [(request_id, _)] = leases.raft.last(Propose).proposals
    if end == "refused":
        leases.dispatcher.tell(leases.actor, ProposalsDropped([request_id], ProposalDropped()))
    elif end == "failed":
        leases.dispatcher.tell(leases.actor, Completed([(request_id, ProposalDropped())]))
    leases.pass_time(RETRY_S - 0.1)
    assert leases.revoked() == [A]
    leases.pass_time(EXPIRY_CHECK_S)
    assert leases.revoked() == [A, A]


def test_a_late_renewal_waits_for_the_revoke(leases: Leases) -> None:
    """The lease's keys exist until the revoke is applied.

    Before that, the response must not say that the lease is gone.
    """
    leases.lead((A, 10), (B, 100))
    leases.pass_time(12)
    leases.renew((1, A), (2, B))
    assert leases.renewed() == [(2, 100)]
    leases.dispatcher.tell(leases.actor, Revoked([A]))
    assert leases.renewed() == [(2, 100), (1, 0)]


def test_a_renewal_without_a_leader_times_out(leases: Leases) -> None:
    """A leader may be elected at any moment. Clients of etcd go to another member after this error."""
    leases.dispatcher.tell(
        leases.actor, SetPeerClient(FakeMailbox(), 7.0), SoftState(Term(3), MemberId(0), is_leader=False)
    )
    leases.renew((1, A))
    leases.pass_time(6.9)
    assert leases.renewed() == []
    leases.pass_time(0.2)
    assert leases.renewed() == [(1, NoLeader)]


def test_a_late_renewal_is_rejected_after_a_change_of_leader(leases: Leases) -> None:
    """The next leader may keep the lease, so the client must ask there."""
    leases.lead((A, 10))
    leases.pass_time(12)
    leases.renew((1, A))
    leases.dispatcher.tell(leases.actor, role(is_leader=False, term=3))
    assert leases.renewed() == [(1, NotPrimaryLessor)]
    leases.dispatcher.tell(leases.actor, Revoked([A]))
    assert leases.renewed() == [(1, NotPrimaryLessor)]


def test_a_follower_that_applies_the_leaders_first_entry_stays_one(leases: Leases) -> None:
    """Every member applies that entry. A second primary could expire leases that the first one has just renewed."""
    leases.dispatcher.tell(leases.actor, Granted([(A, 10)]), role(is_leader=False), Promote(Term(2)))
    leases.pass_time(100)
    leases.renew((1, A))
    assert leases.revoked() == []
    assert leases.renewed() == [(1, NotPrimaryLessor)]


def test_a_new_primary_extends_every_lease(leases: Leases) -> None:
    """It does not know its predecessor's latest renewals."""
    leases.dispatcher.tell(leases.actor, Granted([(A, 10)]))
    leases.pass_time(100)
    leases.dispatcher.tell(leases.actor, role(is_leader=True), Promote(Term(2)))
    leases.pass_time(10 + EXTEND_S - 0.1)
    assert leases.revoked() == []
    leases.pass_time(1)
    assert leases.revoked() == [A]


def test_the_first_entry_of_an_older_term_makes_no_primary(leases: Leases) -> None:
    """After a restart, entries of former terms are applied again."""
    leases.dispatcher.tell(leases.actor, Granted([(A, 10)]), role(is_leader=True, term=3), Promote(Term(2)))
    leases.pass_time(100)
    assert leases.revoked() == []


@pytest.mark.parametrize("role_first", [True, False])
def test_role_and_first_entry_may_come_in_either_order(leases: Leases, *, role_first: bool) -> None:
    """They come from two actors."""
    both = [role(is_leader=True), Promote(Term(2))]
    leases.dispatcher.tell(leases.actor, Granted([(A, 10)]), *(both if role_first else reversed(both)))
    leases.renew((1, A))
    assert leases.renewed() == [(1, 10)]


def test_a_new_primary_uses_checkpoints(leases: Leases) -> None:
    """Otherwise each change of leader would renew all leases."""
    leases.dispatcher.tell(
        leases.actor, Granted([(A, 100)]), Checkpointed([(A, 5)]), role(is_leader=True), Promote(Term(2))
    )
    leases.pass_time(5 + EXTEND_S)
    assert leases.revoked() == [A]


def test_the_remaining_time_is_in_whole_seconds(leases: Leases) -> None:
    """As in etcd, times are rounded down."""
    leases.lead((A, 10))
    leases.dispatcher.clock.now_s += 0.5
    leases.dispatcher.tell(leases.actor, TimeToLive(1, A, leases.asker), TimeToLive(2, B, leases.asker))
    leases.catch_up()
    assert leases.asker.of(Reply) == [Reply(1, LeaseTimes(10, 10)), Reply(2, LeaseTimes(None, 0))]


def test_an_expired_lease_is_not_gone_before_its_keys_are(leases: Leases) -> None:
    """A client takes -1 to mean that the keys are deleted, which happens a moment later with the revoke."""
    leases.lead((A, 10))
    leases.pass_time(12)
    leases.dispatcher.tell(leases.actor, TimeToLive(1, A, leases.asker), Revoked([A]), TimeToLive(2, A, leases.asker))
    leases.catch_up()
    assert leases.asker.of(Reply) == [Reply(1, LeaseTimes(0, 10)), Reply(2, LeaseTimes(None, 0))]


def test_a_leaders_negative_remaining_time_counts_as_0(leases: Leases) -> None:
    """A leader of etcd counts below 0 while the revoke is in flight. The keys still exist."""
    carrier = FakeMailbox()
    leases.dispatcher.tell(
        leases.actor, SetPeerClient(carrier, 7.0), role(is_leader=False), TimeToLive(1, A, leases.asker)
    )
    told = LeaseInternalResponse(LeaseTimeToLiveResponse=LeaseTimeToLiveResponse(ID=A, TTL=-2, grantedTTL=10))
    answer = PeerResponse(200, told.SerializeToString())
    leases.dispatcher.tell(leases.actor, Reply(carrier.last(PeerRequest).token, answer))
    assert leases.asker.of(Reply) == [Reply(1, LeaseTimes(0, 10))]


def test_only_the_primary_knows_the_remaining_time(leases: Leases) -> None:
    """On other members, no time passes for the lease."""
    leases.dispatcher.tell(leases.actor, Granted([(A, 10)]), TimeToLive(1, A, leases.asker))
    assert isinstance(leases.asker.last(Reply).outcome, NotPrimaryLessor)


def test_leases_are_listed_with_their_expiry(leases: Leases) -> None:
    """The times are those of the primary's clock."""
    leases.lead((A, 20), (B, 10))
    leases.dispatcher.tell(leases.actor, ListLeases(1, leases.asker))
    token, expiries = leases.asker.last(Reply)
    assert isinstance(expiries, dict)
    assert (token, sorted(expiries, key=expiries.get)) == (1, [B, A])


# Checkpoints of long leases.


def long_lived(leases: tuple[tuple[LeaseId, int], ...] = ((A, LONG_S), (B, 10))) -> Leases:
    """Return a primary with a long and a short lease, one interval after its election."""
    made = Leases(checkpoint_s=INTERVAL_S)
    made.lead(*leases)
    made.raft.take()
    made.pass_time(INTERVAL_S)
    return made


def test_long_leases_have_a_checkpoint_per_interval() -> None:
    """Otherwise each change of leader would restart the lease. Short leases are not worth a checkpoint."""
    made = long_lived(((A, LONG_S), (B, 301)))
    assert made.checkpoints() == [[(A, 701), (B, 2)]]
    made.dispatcher.tell(made.actor, Checkpointed([(A, 701), (B, 2)]))
    made.pass_time(INTERVAL_S)
    assert [entry for entry in made.checkpoints() if entry != []] == [[(A, 401)]]


def test_many_checkpoints_share_entries() -> None:
    """As in etcd, an entry has up to a thousand checkpoints, so that many leases do not flood the log."""
    made = long_lived(tuple((LeaseId(number), LONG_S) for number in range(1, 2501)))
    made.pass_time(0.1)
    made.pass_time(0.1)
    assert [len(entry) for entry in made.checkpoints()] == [1000, 1000, 500]


def test_a_renewal_of_a_checkpointed_lease_waits_until_that_is_cleared() -> None:
    """Otherwise the next leader would use the old remaining time, and end the lease earlier than its client expects."""
    made = long_lived()
    made.checkpoints()
    made.dispatcher.tell(made.actor, Checkpointed([(A, 701)]))
    made.renew((1, A), (2, A))
    assert made.checkpoints() == [[(A, 0)]]
    assert made.renewed() == []
    made.dispatcher.tell(made.actor, Checkpointed([(A, 0)]))
    assert made.renewed() == [(1, LONG_S), (2, LONG_S)]
    made.renew((3, A))
    assert made.renewed()[2:] == [(3, LONG_S)]


def test_a_checkpoint_in_flight_is_cleared_too() -> None:
    """It would otherwise be applied after the renewal was acknowledged."""
    made = long_lived()
    made.checkpoints()
    made.renew((1, A))
    assert made.checkpoints() == [[(A, 0)]]
    made.dispatcher.tell(made.actor, Checkpointed([(A, 701)]))
    assert made.renewed() == []
    made.dispatcher.tell(made.actor, Checkpointed([(A, 0)]))
    assert made.renewed() == [(1, LONG_S)]


def test_a_checkpoint_that_was_never_committed_shortens_nothing() -> None:
    """Another leader may have renewed the lease. Only applied checkpoints count when this member leads again."""
    made = long_lived(((A, LONG_S),))
    assert made.checkpoints() == [[(A, 701)]]
    made.dispatcher.tell(made.actor, role(is_leader=False, term=3), role(is_leader=True, term=4), Promote(Term(4)))
    made.pass_time(LONG_S + EXTEND_S - 1)
    assert made.revoked() == []
    made.pass_time(1)
    assert made.revoked() == [A]


def test_a_checkpoint_that_was_refused_needs_no_clearing() -> None:
    """It will never be applied, so a renewal can be acknowledged immediately."""
    made = long_lived(((A, LONG_S),))
    [propose] = made.raft.of(Propose)
    made.raft.take()
    made.dispatcher.tell(made.actor, ProposalsDropped([propose.proposals[0][0]], ProposalDropped()))
    made.renew((1, A))
    assert made.renewed() == [(1, LONG_S)]
    assert made.checkpoints() == []


def test_a_second_checkpoint_in_flight_is_cleared_after_the_first() -> None:
    """The first clearing was proposed before the second checkpoint and does not cover it."""
    made = long_lived(((A, LONG_S),))
    made.renew((1, A))
    made.pass_time(INTERVAL_S)
    assert made.checkpoints() == [[(A, 701)], [(A, 0)], [(A, 700)]]
    made.dispatcher.tell(made.actor, Checkpointed([(A, 701), (A, 0)]))
    made.renew((2, A))
    assert made.checkpoints() == [[(A, 0)]]
    assert made.renewed() == [(1, LONG_S)]


@pytest.mark.parametrize("how", ["refused", "demoted", "revoked"])
def test_a_renewal_that_cannot_be_cleared_is_not_acknowledged(how: str) -> None:
    """The client retries, possibly at another member, and is never promised time that the lease does not have."""
    made = long_lived()
    made.raft.take()
    made.renew((1, A))
    [propose] = made.raft.of(Propose)
    if how == "refused":
        made.dispatcher.tell(made.actor, ProposalsDropped([propose.proposals[0][0]], ProposalDropped()))
    elif how == "demoted":
        made.dispatcher.tell(made.actor, role(is_leader=False))
    else:
        made.dispatcher.tell(made.actor, Revoked([A]))
    assert made.renewed() == [(1, {"revoked": 0, "refused": RequestTimeout, "demoted": NotPrimaryLessor}[how])]
    if how == "refused":
        made.raft.take()
        made.renew((2, A))
        assert made.checkpoints() == [[(A, 0)]]


def test_without_fast_renewals_committed_entries_are_applied_first() -> None:
    """This is the case when the gate FastLeaseKeepAlive is off."""
    made = Leases(fast_renewals=False)
    made.lead((A, 10))
    made.renew((1, A))
    assert made.renewed() == []
    made.catch_up()
    assert made.renewed() == [(1, 10)]


def test_a_woken_leader_revokes_nothing_and_forwards_its_renewals() -> None:
    """It must not acknowledge them: the next leader may have revoked their leases."""
    made, peers = Leases(pause_s=0.5), FakeMailbox()
    made.dispatcher.tell(made.actor, SetPeerClient(peers, 7.0))
    made.lead((A, 5), (B, 5))
    made.renew((1, A))
    made.pass_time(60)
    made.dispatcher.tell(made.actor, KeepAlive([(2, A)], made.asker))
    assert (made.renewed(), made.revoked()) == ([(1, 5)], [])
    made.dispatcher.tell(made.actor, role(is_leader=False, term=3), SoftState(4, 8, False))
    assert [request.member for request in peers.messages] == [9, 8]


def test_frequent_renewals_never_wait_for_a_confirmation(leases: Leases) -> None:
    leases.lead((A, 5))
    leases.renew((0, A))
    for token in range(1, 20):
        leases.pass_time(EXTEND_S / 10)
        leases.dispatcher.tell(leases.actor, KeepAlive([(token, A)], leases.asker))
        assert leases.renewed()[-1] == (token, 5)
        leases.catch_up()


def test_a_forwarded_renewal_of_an_expired_lease_does_not_hold_up_its_connection(leases: Leases) -> None:
    leases.lead((A, 5), (B, 50))
    leases.pass_time(10)
    leases.renew((1, B))
    leases.dispatcher.tell(leases.actor, KeepAlive([(2, A)], leases.asker, may_forward=False))
    assert leases.renewed() == [(1, 50), (2, RequestTimeout)]


def test_a_leader_that_was_elected_early_adds_the_saved_time(leases: Leases) -> None:
    """An etcd behind a firewall renews leases until it notices that it has no quorum."""
    leases.dispatcher.tell(leases.actor, PeerGone(MemberId(9)))
    leases.lead((A, 5))
    leases.pass_time(5 + 2 * EXTEND_S - 0.1)
    assert leases.revoked() == []
    leases.pass_time(EXPIRY_CHECK_S)
    assert leases.revoked() == [A]
