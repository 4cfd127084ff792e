"""A change of leader reads as a few plain lines."""

import pytest

from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Tick
from actcd.actors.messages.raft import HandOver, PeerGone, Step
from actcd.core.membership.member import Member
from actcd.core.raft.messages import CAMPAIGN_TRANSFER, MessageType
from actcd.daemon.logging.events import EVENT_IDS
from tests.actors.raft_rig import leading_three, led_by_two, of_three
from tests.unit.core.raft.nodes import message


def named(raft):
    members = tuple(Member(id=number, peer_urls=(), name=f"node{number}") for number in (1, 2, 3))
    raft.tell(MembershipUpdate(members, (), "3.7.0"))
    raft.sync()
    raft.dispatcher.log.entries.clear()
    return raft


@pytest.fixture
def follower():
    raft = of_three()
    led_by_two(raft)
    return named(raft)


def wait(raft, ticks):
    for _ in range(ticks):
        raft.dispatcher.clock.pass_s(0.1)
        raft.tell(Tick(0.0))


def hear(raft, leader, term):
    raft.tell(Step([message(MessageType.HEARTBEAT, leader, term=term)]))


def lines(raft, *fields):
    shown = [each for each in raft.dispatcher.log.entries if each["log_level"] != "debug"]
    return [(EVENT_IDS[each["event"]], *(each[field] for field in fields if field in each)) for each in shown]


def test_a_dead_leader_and_its_successor_are_named(follower):
    follower.tell(PeerGone(2))
    hear(follower, 3, term=3)
    assert lines(follower, "leader", "previous", "reason") == [
        ("leader-lost", "node2", "its process has ended"),
        ("leader-elected", "node3", "node2", "its process has ended"),
    ]


@pytest.mark.parametrize("ticks", [10, 25], ids=["before its own poll", "after it"])
def test_the_time_of_a_failover_includes_the_silence(follower, ticks):
    wait(follower, ticks)
    hear(follower, 3, term=3)
    silent = "it was silent for an election timeout"
    assert lines(follower, "reason", "took_s") == [("leader-lost", silent), ("leader-elected", silent, ticks / 10)]


@pytest.mark.parametrize(("ticks", "term", "event"), [(15, 2, "leader-back"), (0, 4, "leader-elected")])
def test_the_same_leader_is_back_or_elected_again(follower, ticks, term, event):
    wait(follower, ticks)
    hear(follower, 2, term)
    assert lines(follower, "leader", "term") == [("leader-lost", "node2", 2), (event, "node2", term)]


def test_a_handover_is_no_warning():
    raft = named(leading_three())
    raft.tell(HandOver(), Step([message(MessageType.VOTE, 3, term=9, context=CAMPAIGN_TRANSFER)]))
    hear(raft, 3, term=9)
    assert lines(raft, "reason") == [("leader-handover", "it stops"), ("leader-elected", "it handed over")]


def test_a_lost_quorum_is_repeated_with_the_missing_members():
    raft = named(leading_three())
    raft.tell(PeerActivityUpdate({2: 0.0}))
    wait(raft, 400)
    assert lines(raft, "unreachable") == [("quorum-lost",), ("no-leader", ["node3"]), ("no-leader", ["node3"])]


def test_a_short_failover_after_a_long_leadership_is_no_outage(follower):
    for _ in range(80):
        wait(follower, 5)
        hear(follower, 2, term=2)
    wait(follower, 25)
    assert lines(follower) == [("leader-lost",)]


def test_a_pause_is_logged_and_at_a_leader_also_a_late_heartbeat(follower):
    late = [("heartbeat-late", 0.2), ("member-paused", 5.1), ("heartbeat-late", 4.9)]
    for raft, expected in ((follower, late[1:2]), (named(leading_three()), late)):
        for pause_s in (0, 0.3, 5):
            raft.dispatcher.clock.pass_s(pause_s)
            wait(raft, 1)
        assert lines(raft, "took_s", "exceeded_s") == expected
