"""A leader whose log has a revocation that it has not applied: LeaseActor's responses, and RaftActor's part."""

from __future__ import annotations

import pytest

from actcd.actors.messages.common import Reply
from actcd.actors.messages.lease import AppliedIndex, TimeToLive
from actcd.actors.messages.raft import ObserveRevocations, Propose, RevocationsLogged, RevocationsSeen, Step
from actcd.actors.messages.serve import ProposalsDropped
from actcd.core.lease.lease_events import Granted, Promote, Revoked
from actcd.core.lease.lessor import OVERDUE_S
from actcd.core.raft.messages import Entry, EntryType, MessageType
from actcd.core.raft.role import bare_entry
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from tests.actors.lease_rig import INTERVAL_S, LONG_S, A, B, Leases, role
from tests.actors.raft_rig import leading_three, led_by_two, of_three
from tests.unit.core.raft.nodes import message

TTL_S = 10
INDEX = 7
REVOKE = InternalRaftRequest(lease_revoke={"ID": A}).SerializeToString()
GRANT = InternalRaftRequest(lease_grant={"ID": A, "TTL": TTL_S}).SerializeToString()


@pytest.fixture
def leases():
    made = Leases()
    made.lead((A, TTL_S), (B, TTL_S))
    made.dispatcher.tell(made.actor, RevocationsLogged([(A, INDEX)]))
    return made


@pytest.mark.parametrize(
    ("effects", "ttl_s"),
    [([Revoked([A])], 0), ([Revoked([A]), Granted([(A, 60)])], 60), ([], TTL_S)],
    ids=["revoked", "granted again", "denied"],
)
def test_only_requests_about_that_lease_wait_for_the_effect(leases, effects, ttl_s):
    leases.renew((1, A), (2, B))
    leases.dispatcher.tell(leases.actor, TimeToLive(3, A, leases.asker))
    leases.catch_up(applied=INDEX - 1, index=INDEX)
    assert leases.renewed() == [(2, TTL_S)]
    assert not leases.asker.of(Reply)
    leases.dispatcher.tell(leases.actor, *effects)
    leases.catch_up(applied=INDEX, index=INDEX)
    assert leases.renewed() == [(2, TTL_S), (1, ttl_s)]
    assert [reply.outcome.granted_s for reply in leases.asker.of(Reply)] == [ttl_s]


def test_an_applied_revocation_is_forgotten_even_if_it_failed(leases):
    leases.dispatcher.tell(leases.actor, AppliedIndex(INDEX))
    leases.pass_time(0.1)
    leases.renew((1, A))
    assert leases.renewed() == [(1, TTL_S)]
    assert leases.raft.of(RevocationsSeen) == [RevocationsSeen(INDEX)]


def test_a_revocation_of_an_earlier_term_delays_no_renewal(leases):
    leases.dispatcher.tell(leases.actor, role(is_leader=True, term=4), Promote(4))
    leases.renew((1, A))
    assert leases.renewed() == [(1, TTL_S)]


def test_an_etcd_gets_the_remaining_time_after_all_committed_entries(leases):
    """They may attach keys, which it takes from the response."""
    leases.dispatcher.tell(leases.actor, TimeToLive(1, B, leases.asker, may_forward=False))
    assert not leases.asker.of(Reply)
    leases.catch_up()
    assert len(leases.asker.of(Reply)) == 1


def test_checkpoints_and_expiries_name_their_lease_until_it_is_overdue():
    leases = Leases(checkpoint_s=INTERVAL_S)
    leases.lead((A, LONG_S))
    for length_s in (INTERVAL_S, LONG_S - INTERVAL_S + 2, OVERDUE_S):
        leases.pass_time(length_s)
    assert [each.leases for each in leases.raft.of(Propose)] == [[[A]], [[A]], [[]]]


