"""The rules of a follower at their boundaries."""

import pytest

from actcd.core.raft.events import MessageRefused
from actcd.core.raft.follower import Follower
from actcd.core.raft.messages import ConfState, MessageType, Snapshot, SnapshotMetadata
from actcd.core.raft.role import bare_entry
from tests.unit.core.raft.nodes import drain, entries, make_node, message

VOTERS = ConfState((1, 2, 3))


def read_response(index, term, context=bytes(8)):
    return message(MessageType.READ_INDEX_RESPONSE, term=term, index=index, entries=(bare_entry(context),))


def snapshot(index, term, **fields):
    return message(MessageType.SNAPSHOT, term=term, snapshot=Snapshot(SnapshotMetadata(VOTERS, index, term)), **fields)


def refusals(output):
    return [event.reason for event in output.events if isinstance(event, MessageRefused)]


@pytest.mark.parametrize(
    ("index", "term", "is_answered"),
    [(2, 5, False), (3, 5, False), (4, 5, True), (2, 4, True), (3, 4, True), (4, 4, True)],
)
def test_a_read_is_not_served_from_committed_entries_of_an_earlier_term(index, term, is_answered):
    """The commit index is 3, of term 4. A leader's read has an index of its own term, so they are another history."""
    node = make_node([1, 4, 4], commit=3)
    node.step(read_response(index, term))
    output = drain(node)
    assert output.reads == ([(index, 0)] if is_answered else [])
    assert refusals(output) == ([] if is_answered else ["its index is not of the leader's term"])


@pytest.mark.parametrize("size", [0, 7, 9])
def test_a_response_with_a_context_of_another_size_answers_no_read(size):
    node = make_node([1])
    node.step(read_response(1, 1, bytes(size)))
    output = drain(node)
    assert (output.reads, refusals(output)) == ([], ["it does not identify a read"])


@pytest.mark.parametrize(
    "sent",
    [
        message(MessageType.APPEND, term=1, index=1, log_term=1, commit=9),
        message(MessageType.HEARTBEAT, term=1, index=9),
        read_response(9, 1),
    ],
    ids=lambda sent: sent.type.name,
)
def test_each_sign_of_a_commit_beyond_the_log_counts_as_lag(sent):
    node = make_node([1])
    node.step(sent)
    assert (node.lag.commit, node.lag.best_applied) == (9, 9 if sent.type is MessageType.HEARTBEAT else 0)


@pytest.mark.parametrize(
    "sent",
    [message(MessageType.APPEND, term=1, index=1, log_term=1), message(MessageType.HEARTBEAT, term=1), snapshot(5, 1)],
    ids=lambda sent: sent.type.name,
)
def test_each_message_of_the_leader_names_it_and_restarts_the_timeout(sent):
    node = make_node([1])
    node.tick()
    node.step(sent)
    assert (node.leader_id, node.election_elapsed) == (2, 0)


@pytest.mark.parametrize(
    ("has_leader", "pre_vote", "room_bytes", "ticks"),
    [(True, True, 1, 13), (False, True, 1, 18), (True, False, 1, 18), (True, True, 0, 18)],
)
def test_only_a_fit_follower_of_a_leader_shortens_its_timeout_and_only_with_pre_vote(
    has_leader, pre_vote, room_bytes, ticks
):
    node = make_node([1], pre_vote=pre_vote, election_ticks=10)
    if has_leader:
        node.step(message(MessageType.HEARTBEAT, term=1))
    node.report_disk_space(room_bytes)
    node.election_timeout = 18
    assert Follower(node).timeout_ticks() == ticks


@pytest.mark.parametrize("index", [1, 2, 3])
@pytest.mark.parametrize("last", [3, 4, 5, 6])
def test_an_append_that_begins_below_the_commit_index_is_taken_up_to_its_end(index, last):
    node = make_node([1] * 4, commit=4)
    sent = entries([1] * last)[index:]
    node.step(message(MessageType.APPEND, term=1, index=index, log_term=1, entries=tuple(sent), commit=6))
    assert [each.index for each in drain(node).of(MessageType.APPEND_RESPONSE)] == [last]
    assert node.log.last == node.commit == max(last, 4)
    assert list(node.log.entries(1, node.log.last + 1)) == entries([1] * max(last, 4))


def test_an_append_with_a_gap_is_refused_also_below_the_commit_index():
    node = make_node([1] * 4, commit=4)
    node.step(message(MessageType.APPEND, term=1, index=1, log_term=1, entries=tuple(entries([1], first=3))))
    output = drain(node)
    assert (output.messages, refusals(output)) == ([], ["its entries are not consecutive"])


def test_only_the_new_entries_of_an_append_take_room():
    node = make_node([1, 1])
    node.report_disk_space(1000)
    node.step(message(MessageType.APPEND, term=1, index=1, log_term=1, entries=tuple(entries([1, 1, 1], first=2))))
    assert node.room_bytes == 1000 - node.log.bytes_after(2) < 1000


@pytest.mark.parametrize(("index", "is_restored"), [(2, False), (3, False), (4, True)])
def test_only_a_snapshot_beyond_the_commit_index_replaces_the_log(index, is_restored):
    node = make_node([1], compacted=(2, 1), commit=3, applied=2)
    node.step(snapshot(index, 1))
    output = drain(node)
    assert (bool(output.snapshots), node.commit) == (is_restored, max(index, 3))
    assert [each.index for each in output.of(MessageType.APPEND_RESPONSE)] == [node.commit]


def test_a_snapshot_without_bounds_of_terms_keeps_the_known_ones():
    """Etcd sends none."""
    node = make_node([1, 2, 2], commit=3)
    drain(node)
    node.log.compact(3)
    bounds = node.log.term_bounds
    node.step(snapshot(9, 2))
    assert drain(node).snapshots
    assert node.log.term_bounds == bounds != ()
