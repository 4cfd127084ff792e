"""RaftActor at a change of leader or term: pending reads, observers, and the count of leaders."""

import pytest

from actcd.actors.messages.common import SoftState
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.raft import ObserveRole, PeerGone, ReadIndex, Step
from actcd.core.metrics import Sample
from actcd.core.raft.messages import MessageType
from actcd.core.raft.role import bare_entry
from tests.actors.raft_rig import FIRST_READ, led_by_two, of_three
from tests.support.fakes import FakeMailbox
from tests.unit.core.raft.nodes import message


def heartbeat(leader, term):
    return Step([message(MessageType.HEARTBEAT, leader, term=term)])


CHANGES = {
    "none": ([heartbeat(2, 2)], [], 1),
    "another leader": ([heartbeat(3, 3)], [(3, 3)], 2),
    "the same leader in a later term": ([heartbeat(2, 3)], [(3, 2)], 1),
    "the leader returns in its term": ([PeerGone(2), heartbeat(2, 2)], [(2, 0), (2, 2)], 1),
}


@pytest.mark.parametrize(("messages", "roles", "leader_count"), CHANGES.values(), ids=CHANGES)
def test_each_change_ends_the_pending_reads_and_is_reported_but_only_a_new_leader_is_counted(
    messages, roles, leader_count
):
    raft, observers, metrics = of_three(), [FakeMailbox(), FakeMailbox()], FakeMailbox()
    led_by_two(raft)
    raft.tell(*map(ObserveRole, observers), ReadIndex(7, raft.asker))
    for each in messages:
        raft.tell(each)
    node, context = raft.node, bare_entry((FIRST_READ + 1).to_bytes(8, "big"))
    response = message(MessageType.READ_INDEX_RESPONSE, node.leader_id, term=node.term, index=2, entries=(context,))
    raft.tell(Step([response]))
    assert len(raft.asker.messages) == (0 if roles else 1)
    for observer in observers:
        assert observer.messages[1:] == [SoftState(*role, is_leader=False) for role in roles]
    raft.tell(Collect(1, metrics))
    assert Sample("etcd_server_leader_changes_seen_total", leader_count) in metrics.messages[0].samples
