"""The end of a leader: who is elected how soon, and what becomes of proposals."""

from __future__ import annotations

import pytest

from actcd.core.raft.candidate import SPLIT_VOTE_TICKS
from actcd.core.raft.leader_absence import Absence, absence_after
from actcd.core.raft.messages import EntryType, MessageType
from actcd.core.raft.open_proposals import OpenProposals
from actcd.core.raft.role import Role, bare_entry
from tests.unit.core.raft.nodes import acknowledge, drain, entries, follower, make_leader, make_node, message


def test_a_leader_that_is_gone_causes_a_poll_without_a_new_term():
    node = follower()
    node.report_gone(2)
    assert node.leader_id == 3
    node.report_gone(3)
    assert len(drain(node).of(MessageType.PRE_VOTE)) == 2
    node.step(message(MessageType.HEARTBEAT, 3, term=1))
    assert (node.role, node.term, node.leader_id) == (Role.FOLLOWER, 1, 3)


def test_without_pre_vote_a_member_waits_for_its_timeout():
    """Its mistake would depose the leader."""
    node = follower(pre_vote=False)
    node.report_gone(3)
    assert node.leader_id == 3


def test_a_silent_leader_is_replaced_soon_after_one_timeout():
    for drawn in range(10, 20):
        node, ticks = follower(), 0
        node.election_timeout = drawn
        while node.role is Role.FOLLOWER:
            node.tick()
            ticks += 1
        assert 10 < ticks <= 13


def test_a_follower_neither_polls_nor_answers_polls_during_a_write():
    """Its leader may be an etcd on the same stalled storage."""
    node = follower()
    node.step(message(MessageType.APPEND, 3, term=1, index=1, log_term=1, entries=tuple(entries([1], 2))))
    written = node.take_ready().stable
    for _ in range(30):
        node.tick()
    node.step(message(MessageType.PRE_VOTE, 2, term=2, index=2, log_term=1))
    assert not node.take_ready().messages
    node.stable(*written)
    for _ in range(13):
        node.tick()
    assert node.role is Role.PRE_CANDIDATE


@pytest.mark.parametrize(("rivals_last", "role"), [(1, Role.PRE_CANDIDATE), (2, Role.FOLLOWER)])
def test_one_of_two_pre_candidates_withdraws(rivals_last, role):
    """The other asks again instead of granting, so that its rival cannot win first."""
    node = follower()
    node.report_gone(3)
    drain(node)
    node.step(message(MessageType.PRE_VOTE, term=2, log_term=1, index=rivals_last))
    sent = MessageType.PRE_VOTE if role is Role.PRE_CANDIDATE else MessageType.PRE_VOTE_RESPONSE
    assert [each.type for each in drain(node).messages] == [sent]
    assert node.role is role


@pytest.mark.parametrize(("sync_ticks", "allowed_ticks"), [(0, 0), (9, 9), (600, 20)])
def test_the_first_candidate_repeats_a_split_vote_once_the_voters_had_time_to_sync(sync_ticks, allowed_ticks):
    node = follower()
    node.campaign(transferred=True)
    written = node.take_ready().stable
    for _ in range(sync_ticks):
        node.tick()
    node.stable(*written)
    node.step(message(MessageType.VOTE, term=2, log_term=1, index=1))
    for _ in range(SPLIT_VOTE_TICKS + allowed_ticks):
        assert node.role is Role.CANDIDATE
        node.tick()
    assert node.role is Role.PRE_CANDIDATE


@pytest.mark.parametrize(
    ("kind", "log_term", "index", "pre_vote", "is_early"),
    [
        (MessageType.VOTE, 1, 1, True, True),
        (MessageType.VOTE, 1, 3, True, False),
        (MessageType.VOTE, 2, 1, True, False),
        (MessageType.VOTE, 1, 1, False, False),
        (MessageType.PRE_VOTE, 1, 1, True, False),
    ],
    ids=["a shorter log", "a longer log", "a shorter log of a later term", "without pre-vote", "only a poll"],
)
def test_a_candidate_tries_again_early_only_if_it_goes_before_a_rival(kind, log_term, index, pre_vote, is_early):
    node = make_node([1, 1], term=2, pre_vote=pre_vote)
    node.campaign(transferred=True)
    drain(node)
    node.step(message(kind, term=3, log_term=log_term, index=index))
    drain(node)
    for _ in range(SPLIT_VOTE_TICKS):
        node.tick()
    assert bool(drain(node).messages) is is_early


