"""A leader that gives its role away, and what it does if that fails."""

from actcd.core.raft.leader import DEFERRED_BYTES_MAX
from actcd.core.raft.messages import MessageType
from actcd.core.raft.role import bare_entry
from tests.unit.core.raft.nodes import acknowledge, drain, make_leader, message


def pass_timeout(node):
    for _ in range(node.config.election_ticks):
        node.tick()


def forward(node, data):
    node.step(message(MessageType.PROPOSE, entries=(bare_entry(data),)))


def test_the_voter_that_first_syncs_a_new_entry_takes_over():
    node = make_leader()
    node.hand_over("it stops")
    drain(node)
    acknowledge(node, 3)
    assert [each.to for each in drain(node).of(MessageType.TIMEOUT_NOW)] == [3]


def test_forwarded_proposals_outlast_a_failed_transfer_up_to_a_limit():
    node = make_leader(check_quorum=False)
    node.transfer_leader(2)
    forward(node, b"kept")
    forward(node, bytes(DEFERRED_BYTES_MAX))
    pass_timeout(node)
    assert [each.data for each in node.take_ready().entries] == [b"kept"]


def test_a_stall_during_a_failed_transfer_gets_one_trial_entry_afterwards():
    node = make_leader(check_quorum=False)
    last = node.log.last
    node.transfer_leader(2)
    node.report_disk_stall(stalled=True)
    assert node.log.last == last
    pass_timeout(node)
    node.report_disk_stall(stalled=True)
    assert node.log.last == last + 1
    node.take_ready()
    assert len(node.writes) == 1
