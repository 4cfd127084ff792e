"""A member whose disk does not respond: a leader transfers leadership, and followers do not campaign.

Etcd issue 15247: a leader kept sending heartbeats while its disk was stalled, and nothing was committed for minutes.
"""

from __future__ import annotations

import pytest

from actcd.core.raft.fitness import COOLDOWN_TIMEOUTS
from actcd.core.raft.messages import NO_NODE, MessageType
from actcd.core.raft.role import ProposeResult, Role
from tests.unit.core.raft.nodes import acknowledge, make_leader, make_node, message


def tick(node: object, count: int) -> None:
    for _ in range(count):
        node.tick()


def successors(node, ticks, working, each_tick=lambda: None):
    """Let the *working* voters sync while the leader does not, and return those that are asked to take over."""
    asked = []
    for _ in range(ticks):
        node.tick()
        each_tick()
        for voter in (2, 3):
            node.step(message(MessageType.HEARTBEAT_RESPONSE, voter, term=node.term))
        for voter in working:
            acknowledge(node, voter)
        asked += [each.to for each in node.take_ready().messages if each.type is MessageType.TIMEOUT_NOW]
    return asked


def test_a_leader_hands_over_to_the_voter_that_syncs_first() -> None:
    node = make_leader()
    node.report_disk_stall(stalled=True)
    assert successors(node, 8, working=(3, 2)) == [3]
    assert node.propose([b"y"]) is ProposeResult.TRANSFERRING


def test_a_failed_transfer_ends_in_an_election() -> None:
    """The leader steps down, so that its heartbeats no longer prevent an election."""
    node = make_leader()
    node.report_disk_stall(stalled=True)
    successors(node, 18, working=(2, 3))
    assert (node.role, node.leader_id) == (Role.FOLLOWER, NO_NODE)


def test_a_leader_stays_while_all_disks_stall() -> None:
    """Neither heartbeats nor acknowledgements from before the stall say that another disk works."""
    node = make_leader()
    node.propose([b"x"])
    successors(node, 1, working=(2, 3))
    node.report_disk_stall(stalled=True)
    assert not successors(node, 100, working=())
    assert node.role is Role.LEADER


def test_a_leader_stays_if_its_disk_resumes_a_little_after_the_others() -> None:
    node = make_leader()
    node.report_disk_stall(stalled=True)
    assert not successors(node, 5, working=(2, 3))
    node.report_disk_stall(stalled=False)
    assert not successors(node, 20, working=(2, 3))


def test_a_single_better_voter_takes_over_late() -> None:
    """It may reach the voter that the leader does not."""
    node = make_leader()
    node.report_disk_stall(stalled=True)
    assert not successors(node, 45, working=(2,))
    assert successors(node, 10, working=(2,)) == [2]


def test_a_slow_leader_stays_for_a_cooldown_after_a_transfer() -> None:
    """Otherwise slowness that follows the leadership would make it flap."""
    node = make_leader()
    assert not successors(node, COOLDOWN_TIMEOUTS * 10 - 1, (2, 3), lambda: node.report_late(2))
    assert successors(node, 100, (2, 3), lambda: node.report_late(2)) == [2]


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