@pytest.mark.parametrize("term", [1, 3])
def test_a_pre_candidate_does_not_withdraw_for_a_poll_of_another_term(term):
    node = follower()
    node.report_gone(3)
    node.step(message(MessageType.PRE_VOTE, term=term, log_term=1, index=2))
    assert node.role is Role.PRE_CANDIDATE


@pytest.mark.parametrize(
    ("kind", "index", "elapsed"),
    [(MessageType.VOTE, 1, 0), (MessageType.VOTE, 0, 5), (MessageType.PRE_VOTE, 1, 5)],
    ids=["granted", "rejected", "a pre-vote"],
)
def test_only_a_granted_vote_restarts_the_election_timer(kind, index, elapsed):
    """The voter must not depose its candidate, and a candidate that cannot win must not delay the others."""
    node = make_node([1], term=2)
    for _ in range(5):
        node.tick()
    node.step(message(kind, term=2, log_term=1, index=index))
    assert node.election_elapsed == elapsed


def test_a_voter_neither_polls_nor_answers_polls_while_it_syncs_its_vote():
    """Either would cancel the election in which it has just voted."""
    node = follower()
    node.report_gone(3)
    node.step(message(MessageType.VOTE, term=2, log_term=1, index=1))
    written = node.take_ready().stable
    for _ in range(30):
        node.tick()
    poll = message(MessageType.PRE_VOTE, 3, term=3, log_term=1, index=1)
    node.step(poll)
    assert drain(node).messages == []
    node.stable(*written)
    node.step(poll)
    assert [(each.type, each.reject) for each in drain(node).messages] == [(MessageType.PRE_VOTE_RESPONSE, False)]


def test_a_poll_for_the_term_that_is_being_synced_is_rejected_after_that_sync():
    """Its sender learns of the term."""
    node = follower()
    node.report_gone(3)
    node.step(message(MessageType.VOTE, term=2, log_term=1, index=1))
    node.step(message(MessageType.PRE_VOTE, 3, term=2, log_term=1, index=1))
    assert [(each.to, each.reject) for each in node.take_ready().after_sync] == [(2, False), (3, True)]


def timed_out_candidate(**config):
    """Return member 1, which was a candidate of term 2, and has polled several times since."""
    node = follower(**config)
    node.campaign(transferred=True)
    drain(node)
    for _ in range(100):
        node.tick()
    assert (node.role, node.term) == (Role.PRE_CANDIDATE, 2)
    return node


def test_a_late_vote_counts_together_with_earlier_ones():
    node = timed_out_candidate(voters=(1, 2, 3, 4, 5))
    node.step(message(MessageType.PRE_VOTE_RESPONSE, 4, term=3))
    for voter in (2, 2, 3):
        assert node.role is Role.PRE_CANDIDATE
        node.step(message(MessageType.VOTE_RESPONSE, voter, term=2))
    assert (node.role, node.term) == (Role.LEADER, 2)


def test_a_late_vote_counts_after_a_rival_has_ended_the_poll():
    node = timed_out_candidate()
    node.step(message(MessageType.PRE_VOTE, 3, term=3, log_term=1, index=2))
    assert node.role is Role.FOLLOWER
    node.step(message(MessageType.VOTE_RESPONSE, term=2))
    assert (node.role, node.term) == (Role.LEADER, 2)


def test_late_rejections_neither_count_nor_end_the_poll():
    node = timed_out_candidate()
    for voter in (2, 3):
        node.step(message(MessageType.VOTE_RESPONSE, voter, term=2, reject=True))
    assert node.role is Role.PRE_CANDIDATE


