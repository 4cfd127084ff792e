"""RaftActor passes a peer's messages to raft only if the histories of both members fit."""

import json
from contextlib import nullcontext
from random import Random

import pytest

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse, Send
from actcd.actors.messages.raft import PeerGone, Propose, SetTransport, SnapshotInstalled, Step
from actcd.actors.raft.actor import RaftActor
from actcd.actors.raft.history_check import HELD_MAX, LEADERLESS_TIMEOUTS, expect_no_other_leader
from actcd.core.membership.cluster import Cluster
from actcd.core.membership.force_new_cluster import is_removal_credible
from actcd.core.membership.lost_data import DataLost, Diverged, OwnDataLost
from actcd.core.membership.member import Member
from actcd.core.raft.log import RaftLog
from actcd.core.raft.messages import (
    ConfState,
    Entry,
    EntryType,
    HardState,
    Message,
    MessageType,
    Snapshot,
    SnapshotMetadata,
)
from actcd.core.raft.node import RaftConfig, RaftNode
from tests.actors.dispatcher import TestDispatcher
from tests.actors.raft_rig import Raft
from tests.support.fakes import FakeMailbox
from tests.unit.core.raft.nodes import make_leader, make_node

PRE_VOTE = Message(MessageType.PRE_VOTE, 1, 2, term=9, log_term=1, index=50)
HEARTBEAT = Message(MessageType.HEARTBEAT, 1, 2, term=9)
SNAPSHOT = Message(MessageType.SNAPSHOT, 1, 2, term=9, snapshot=Snapshot(SnapshotMetadata(ConfState((1, 2, 3)), 50, 8)))


def members(*published):
    return [
        Member(each, (f"http://m{each}:1",), client_urls=("http://c:1",) * (each in published)) for each in (1, 2, 3)
    ]


def page(*published, cluster_id="c1"):
    return PeerResponse(200, json.dumps([each.fields() for each in members(*published)]).encode(), cluster_id)


class Checked(Raft):
    """Member 1 of three, with only a founding log or with an entry of its own publication."""

    def __init__(self, *, is_new, voters=(1, 2, 3), unapplied=(), **options):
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
            **options,
        )
        self.tell(SetTransport(self.carrier))

    def receive(self, *messages):
        self.tell(Step(messages))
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


@pytest.mark.parametrize("is_new", [True, False])
@pytest.mark.parametrize("body", [b"null", json.dumps([members(2)[1].fields()]).encode()], ids=["empty", "itself"])
def test_a_peer_that_does_not_list_this_member_is_accepted(is_new, body):
    """It may not have applied the addition yet."""
    raft = Checked(is_new=is_new)
    raft.receive(PRE_VOTE)
    raft.answer(PeerResponse(200, body, "c1"))
    assert raft.sent() == [MessageType.PRE_VOTE_RESPONSE]


def test_each_peer_is_asked_once_and_its_latest_messages_are_held_in_order():
    raft = Checked(is_new=False)
    current = PRE_VOTE._replace(log_term=8)
    terms = range(3, HELD_MAX + 4)
    raft.receive(*(current._replace(term=term) for term in terms), current._replace(sender=3))
    raft.answer(page(1))
    raft.receive(current._replace(term=98), current._replace(sender=3), current._replace(term=99))
    sent = [(message.to, message.term) for each in raft.carrier.of(Send) for message in each.messages]
    assert sent == [(2, term) for term in (*terms[1:], 98, 99)]
    raft.answer(page(1), peer=3)
    assert len(raft.sent()) == len(sent) + 2


def test_a_member_does_not_ask_itself_about_a_message_that_comes_back():
    raft = Checked(is_new=False)
    raft.receive(Message(MessageType.PROPOSE, 1, 1))
    assert not raft.carrier.of(PeerRequest)


def test_a_member_that_has_not_published_itself_asks_no_peer():
    """The peer would rightly show it as never started."""
    raft = Checked(is_new=False)
    raft.cluster = Cluster(members(2, 3))
    raft.receive(PRE_VOTE)
    assert (raft.sent(), raft.carrier.of(PeerRequest)) == ([MessageType.PRE_VOTE_RESPONSE], [])


def test_a_snapshot_is_not_held_and_ends_the_check_of_a_new_member_only_when_it_is_installed():
    raft = Checked(is_new=True)
    raft.receive(SNAPSHOT)
    raft.answer(page())
    assert raft.node.commit == 1
    raft.receive(SNAPSHOT, PRE_VOTE._replace(sender=3))
    assert raft.node.commit == 50
    with pytest.raises(OwnDataLost):
        raft.answer(page(1), peer=3)


def test_a_late_answer_with_the_publication_of_this_start_neither_stops_the_member_nor_blocks_the_peer():
    raft = Checked(is_new=True)
    raft.tell(Tick(1.0))
    raft.answer(page())
    raft.receive(SNAPSHOT)
    raft.tell(SnapshotInstalled(50))
    raft.answer(page(1), peer=3)
    raft.tell(PeerGone(2), *[Tick(1.0)] * (10 * LEADERLESS_TIMEOUTS))
    raft.receive(HEARTBEAT._replace(sender=3))
    assert raft.node.leader_id == 3


@pytest.mark.parametrize("had_leader", [False, True])
@pytest.mark.parametrize(("early_ticks", "is_asked"), [(1, False), (0, True)])
def test_an_accepted_peer_is_asked_again_only_after_the_whole_time_without_a_leader(had_leader, early_ticks, is_asked):
    raft = Checked(is_new=False)
    raft.receive(PRE_VOTE)
    raft.answer(page(1))
    if had_leader:
        raft.receive(HEARTBEAT)
        raft.tell(Tick(1.0), PeerGone(2))
    raft.tell(*[Tick(1.0)] * (10 * LEADERLESS_TIMEOUTS - early_ticks))
    raft.receive(PRE_VOTE)
    assert bool(raft.carrier.of(PeerRequest)) is is_asked


