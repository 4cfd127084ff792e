"""RaftActor passes a peer's messages to raft only if the histories of both members fit."""

import json
from random import Random

import pytest

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse, Send
from actcd.actors.messages.raft import Propose, SetTransport, Step
from actcd.actors.raft.actor import RaftActor
from actcd.actors.raft.history_check import LEADERLESS_TIMEOUTS
from actcd.core.membership.cluster import Cluster
from actcd.core.membership.force_new_cluster import is_removal_credible
from actcd.core.membership.lost_data import DataLost
from actcd.core.membership.member import Member
from actcd.core.raft.log import RaftLog
from actcd.core.raft.messages import ConfState, Entry, EntryType, HardState, Message, MessageType
from actcd.core.raft.node import RaftConfig, RaftNode
from tests.actors.dispatcher import TestDispatcher
from tests.actors.raft_rig import Raft
from tests.support.fakes import FakeMailbox

PRE_VOTE = Message(MessageType.PRE_VOTE, 1, 2, term=9, log_term=8, index=50)
HEARTBEAT = Message(MessageType.HEARTBEAT, 1, 2, term=9)


def members(*published):
    return [
        Member(each, (f"http://m{each}:1",), client_urls=("http://c:1",) * (each in published)) for each in (1, 2, 3)
    ]


def page(*published, cluster_id="c1"):
    return PeerResponse(200, json.dumps([each.fields() for each in members(*published)]).encode(), cluster_id)


class Checked(Raft):
    """Member 1 of three, with only a founding log or with an entry of its own publication."""

    def __init__(self, *, is_new, voters=(1, 2, 3), unapplied=()):
        log = RaftLog([Entry(1 if is_new else 2, 1, EntryType.NORMAL, b""), *unapplied])
        self.node = RaftNode(RaftConfig(1), log, HardState(2, 0, 1), ConfState(voters), 1, Random(1))
        self.cluster = Cluster(members() if is_new else members(1, 2))
        self.dispatcher = TestDispatcher()
        self.wal, self.apply, self.carrier, self.asker = FakeMailbox(), FakeMailbox(), FakeMailbox(), FakeMailbox()
        self.attended = []
        self.actor = self.dispatcher.spawn(
            RaftActor,
            self.node,
            self.wal,
            self.apply,
            10,
            1,
            self.dispatcher.logger,
            self.dispatcher.clock,
            cluster_id=0xC1,
            is_new=is_new,
        )
        self.tell(SetTransport(self.carrier))

    def receive(self, message):
        self.tell(Step([message]))
        for query in [each for each in self.apply.messages if hasattr(each, "question")]:
            self.apply.messages.remove(query)
            query.reply_to.tell(Reply(query.token, self.cluster))
        self.dispatcher.run()

    def answer(self, response, path="/members", peer=2):
        [asked] = [each for each in self.carrier.of(PeerRequest) if each.member == peer]
        self.carrier.messages.remove(asked)
        assert asked.path == path
        self.tell(Reply(asked.token, response))

    def sent(self):
        return [message.type for each in self.carrier.of(Send) for message in each.messages]


@pytest.mark.parametrize("is_new", [True, False])
def test_a_held_message_is_answered_when_the_peer_has_the_same_history(is_new):
    raft = Checked(is_new=is_new)
    raft.receive(PRE_VOTE)
    assert raft.sent() == []
    raft.answer(page(2, 3) if is_new else page(1))
    assert raft.sent() == [MessageType.PRE_VOTE_RESPONSE]


def test_a_new_member_stops_when_a_silent_peer_knows_it():
    raft = Checked(is_new=True)
    raft.tell(Tick(1.0))
    with pytest.raises(DataLost, match="member 3 knows it from an earlier start"):
        raft.answer(page(1), peer=3)


@pytest.mark.parametrize(
    "response", [None, PeerResponse(404, b""), PeerResponse(200, b"{", "c1"), page(1, cluster_id="c2")]
)
def test_without_a_usable_answer_only_a_new_member_waits(response):
    new, established = Checked(is_new=True), Checked(is_new=False)
    for raft in (new, established):
        raft.receive(PRE_VOTE)
        raft.answer(response)
    assert (new.sent(), established.sent()) == ([], [MessageType.PRE_VOTE_RESPONSE])
    new.tell(Tick(1.0))
    new.answer(page())
    assert new.sent() == [MessageType.PRE_VOTE_RESPONSE]


def test_a_new_member_proposes_nothing_before_its_log_shows_that_it_has_run():
    """Otherwise its publication could be committed, and stop it after a crash."""
    raft = Checked(is_new=True)
    raft.receive(HEARTBEAT)
    raft.answer(page())
    raft.tell(Propose([(1, b"publication")], raft.asker))
    entries = (Entry(9, 2, EntryType.NORMAL, b""),)
    raft.receive(Message(MessageType.APPEND, 1, 2, term=9, log_term=1, index=1, entries=entries, commit=2))
    assert MessageType.PROPOSE not in raft.sent()
    raft.settle()
    assert MessageType.PROPOSE in raft.sent()


@pytest.mark.parametrize("confirmed", [page(1, 2), None, PeerResponse(404, b"")])
def test_a_peer_that_may_only_lag_is_accepted(confirmed):
    raft = Checked(is_new=False)
    raft.receive(PRE_VOTE)
    raft.answer(page(2))
    raft.answer(confirmed, "/actcd/members")
    assert raft.sent() == [MessageType.PRE_VOTE_RESPONSE]


def test_peers_that_were_replaced_during_a_partition_are_found_to_be_younger():
    raft = Checked(is_new=False)
    raft.receive(HEARTBEAT)
    raft.answer(page(1, 2))
    raft.sync()
    raft.tell(*[Tick(1.0)] * (10 * (LEADERLESS_TIMEOUTS + 2)))
    raft.receive(HEARTBEAT)
    raft.answer(page(2, 3))
    assert raft.node.leader_id == 0
    with pytest.raises(DataLost, match="younger"):
        raft.answer(page(2, 3), "/actcd/members")


def test_a_commit_index_beyond_the_log_stops_the_member_before_it_responds():
    raft = Checked(is_new=False)
    raft.receive(HEARTBEAT._replace(commit=7))
    with pytest.raises(DataLost, match="committed them up to 7, but its log ends at 1"):
        raft.answer(page(1))
    assert raft.sent() == []


def test_a_sole_voter_stops_when_a_leader_that_it_never_added_contacts_it():
    """It founded the cluster alone, and was emptied after the cluster had grown."""
    raft = Checked(is_new=False, voters=(1,))
    with pytest.raises(DataLost, match="member 2, which it has never added, leads"):
        raft.receive(HEARTBEAT)


@pytest.mark.parametrize(
    ("message", "unapplied"),
    [
        (PRE_VOTE, ()),
        (HEARTBEAT._replace(term=1), ()),
        (HEARTBEAT, [Entry(2, 2, EntryType.CONF_CHANGE, b"")]),
    ],
    ids=["no leader", "an earlier leader", "its addition may be unapplied"],
)
def test_a_sole_voter_outlives_other_messages_of_unknown_members(message, unapplied):
    Checked(is_new=False, voters=(1,), unapplied=unapplied).receive(message)


@pytest.mark.parametrize(
    ("voters", "reporters", "credible"),
    [
        ("abc", "a", False),
        ("abc", "ab", True),
        ("ab", "a", True),
        ("a", "a", True),
        ("abcde", "abx", False),
        ("", "a", True),
    ],
)
def test_a_removal_is_believed_only_if_the_others_are_no_majority(voters, reporters, credible):
    assert is_removal_credible(voters, reporters) is credible
