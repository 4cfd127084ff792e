"""A member without disk space for its log: it accepts no further entries, as if they were lost, but keeps running.

In etcd, such a member exits. One that keeps running serves reads, votes, and has little to catch up on later.
"""

from __future__ import annotations

import pytest

from actcd.core.raft.messages import MessageType
from actcd.core.raft.role import ProposeResult, Role
from actcd.core.types import Index, Term
from tests.unit.core.raft.nodes import acknowledge, drain, entries, make_leader, make_node, message


def test_a_follower_takes_no_further_entries() -> None:
    """It does not acknowledge them either, so they do not count as replicated here."""
    node = make_node(term=1)
    first, second = entries((1, 1))
    append = message(MessageType.APPEND, term=1, entries=(first,))
    node.step(append)
    drain(node)
    node.report_disk_space(0)
    later = message(MessageType.APPEND, term=1, index=Index(1), log_term=Term(1), entries=(second,))
    node.step(later)
    assert (node.log.last, drain(node).of(MessageType.APPEND_RESPONSE)) == (1, [])
    node.step(append)
    assert [answer.index for answer in drain(node).of(MessageType.APPEND_RESPONSE)] == [1]
    node.report_disk_space(1000)
    node.step(later)
    assert (node.log.last, [each.index for each in drain(node).of(MessageType.APPEND_RESPONSE)]) == (2, [2])


def test_received_entries_count_against_the_last_known_space() -> None:
    """A leader may send a hundred megabytes between two checks of the disk."""
    node = make_node(term=1)
    sent = entries((1, 1, 1))
    node.report_disk_space(len(sent[0].data) + 1)
    for index, entry in enumerate(sent):
        log_term = Term(min(index, 1))
        node.step(message(MessageType.APPEND, term=1, index=Index(index), log_term=log_term, entries=(entry,)))
    assert node.log.last == 1
    leader = make_leader()
    leader.report_disk_space(1)
    assert leader.propose([b"x"]).accepted
    assert leader.propose([b"y"]) is ProposeResult.DISK_FULL


def test_it_still_follows_and_votes() -> None:
    """These writes are small, and other members need them to elect a leader with free space."""
    node = make_node(term=1)
    node.report_disk_space(0)
    node.step(message(MessageType.VOTE, term=2, sender=3))
    [vote] = drain(node).of(MessageType.VOTE_RESPONSE)
    assert (vote.to, vote.reject) == (3, False)
    node.step(message(MessageType.HEARTBEAT, term=2, sender=3))
    assert node.leader_id == 3


def test_a_full_leader_transfers_leadership_to_each_member_in_turn() -> None:
    """It does not know which member has free space. It rejects proposals but still serves reads."""
    node = make_leader()
    acknowledge(node, 2)
    acknowledge(node, 3)
    drain(node)
    node.report_disk_space(0)
    offered = [sent.to for sent in drain(node).of(MessageType.TIMEOUT_NOW)]
    assert node.propose([b"x"]) is ProposeResult.DISK_FULL
    for _ in range(2 * node.config.election_ticks):
        node.tick()
        acknowledge(node, 2)
        acknowledge(node, 3)
        offered += [sent.to for sent in drain(node).of(MessageType.TIMEOUT_NOW)]
    assert offered == [2, 3, 2]
    assert node.role is Role.LEADER


def test_a_leader_that_has_used_up_its_space_transfers_leadership_at_the_next_report() -> None:
    """It rejects proposals from the moment its count reaches zero, and then must not wait for an election timeout."""
    node = make_leader()
    acknowledge(node, 2)
    node.report_disk_space(1)
    node.propose([b"x"])
    acknowledge(node, 2)
    drain(node)
    node.report_disk_space(0)
    assert [sent.to for sent in drain(node).of(MessageType.TIMEOUT_NOW)] == [2]


@pytest.mark.parametrize("full", [True, False])
def test_a_full_member_does_not_become_leader(full: bool) -> None:
    """Otherwise leadership would circulate among members that cannot write."""
    node = make_node(term=1)
    node.report_disk_space(0 if full else 1000)
    node.step(message(MessageType.TIMEOUT_NOW, term=1))
    assert (node.role is Role.CANDIDATE) is not full


def test_a_full_single_member_accepts_proposals_again_when_there_is_space() -> None:
    """The entry could not be written to disk."""
    node = make_leader(voters=(1,))
    last = node.log.last
    node.report_disk_space(0)
    assert node.propose([b"x"]) is ProposeResult.DISK_FULL
    assert (node.log.last, node.role) == (last, Role.LEADER)
    node.report_disk_space(1000)
    assert node.propose([b"x"]).accepted