def test_an_established_member_with_a_leader_asks_no_further_peer():
    raft = Checked(is_new=False)
    raft.receive(HEARTBEAT)
    raft.answer(page(1))
    raft.receive(HEARTBEAT._replace(sender=3, term=10))
    assert raft.node.leader_id == 3


def test_a_new_member_stops_when_a_silent_peer_knows_it():
    raft = Checked(is_new=True)
    raft.tell(Tick(1.0))
    with pytest.raises(OwnDataLost, match="member 3 knows it from an earlier start"):
        raft.answer(page(1), peer=3)


@pytest.mark.parametrize(
    "response",
    [
        None,
        PeerResponse(404, b""),
        PeerResponse(200, b"{", "c1"),
        page(1, cluster_id="c2"),
        page(1)._replace(status=503),
    ],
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
    with pytest.raises(DataLost, match="younger") as caught:
        raft.answer(page(2, 3), "/actcd/members")
    assert not isinstance(caught.value, OwnDataLost)


def test_a_commit_index_beyond_the_log_stops_the_member_before_it_responds():
    raft = Checked(is_new=False)
    raft.receive(HEARTBEAT._replace(commit=7))
    with pytest.raises(OwnDataLost, match="committed them up to 7, but its log ends at 1"):
        raft.answer(page(1))
    assert raft.sent() == []


def test_a_member_that_its_leader_contradicts_is_marked_and_stops_without_being_called_lost():
    """It may have the only copy of writes, so its data must not be replaced."""
    marks = []
    raft = Checked(is_new=False, mark_diverged=lambda: marks.append("diverged"))
    raft.receive(Message(MessageType.APPEND, 1, 2, term=9, index=1, log_term=8))
    with pytest.raises(Diverged) as caught:
        raft.answer(page(1))
    assert (marks, raft.sent(), isinstance(caught.value, OwnDataLost)) == (["diverged"], [], False)


def test_a_sole_voter_stops_when_a_leader_that_it_never_added_contacts_it():
    """It founded the cluster alone, and was emptied after the cluster had grown."""
    raft = Checked(is_new=False, voters=(1,))
    with pytest.raises(OwnDataLost, match="member 2, which it has never added, leads"):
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


def alone(*kinds, applied=0):
    """Return a sole voter that follows in term 9, with entries of these *kinds*."""
    log = RaftLog([Entry(1, index, kind, b"") for index, kind in enumerate(kinds, 1)])
    return RaftNode(RaftConfig(1), log, HardState(9, 0, applied), ConfState((1,)), applied, Random(1))


CHANGE, NORMAL = EntryType.CONF_CHANGE, EntryType.NORMAL
OTHER_LEADERS = {
    "of the term that this member leads": (lambda: make_leader(term=8, voters=(1,)), 9, True),
    "of the term before that": (lambda: make_leader(term=8, voters=(1,)), 8, False),
    "of the term in which it follows": (alone, 9, False),
    "of the term after that": (alone, 10, True),
    "its learner": (lambda: make_node(voters=(1,), learners=(2,)), 10, False),
    "while it is no voter": (lambda: make_node(voters=(3,)), 10, False),
    "after an applied change": (lambda: alone(CHANGE, NORMAL, applied=1), 10, True),
    "a change is applied next": (lambda: alone(NORMAL, CHANGE, NORMAL, applied=1), 10, False),
    "a change is the last entry": (lambda: alone(NORMAL, CHANGE), 10, False),
}


@pytest.mark.parametrize(("node", "term", "stops"), OTHER_LEADERS.values(), ids=OTHER_LEADERS)
def test_a_sole_voter_stops_only_for_a_leader_that_it_cannot_have_elected(node, term, stops):
    for kind in (MessageType.HEARTBEAT, MessageType.APPEND, MessageType.SNAPSHOT):
        with pytest.raises(OwnDataLost) if stops else nullcontext():
            expect_no_other_leader(node(), [PRE_VOTE, Message(kind, 1, 2, term=term)])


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


def test_a_member_with_a_founding_log_stops_beside_a_restored_peer():
    raft = Checked(is_new=True)
    raft.receive(PRE_VOTE)
    with pytest.raises(DataLost, match="member 2 was restored"):
        raft.answer(page()._replace(is_restored=True))


def test_an_established_member_accepts_a_restored_peer():
    raft = Checked(is_new=False)
    raft.receive(PRE_VOTE)
    raft.answer(page(1)._replace(is_restored=True))
    assert raft.sent() == [MessageType.PRE_VOTE_RESPONSE]


@pytest.mark.parametrize("kind", [MessageType.PRE_VOTE, MessageType.VOTE])
@pytest.mark.parametrize(("is_new", "answers_count"), [(True, 10), (False, 1)])
def test_a_founder_votes_for_later_entries_only_after_an_election_timeout_of_answers(kind, is_new, answers_count):
    """An etcd 3.5 that is replaying its log shows no publications yet."""
    raft = Checked(is_new=is_new)
    request = PRE_VOTE._replace(type=kind, log_term=2)
    raft.receive(request)
    for _ in range(answers_count):
        assert (raft.node.term, MessageType.PRE_VOTE_RESPONSE in raft.sent()) == (2, False)
        raft.tell(Tick(1.0))
        raft.answer(page() if is_new else page(1))
        raft.receive(request)
    assert raft.node.term == 9 or MessageType.PRE_VOTE_RESPONSE in raft.sent()
