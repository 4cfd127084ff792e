"""Which applied entries a leader keeps for member 3, while member 2 acknowledges all."""

import pytest

from actcd.core.raft import retention
from actcd.core.raft.events import CatchUpAbandoned, EntriesKept
from actcd.core.raft.messages import MessageType
from actcd.core.raft.retention import Retention
from tests.unit.core.raft.nodes import acknowledge, drain, make_leader, make_node, message

TAIL_ENTRIES = 10
MIB = bytes(1 << 20)


class Leader:
    def __init__(self, quota_bytes=0):
        self.node, self.reasons, self.warnings = make_leader(), [], []
        self.retention = Retention(self.node, TAIL_ENTRIES, quota_bytes, 0.1)
        self.progress = self.node.progress[3]
        acknowledge(self.node, 3)

    def write(self, count=20, data=b"", then_s=0):
        self.node.propose([data] * count)
        drain(self.node)
        acknowledge(self.node, 2)
        drain(self.node)
        self.retention.note_applied()
        for _ in range(10 * then_s):
            self.retention.tick()
        events = drain(self.node).events
        self.warnings += [(each.peer_id, each.size_bytes >> 20) for each in events if isinstance(each, EntriesKept)]
        self.reasons += [each.reason for each in events if isinstance(each, CatchUpAbandoned)]

    def begin_snapshot(self):
        self.node.report_unreachable(3)
        self.write()
        self.node.step(message(MessageType.HEARTBEAT_RESPONSE, 3, term=self.node.term))
        self.reasons.clear()
        assert self.progress.snapshot_index
        return self.progress.snapshot_index

    def end_snapshot(self, took_s=1.0):
        self.node.report_snapshot(3, ok=True)
        self.retention.note_snapshot(3, took_s)


@pytest.mark.parametrize(("voters", "kept_count"), [((1, 2, 3), 127), ((1,), 7)])
def test_the_tail_is_limited_in_bytes(voters, kept_count):
    node = make_node(voters=voters)
    kept = Retention(node, 5000, 0, 0.1)
    node.log.append_data(1, [MIB] * 200)
    node.applied = 200
    kept.note_applied()
    assert len(node.log) == kept_count


def test_sent_entries_are_kept_until_a_member_that_advances_acknowledges_them():
    leader = Leader()
    for index in range(2, 50):
        acknowledge(leader.node, 3, index - 1)
        leader.write(then_s=1)
        assert leader.node.log.first == index
    assert leader.reasons == []


def test_a_member_that_lacks_more_than_the_largest_tail_is_reported():
    leader = Leader()
    for index in range(1, 31):
        acknowledge(leader.node, 3, index)
        leader.write(11, MIB, then_s=1)
    assert (leader.warnings[0], leader.warnings[-1], leader.reasons) == ((3, 131), (3, 301), [])


def test_a_hung_member_is_abandoned_after_two_election_timeouts_and_reported_once():
    leader = Leader()
    leader.write(then_s=2)
    assert len(leader.node.log) == TAIL_ENTRIES
    leader.write(then_s=2)
    assert leader.reasons == ["the member does not advance"]


def test_nothing_is_kept_for_an_unreachable_member():
    leader = Leader()
    leader.node.report_unreachable(3)
    leader.write()
    assert len(leader.node.log) == TAIL_ENTRIES


def test_an_idle_time_does_not_count_as_standing_still():
    leader = Leader()
    leader.write(0, then_s=60)
    leader.write()
    assert leader.node.log.first <= 2


def test_the_receiver_of_a_snapshot_may_pause_and_reconnect_until_it_has_caught_up():
    leader = Leader()
    first = leader.begin_snapshot()
    leader.write(then_s=100)
    leader.end_snapshot()
    for index in range(first, first + 5):
        acknowledge(leader.node, 3, index)
        leader.node.report_unreachable(3)
        leader.write(then_s=25)
        assert leader.node.log.first == index + 1
    acknowledge(leader.node, 3)
    leader.write(0, then_s=30)
    leader.write(then_s=2)
    assert len(leader.node.log) == TAIL_ENTRIES


def test_an_acknowledgement_may_overtake_the_report_of_the_transfer():
    leader = Leader()
    index = leader.begin_snapshot()
    leader.write()
    acknowledge(leader.node, 3, index)
    leader.write(then_s=10)
    assert leader.node.log.first == index + 1


@pytest.mark.parametrize(("took_s", "patience_s"), [(1, 30), (90, 90)])
def test_a_receiver_that_stands_still_is_abandoned(took_s, patience_s):
    leader = Leader()
    leader.begin_snapshot()
    leader.end_snapshot(took_s)
    leader.write(then_s=patience_s - 1)
    assert leader.reasons == []
    leader.write(0, then_s=1)
    assert (len(leader.node.log), leader.reasons) == (TAIL_ENTRIES, ["the member does not advance"])


@pytest.mark.parametrize(("quota_bytes", "limit_mib"), [(0, 1024), (-1, 1024), (8 << 30, 4096)])
def test_the_limit_of_memory_holds_during_a_transfer(quota_bytes, limit_mib):
    leader = Leader(quota_bytes)
    leader.begin_snapshot()
    leader.write(limit_mib - 2, MIB)
    assert leader.reasons == []
    leader.write(2, MIB)
    assert (len(leader.node.log), leader.reasons) == (TAIL_ENTRIES, ["the entries take too much memory"])


def test_empty_entries_count_with_their_objects_and_are_freed_in_batches(monkeypatch):
    monkeypatch.setattr(retention, "CATCH_UP_BYTES_MAX", 10 << 20)
    leader = Leader()
    leader.begin_snapshot()
    leader.write(retention.DROPPED_ENTRIES_MAX + 100)
    assert 100 <= len(leader.node.log) < 200
    leader.write(0, then_s=1)
    assert (len(leader.node.log), leader.reasons) == (TAIL_ENTRIES, ["the entries take too much memory"])
