"""A member whose disk does not respond: a leader transfers leadership, and followers do not campaign.

Etcd issue 15247: a leader kept sending heartbeats while its disk was stalled, and nothing was committed for minutes.
"""

from __future__ import annotations

import pytest

from actcd.core.raft import events
from actcd.core.raft.messages import NO_NODE, MessageType
from actcd.core.raft.role import ProposeResult, Role
from actcd.core.types import MemberId
from tests.unit.core.raft.nodes import acknowledge, drain, make_leader, make_node, message


def tick(node: object, count: int) -> None:
    for _ in range(count):
        node.tick()


def test_a_leader_hands_over_to_the_voter_that_has_most_of_the_log() -> None:
    """That voter needs the fewest entries before it can win."""
    node = make_leader()
    acknowledge(node, 3)
    node.propose([b"x"])
    drain(node)
    acknowledge(node, 2, node.log.last - 1)
    acknowledge(node, 3)
    drain(node)
    node.report_disk_stall(stalled=True)
    output = drain(node)
    assert [sent.to for sent in output.of(MessageType.TIMEOUT_NOW)] == [3]
    assert events.DiskStalled(node.term, MemberId(3)) in output.events
    assert node.propose([b"y"]) is ProposeResult.TRANSFERRING


def test_a_failed_transfer_ends_in_an_election() -> None:
    """The leader steps down, so that its heartbeats no longer prevent an election."""
    node = make_leader()
    acknowledge(node, 2)
    node.report_disk_stall(stalled=True)
    drain(node)
    for _ in range(node.config.election_ticks):
        node.tick()
        acknowledge(node, 2)
        acknowledge(node, 3)
    assert node.role is Role.FOLLOWER
    assert node.leader_id == NO_NODE


def test_a_leader_without_a_successor_steps_down_immediately() -> None:
    """Members without a connection to the leader may be connected to each other."""
    node = make_leader()
    for progress in node.progress.values():
        progress.active = False
    node.report_disk_stall(stalled=True)
    assert node.role is Role.FOLLOWER


def test_a_single_member_stays_leader() -> None:
    """No other member could lead. When the disk responds, it continues."""
    node = make_leader(voters=(1,))
    node.report_disk_stall(stalled=True)
    tick(node, 5 * node.config.election_ticks)
    assert node.role is Role.LEADER
    node.report_disk_stall(stalled=False)
    assert node.propose([b"x"]).accepted


@pytest.mark.parametrize("pre_vote", [True, False])
def test_a_member_with_a_stalled_disk_does_not_campaign(pre_vote: bool) -> None:
    """Its own vote could not become durable. It campaigns again when the disk has recovered."""
    node = make_node(pre_vote=pre_vote)
    node.report_disk_stall(stalled=True)
    tick(node, 10 * node.config.election_ticks)
    assert (node.role, node.term) == (Role.FOLLOWER, 0)
    node.report_disk_stall(stalled=False)
    tick(node, 2 * node.config.election_ticks)
    assert node.role is not Role.FOLLOWER


def test_a_member_with_a_stalled_disk_still_follows() -> None:
    """It accepts entries, and acknowledges them when they are durable."""
    node = make_node(term=1)
    node.report_disk_stall(stalled=True)
    node.step(message(MessageType.HEARTBEAT, term=2))
    assert (node.term, node.leader_id) == (2, 2)