@pytest.mark.parametrize("vote_term", [2, 3])
def test_a_member_that_has_left_the_term_never_wins_by_a_late_vote(vote_term):
    node = timed_out_candidate()
    node.step(message(MessageType.VOTE, 3, term=3, log_term=1, index=1))
    node.step(message(MessageType.VOTE_RESPONSE, term=vote_term))
    assert (node.role, node.term) == (Role.FOLLOWER, 3)


def test_a_member_that_has_followed_a_leader_never_wins_its_term_by_a_late_vote():
    node = timed_out_candidate()
    node.step(message(MessageType.HEARTBEAT, 3, term=2))
    node.report_gone(3)
    node.step(message(MessageType.VOTE_RESPONSE, term=2))
    assert node.role is Role.PRE_CANDIDATE


def test_a_leader_that_has_stepped_down_does_not_win_its_term_again():
    node = timed_out_candidate()
    node.step(message(MessageType.VOTE_RESPONSE, 2, term=2))
    while node.role is Role.LEADER:
        node.tick()
    node.step(message(MessageType.VOTE_RESPONSE, 3, term=2))
    assert (node.role, node.term) == (Role.FOLLOWER, 2)


def test_a_change_of_members_is_forwarded_without_a_term():
    """It is never repeated, so any leader may append it."""
    node = follower()
    node.propose_conf_change(b"change", EntryType.CONF_CHANGE)
    assert [each.term for each in drain(node).messages] == [0]


def test_proposals_that_were_forwarded_during_an_aborted_transfer_are_appended():
    """No new term would tell their senders that they are lost."""
    node = make_leader()
    node.transfer_leader(3)
    node.step(message(MessageType.PROPOSE, term=node.term, entries=(bare_entry(b"x"),)))
    assert node.log.last == 1
    for _ in range(node.config.election_ticks):
        acknowledge(node, 2)
        node.tick()
    assert [entry.data for entry in node.log.entries(2, node.log.last + 1)] == [b"x"]


def test_a_proposal_is_lost_when_a_later_term_commits_without_it():
    proposals, log = OpenProposals(), entries([1, 1, 2, 2])
    proposals.add([(1, b"2@1"), (2, b"lost")], "first", 1, 0)
    proposals.add([(3, b"on its way")], "second", 2, 1)
    assert proposals.take_lost(log[:1]) == []
    assert proposals.take_lost(log[1:3]) == [("first", [2])]
    assert proposals.take_lost(log[3:]) == proposals.take_up_to_tick(0) == []
    assert proposals.take_up_to_tick(1) == [("second", [3])]


def test_a_learner_forgets_a_leader_that_is_gone_without_a_poll():
    node = follower(voters=(2, 3), learners=(1,))
    node.report_gone(3)
    assert (node.leader_id, node.progress, drain(node).messages) == (0, {}, [])


@pytest.mark.parametrize(("has_answered", "term", "asked_count"), [(False, 2, 1), (True, 2, 0), (False, 3, 0)])
def test_a_rival_is_asked_again_only_for_a_missing_answer_in_the_same_poll(has_answered, term, asked_count):
    node = follower()
    node.report_gone(3)
    if has_answered:
        node.step(message(MessageType.PRE_VOTE_RESPONSE, term=1, reject=True))
    drain(node)
    node.step(message(MessageType.PRE_VOTE, term=term))
    assert len(drain(node).of(MessageType.PRE_VOTE)) == asked_count
    assert node.role is Role.PRE_CANDIDATE


def test_a_committed_proposal_is_not_lost_by_later_terms():
    proposals, committed = OpenProposals(), entries([1, 2])
    proposals.add([(7, committed[0].data)], "proposer", 1, 0)
    assert len(proposals) == 1
    assert proposals.take_lost(committed) == []
    assert len(proposals) == 0


def test_the_absence_of_a_leader_is_measured_in_election_timeouts():
    stages = [absence_after(leaderless_s, 2.0) for leaderless_s in (1.9, 2.0, 4.9, 5.0)]
    assert stages == [Absence.ELECTING, Absence.OVERDUE, Absence.OVERDUE, Absence.LASTING]
