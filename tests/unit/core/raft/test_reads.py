"""Linearizable reads (raft thesis 6.4) and leadership transfer (raft thesis 3.10)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from actcd.core.raft import leader
from actcd.core.raft.confchange import members
from actcd.core.raft.events import MessageRefused, TransferAborted, TransferStarted
from actcd.core.raft.messages import (
    CAMPAIGN_TRANSFER,
    ConfChange,
    ConfChangeType,
    Entry,
    EntryType,
    Message,
    MessageType,
)
from actcd.core.raft.role import ProposeResult, Role
from actcd.core.types import Index, MemberId, Term
from tests.unit.core.raft.nodes import acknowledge, drain, make_leader, make_node, message

if TYPE_CHECKING:
    from actcd.core.raft.node import RaftNode


def reading_leader(**options: Any) -> RaftNode:
    """Return a leader that has committed an entry of its term."""
    node = make_leader(**options)
    for member in members(node.conf_state)[1:]:
        acknowledge(node, member)
    drain(node)
    return node


def heartbeats(node: RaftNode) -> list[Message]:
    """Return the heartbeats that are due."""
    return drain(node).of(MessageType.HEARTBEAT)


def answer(node: RaftNode, beat: Message) -> None:
    """Respond to a heartbeat as its receiver."""
    node.step(message(MessageType.HEARTBEAT_RESPONSE, beat.to, term=beat.term, context=beat.context))


def read_request(context: bytes, sender: int = 2, term: int = 0) -> Message:
    """Return a read that a follower forwards. Followers of etcd do not send their term."""
    entries = (Entry(Term(0), Index(0), EntryType.NORMAL, context),)
    return message(MessageType.READ_INDEX, sender, log_term=Term(term), entries=entries)


# Reads.


def test_6_4_a_read_needs_a_round_of_heartbeats() -> None:
    """A majority that still follows has elected no other leader, so no newer entry was committed before the read."""
    node = reading_leader()
    assert node.read_index(77)
    beats = heartbeats(node)
    assert len(beats) == 2
    answer(node, beats[0])
    assert drain(node).reads == [(1, 77)]
    answer(node, beats[1])
    assert drain(node).reads == []


def test_6_4_one_round_confirms_all_waiting_reads() -> None:
    """A busy leader needs one round for any number of reads."""
    node = reading_leader()
    for context in range(100):
        node.read_index(context)
    (beat, _) = heartbeats(node)
    answer(node, beat)
    assert [state.context for state in drain(node).reads] == list(range(100))


def test_6_4_a_response_confirms_only_reads_before_its_heartbeat() -> None:
    """A late response must not confirm a newer read, even with the same context."""
    node = reading_leader()
    node.read_index(7)
    first = heartbeats(node)
    node.read_index(7)
    second = heartbeats(node)
    answer(node, first[0])
    assert len(drain(node).reads) == 1
    answer(node, first[1])
    assert drain(node).reads == []
    answer(node, second[1])
    assert drain(node).reads == [(1, 7)]


def test_6_4_ticks_repeat_the_round() -> None:
    """A lost heartbeat delays a read by only one tick."""
    node = reading_leader()
    node.read_index(7)
    drain(node)
    node.tick()
    answer(node, heartbeats(node)[0])
    assert drain(node).reads == [(1, 7)]


def test_6_4_a_follower_that_completes_a_quorum_confirms_its_own_read() -> None:
    """The leader and the follower are a majority, so no other leader could have been elected. This saves a round."""
    node = reading_leader()
    node.step(read_request(b"context1", term=node.term))
    [answered] = drain(node).messages
    assert (answered.type, answered.to, answered.index) == (MessageType.READ_INDEX_RESPONSE, 2, 1)
    assert answered.entries[0].data == b"context1"


def test_6_4_a_follower_does_not_confirm_other_reads() -> None:
    """Its request may be old: another leader may have served reads since then."""
    node = reading_leader()
    node.read_index(7)
    node.step(read_request(b"context3", sender=3))
    beats = heartbeats(node)
    node.step(read_request(b"context2", term=node.term))
    output = drain(node)
    assert [answered.to for answered in output.of(MessageType.READ_INDEX_RESPONSE)] == [2]
    assert output.reads == []
    answer(node, beats[0])
    output = drain(node)
    assert [answered.to for answered in output.of(MessageType.READ_INDEX_RESPONSE)] == [3]
    assert output.reads == [(1, 7)]


@pytest.mark.parametrize(
    ("options", "sender", "term"),
    [
        ({}, 2, 0),
        ({"term": 4}, 2, 4),
        ({"voters": (1, 2, 3, 4)}, 2, 1),
        ({"learners": (4,)}, 4, 1),
    ],
    ids=["etcd does not tell its term", "another term", "two of four", "a learner"],
)
def test_6_4_other_followers_need_the_round(options: dict[str, Any], sender: int, term: int) -> None:
    """In an earlier term it may have voted for another leader since then. A minority confirms nothing."""
    node = reading_leader(**options)
    node.step(read_request(b"context1", sender=sender, term=term))
    output = drain(node)
    assert output.of(MessageType.READ_INDEX_RESPONSE) == []
    assert output.of(MessageType.HEARTBEAT)


def test_a_follower_sends_its_term_with_a_read() -> None:
    """The term is in a field that etcd ignores. In the regular one, followers of etcd would not forward the message."""
    node = make_node([1], term=5)
    node.step(message(MessageType.HEARTBEAT, 2, term=Term(5)))
    drain(node)
    assert node.read_index(7)
    [asked] = drain(node).messages
    assert (asked.type, asked.term, asked.log_term) == (MessageType.READ_INDEX, 0, 5)


@pytest.mark.parametrize("context", [b"", b"\x01", (99).to_bytes(8, "big"), b"123456789"])
def test_6_4_a_response_to_an_unknown_round_confirms_nothing(context: bytes) -> None:
    """Unknown numbers of rounds are ignored."""
    node = reading_leader()
    node.read_index(7)
    drain(node)
    node.step(message(MessageType.HEARTBEAT_RESPONSE, 2, term=Term(1), context=context))
    assert drain(node).reads == []


def test_6_4_learners_do_not_confirm() -> None:
    """Only voters could have elected another leader."""
    node = make_leader(voters=(1, 2, 3), learners=(4,))
    acknowledge(node, 2)
    drain(node)
    node.read_index(7)
    for beat in heartbeats(node):
        if beat.to == 4:
            answer(node, beat)
    assert drain(node).reads == []


def test_6_4_a_read_waits_for_the_first_commit_of_the_term() -> None:
    """Before that, a leader does not know its predecessors' commit index. This includes a single voter."""
    node = make_leader()
    node.read_index(7)
    assert heartbeats(node) == []
    acknowledge(node, 2)
    answer(node, heartbeats(node)[0])
    assert drain(node).reads == [(1, 7)]