@pytest.fixture
def raft():
    """A leader that is writing a follower's revocation of A."""
    made = leading_three()
    made.tell(ObserveRevocations(made.asker))
    made.tell(Step([message(MessageType.PROPOSE, entries=(bare_entry(REVOKE),))]))
    assert made.asker.take() == [RevocationsLogged([(A, made.node.log.last)])]
    return made


def expire(raft):
    raft.tell(Propose([(1, b"end of A"), (2, b"end of B")], raft.asker, raft.node.term, [[A], [B]]))


def last_two(raft):
    raft.sync()
    log = raft.node.log
    return [entry.data for entry in log.entries(log.last - 1, log.last + 1)]


def test_a_waiting_expiry_is_dropped_alone_if_its_id_is_granted_again(raft):
    raft.tell(Propose([(3, GRANT)], raft.asker))
    expire(raft)
    raft.tell(RevocationsSeen(raft.node.log.last))
    assert last_two(raft) == [GRANT, b"end of B"]
    assert [each.request_ids for each in raft.asker.of(ProposalsDropped)] == [[1]]


def test_a_revocation_without_a_grant_drops_no_expiry(raft):
    expire(raft)
    assert last_two(raft) == [b"end of A", b"end of B"]


def test_the_new_lease_can_expire(raft):
    revoked_index = raft.node.log.last
    raft.tell(Propose([(3, GRANT)], raft.asker))
    raft.sync()
    raft.tell(RevocationsSeen(revoked_index))
    expire(raft)
    assert last_two(raft) == [b"end of A", b"end of B"]


def test_a_proposal_is_dropped_if_one_of_its_leases_is_granted_again(raft):
    raft.tell(Propose([(3, GRANT)], raft.asker), Propose([(1, b"checkpoints")], raft.asker, raft.node.term, [[B, A]]))
    assert last_two(raft) == [REVOKE, GRANT]


def test_a_leader_that_is_elected_again_forgets_the_entries_that_were_replaced(raft):
    """Its log is shorter than before, and A is the old lease again."""
    node, kept = raft.node, raft.node.commit
    raft.tell(Propose([(3, GRANT), (4, b"put"), (5, b"put")], raft.asker))
    raft.sync()
    replacing = (Entry(3, kept + 1, EntryType.NORMAL, b""),)
    raft.tell(Step([message(MessageType.APPEND, term=3, index=kept, log_term=2, entries=replacing)]))
    raft.tell(Step([message(MessageType.TIMEOUT_NOW, term=3)]))
    raft.sync()
    raft.tell(Step([message(MessageType.VOTE_RESPONSE, term=4)]))
    expire(raft)
    assert last_two(raft) == [b"end of A", b"end of B"]
    raft.tell(Step([message(MessageType.PROPOSE, entries=(bare_entry(REVOKE),))]))
    assert raft.asker.of(RevocationsLogged) == [RevocationsLogged([(A, node.log.last)])]


def test_a_late_observer_gets_each_unapplied_revocation_once():
    """A change of members is no request, whichever bytes it begins with."""
    raft = leading_three()
    raft.tell(Propose([(9, REVOKE)], raft.asker))
    raft.sync()
    raft.tell(Step([message(MessageType.APPEND_RESPONSE, term=2, index=3)]))
    assert raft.settle() == [REVOKE]
    raft.node.propose_conf_change(REVOKE)
    raft.tell(Propose([(1, REVOKE), (2, REVOKE)], raft.asker), ObserveRevocations(raft.asker))
    raft.sync()
    raft.propose(3)
    raft.sync()
    assert raft.asker.messages == [RevocationsLogged([(A, 5), (A, 6)])]


def test_a_follower_reports_no_revocation():
    raft = of_three()
    led_by_two(raft)
    raft.tell(ObserveRevocations(raft.asker))
    entries = (Entry(2, 2, EntryType.NORMAL, REVOKE),)
    raft.tell(Step([message(MessageType.APPEND, term=2, index=1, log_term=1, entries=entries)]))
    assert (raft.node.log.last, raft.asker.messages) == (2, [])
