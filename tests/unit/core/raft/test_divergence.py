"""A follower finds that its leader lacks committed entries, and never mistakes a sound leader for such a one."""

from itertools import product

import pytest

from actcd.core.raft.divergence import contradicts
from actcd.core.raft.events import LogsDiverged
from actcd.core.raft.log import TERM_BOUNDS_MAX, RaftLog
from actcd.core.raft.messages import ConfState, MessageType, Snapshot, SnapshotMetadata
from actcd.core.raft.role import bare_entry
from tests.support.values import with_data
from tests.unit.core.raft.nodes import acknowledge, drain, entries, make_leader, make_node, message

OWN = [1, 2, 2, 4, 4, 4]


def finds_divergence(leader, follower):
    """Let both exchange messages. Each is member 1, and takes the other for member 2."""
    for _ in range(9):
        leader.tick()
        for each in drain(leader).messages:
            if each.to == 2:
                follower.step(each._replace(to=1, sender=2))
        output = drain(follower)
        if any(isinstance(event, LogsDiverged) for event in output.events):
            assert not output.snapshots
            return True
        for each in output.messages:
            leader.step(each._replace(to=1, sender=2))
    assert follower.commit == leader.commit
    return False


@pytest.mark.parametrize("terms", [[1], [1, 2, 2, 4], [1, 2, 2, 3, 3, 3, 3, 3], [1, 2, 2, 4, 4, 5], OWN, [*OWN, 4]])
def test_exactly_the_leaders_that_lack_a_committed_entry_are_found(terms):
    """Large entries make the leader's probes empty, and a compaction makes it send a snapshot."""
    for commit, count, size, compacts, own_compacts in product((1, 4, 6), (0, 1, 9), (1, 5000), (0, 1), (0, 1)):
        leader = make_leader(terms, term=5)
        leader.propose([b"x" * size] * count)
        acknowledge(leader, 3)
        drain(leader)
        leader.compact(leader.applied * compacts)
        follower = make_node(OWN, commit=commit, applied=commit)
        follower.compact(commit * own_compacts)
        assert finds_divergence(leader, follower) == (terms[:commit] != OWN[:commit])


POSITIONS = {
    "compacted, an earlier term": (2, 1, False),
    "compacted, the same term": (2, 2, False),
    "compacted, a later term": (2, 3, True),
    "the last compacted, an earlier term": (3, 1, True),
    "the last compacted": (3, 2, False),
    "the last committed, an earlier term": (5, 3, True),
    "the last committed": (5, 4, False),
    "the last committed, a later term": (5, 5, True),
    "the last committed, an unknown term": (5, 0, False),
    "uncommitted, a term before the committed one": (6, 3, True),
    "uncommitted, the committed term": (6, 4, False),
    "uncommitted, a later term": (6, 7, False),
}


@pytest.mark.parametrize(("index", "term", "is_found"), POSITIONS.values(), ids=POSITIONS)
def test_each_position_in_a_message_must_fit_the_committed_terms(index, term, is_found):
    """The log is compacted up to 3, and committed up to 5."""
    log = RaftLog(entries([4, 4, 6], 4), (3, 2))
    for each in (
        message(MessageType.APPEND, term=9, index=index, log_term=term),
        message(MessageType.APPEND, term=9, entries=(*entries([1]), *entries([term], index))),
        message(MessageType.SNAPSHOT, term=9, snapshot=Snapshot(SnapshotMetadata(ConfState((1,)), index, term))),
    ):
        assert contradicts(each, log, 5) is is_found


def test_a_log_that_does_not_know_its_term_contradicts_no_leader():
    assert not contradicts(message(MessageType.APPEND, term=9, index=3, log_term=2), RaftLog([], (3, 0)), 3)


@pytest.mark.parametrize(
    ("index", "is_found"),
    [(0, False), (3, False), (4, True), (5, True), (6, False)],
    ids=["none", "compacted", "the first", "the last committed", "uncommitted"],
)
def test_other_data_in_one_entry_of_the_same_term_is_found_if_it_is_committed(index, is_found):
    """The entries of a snapshot's message only mark the changes of term, and have no data."""
    log = RaftLog(entries([4, 4, 4], 4), (3, 4))
    sent = tuple(with_data(each, b"") if each.index == index else each for each in entries([4] * 4, 3))
    assert contradicts(message(MessageType.APPEND, term=4, index=2, log_term=4, entries=sent), log, 5) is is_found
    assert not contradicts(message(MessageType.SNAPSHOT, term=4, entries=sent), log, 5)


def test_a_second_leader_of_one_term_is_found_by_its_data():
    assert finds_divergence(make_leader(OWN[:3], term=3), make_node(OWN, commit=6))


def test_no_read_is_answered_from_entries_that_the_leader_has_not_confirmed():
    node = make_node(OWN, commit=6)
    node.step(message(MessageType.READ_INDEX_RESPONSE, term=5, index=3, entries=(bare_entry(bytes(8)),)))
    assert not drain(node).reads


@pytest.mark.parametrize("last", [2, 5, 6, 8])
def test_a_repeated_append_is_acknowledged_up_to_its_own_end(last):
    node = make_node(OWN, commit=6)
    node.step(message(MessageType.APPEND, term=4, index=2, log_term=2, entries=tuple(entries([*OWN, 4, 4])[2:last])))
    assert [each.index for each in drain(node).messages] == [last]


def test_entries_are_applied_only_when_the_term_of_their_commit_is_durable():
    node = make_node(OWN)
    node.step(message(MessageType.APPEND, term=6, index=6, log_term=4, commit=7))
    ready = node.take_ready()
    assert not ready.committed
    node.stable(*ready.stable)
    assert len(drain(node).committed) == 6


def test_the_latest_changes_of_term_are_kept_and_passed_on_with_a_snapshot():
    log = RaftLog(entries(range(1, 1000)))
    log.compact(900)
    assert (len(log.term_bounds), log.term_bounds[-1].index) == (TERM_BOUNDS_MAX, 900)
    node, snapshot = make_node(), Snapshot(SnapshotMetadata(ConfState((1, 2, 3)), 900, 900))
    node.step(message(MessageType.SNAPSHOT, term=999, entries=log.term_bounds, snapshot=snapshot))
    assert node.log.term_bounds == log.term_bounds