def test_6_4_a_single_voter_answers_immediately() -> None:
    """No other member could have been elected."""
    node = reading_leader(voters=(1,))
    node.read_index(7)
    assert drain(node).reads == [(1, 7)]


def test_6_4_a_single_voter_with_a_learner_answers_immediately() -> None:
    """The response of a learner is not needed."""
    node = make_leader(voters=(1,), learners=(2,))
    drain(node)
    node.read_index(7)
    assert drain(node).reads == [(1, 7)]


def test_6_4_a_removed_leader_needs_the_others() -> None:
    """The remaining voter may have elected itself."""
    node = make_leader(voters=(1, 2))
    acknowledge(node, 2)
    drain(node)
    node.apply_conf_change(ConfChange(ConfChangeType.REMOVE_NODE, MemberId(1)))
    node.read_index(7)
    (beat,) = heartbeats(node)
    answer(node, beat)
    assert drain(node).reads == [(1, 7)]


def test_6_4_fewer_voters_may_confirm_more() -> None:
    """When the voter that did not respond is removed, the read does not wait for the next round."""
    node = reading_leader(voters=(1, 2))
    node.read_index(7)
    drain(node)
    node.apply_conf_change(ConfChange(ConfChangeType.REMOVE_NODE, MemberId(2)))
    assert drain(node).reads == [(1, 7)]


def test_6_4_a_follower_asks_the_leader() -> None:
    """The read is answered with its own context."""
    node = make_node([1])
    assert not node.read_index(7)
    node.step(message(MessageType.HEARTBEAT, term=Term(1)))
    drain(node)
    assert node.read_index(7)
    (asked,) = drain(node).messages
    assert (asked.type, asked.to, asked.term, asked.entries[0].data) == (
        MessageType.READ_INDEX,
        2,
        0,
        bytes(7) + b"\x07",
    )
    node.step(message(MessageType.READ_INDEX_RESPONSE, term=Term(1), index=Index(5), entries=asked.entries))
    assert drain(node).reads == [(5, 7)]


def test_6_4_a_leader_returns_the_context_of_a_followers_read() -> None:
    """The context belongs to the follower, and may be any bytes of any length."""
    node = reading_leader()
    node.step(read_request(b"any bytes"))
    answer(node, heartbeats(node)[1])
    (response,) = drain(node).messages
    assert (response.type, response.to, response.index) == (MessageType.READ_INDEX_RESPONSE, 2, 1)
    assert response.entries[0].data == b"any bytes"


@pytest.mark.parametrize("entry_count", [0, 2])
def test_6_4_a_read_without_a_context_is_rejected(entry_count: int) -> None:
    """The follower could not match the response to its read."""
    nameless = read_request(b"x")._replace(entries=read_request(b"x").entries * entry_count)
    node = reading_leader()
    node.step(nameless)
    follower = make_node([1])
    follower.step(nameless._replace(type=MessageType.READ_INDEX_RESPONSE, term=Term(1)))
    for member in (node, follower):
        assert [type(event) for event in drain(member).events] == [MessageRefused]


def test_6_4_reads_of_a_leader_without_a_quorum_do_not_pile_up(monkeypatch: pytest.MonkeyPatch) -> None:
    """Above a limit, reads are dropped, and clients repeat them."""
    monkeypatch.setattr(leader, "READS_WAITING_MAX", 2)
    node = reading_leader()
    for context in range(3):
        node.read_index(context)
    beats = heartbeats(node)
    answer(node, beats[0])
    assert [state.context for state in drain(node).reads] == [0, 1]


# Thesis 3.10: leadership transfer.


def test_3_10_a_successor_that_is_up_to_date_campaigns_immediately() -> None:
    """Proposals are rejected from then on, because the successor would need them as well."""
    node = reading_leader()
    node.transfer_leader(MemberId(2))
    output = drain(node)
    assert [(sent.type, sent.to) for sent in output.messages] == [(MessageType.TIMEOUT_NOW, 2)]
    assert output.events == [TransferStarted(MemberId(2))]
    assert node.propose([b"x"]) is ProposeResult.TRANSFERRING
    node.transfer_leader(MemberId(2))
    assert not node.has_ready()


def test_3_10_a_successor_is_brought_up_to_date_first() -> None:
    """With a shorter log it could not win."""
    node = reading_leader()
    node.propose([b"x"])
    drain(node)
    node.step(message(MessageType.TRANSFER_LEADER, 2, term=Term(1)))
    assert drain(node).of(MessageType.TIMEOUT_NOW) == []
    acknowledge(node, 2)
    assert [sent.to for sent in drain(node).of(MessageType.TIMEOUT_NOW)] == [2]


def test_3_10_a_transfer_ends_after_an_election_timeout() -> None:
    """The successor may be dead. The leader then accepts proposals again."""
    node = reading_leader(check_quorum=False)
    node.transfer_leader(MemberId(2))
    for _ in range(10):
        assert node.propose([b"x"]) is ProposeResult.TRANSFERRING
        node.tick()
    assert TransferAborted(MemberId(2)) in drain(node).events
    assert node.propose([b"x"]) is ProposeResult.ACCEPTED


def test_3_10_a_second_transfer_replaces_the_first() -> None:
    node = reading_leader()
    node.transfer_leader(MemberId(2))
    node.transfer_leader(MemberId(3))
    output = drain(node)
    assert output.events[1:] == [TransferAborted(MemberId(2)), TransferStarted(MemberId(3))]


@pytest.mark.parametrize("to", [1, 4, 9])
def test_3_10_only_another_voter_can_succeed(to: int) -> None:
    """The leader itself, learners and unknown members cannot."""
    node = make_leader(learners=(4,))
    node.transfer_leader(MemberId(to))
    assert not node.has_ready()


def test_3_10_removing_the_successor_ends_the_transfer() -> None:
    """It can no longer lead."""
    node = reading_leader()
    node.transfer_leader(MemberId(3))
    node.apply_conf_change(ConfChange(ConfChangeType.REMOVE_NODE, MemberId(3)))
    assert node.propose([b"x"]) is ProposeResult.ACCEPTED


def test_3_10_the_successor_campaigns_without_pre_vote() -> None:
    """The leader itself asks for the election, so its lease does not prevent it. The vote requests are marked."""
    node = make_node([1])
    node.step(message(MessageType.HEARTBEAT, term=Term(1)))
    drain(node)
    node.step(message(MessageType.TIMEOUT_NOW, term=Term(1)))
    requests = drain(node).of(MessageType.VOTE)
    assert (node.role, node.term) == (Role.CANDIDATE, 2)
    assert [request.context for request in requests] == [CAMPAIGN_TRANSFER] * 2


def test_3_10_a_follower_forwards_the_request() -> None:
    """As in etcd, the sender of the message is the wanted successor."""
    node = make_node([1])
    node.transfer_leader(MemberId(3))
    assert not node.has_ready()
    node.step(message(MessageType.HEARTBEAT, term=Term(1)))
    drain(node)
    node.transfer_leader(MemberId(3))
    node.step(message(MessageType.TRANSFER_LEADER, 1, term=Term(1)))
    assert [(wish.type, wish.to, wish.sender) for wish in drain(node).messages] == [
        (MessageType.TRANSFER_LEADER, 2, 3),
        (MessageType.TRANSFER_LEADER, 2, 1),
    ]
