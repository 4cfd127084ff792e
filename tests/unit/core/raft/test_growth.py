"""Heartbeats tell each member how much a majority of the voters lets the store grow."""

import pytest

from actcd.core.raft import growth
from actcd.core.raft.growth import BOUNDLESS, REFUSED
from actcd.core.raft.messages import MessageType
from tests.unit.core.raft.nodes import acknowledge, drain, follower, make_leader, message


def respond(leader, rooms):
    """Let the members from 2 on report their *rooms*; None is silent. Return the room in the next heartbeats."""
    for sender, room in enumerate(rooms, 2):
        if room is not None:
            hint = growth.encode(room)
            leader.step(message(MessageType.HEARTBEAT_RESPONSE, sender, term=leader.term, reject_hint=hint))
    leader.tick()
    [number] = {each.reject_hint for each in drain(leader).of(MessageType.HEARTBEAT)}
    assert growth.decode(number) == leader.majority_growth_room
    return leader.majority_growth_room


@pytest.mark.parametrize(
    ("own", "others", "expected"),
    [
        (BOUNDLESS, [REFUSED, REFUSED], REFUSED),
        (BOUNDLESS, [REFUSED, BOUNDLESS], BOUNDLESS),
        (REFUSED, [BOUNDLESS, BOUNDLESS], BOUNDLESS),
        (900, [REFUSED, 0], 0),
        (900, [100, 500], 500),
        (BOUNDLESS, [REFUSED, None], REFUSED),
        (BOUNDLESS, [BOUNDLESS, None], BOUNDLESS),
        (BOUNDLESS, [REFUSED], REFUSED),
        (900, [800, 700, REFUSED, REFUSED], 700),
        (900, [800, REFUSED, REFUSED], REFUSED),
    ],
)
def test_the_room_is_that_of_a_majority_that_responds(own, others, expected):
    leader = make_leader(voters=range(1, len(others) + 2))
    leader.growth_room = own
    for sender, room in enumerate(others, 2):
        if room is not None:
            acknowledge(leader, sender)
    assert respond(leader, others) == expected


def test_a_learner_does_not_count():
    assert respond(make_leader(learners=(4,)), [REFUSED, REFUSED, BOUNDLESS]) == REFUSED


@pytest.mark.parametrize("known", [REFUSED, BOUNDLESS])
def test_a_new_leader_keeps_the_last_known_room_until_a_majority_has_reported(known):
    leader = make_leader()
    leader.majority_growth_room = known
    acknowledge(leader, 2)
    assert (respond(leader, [None, None]), respond(leader, [7, None])) == (known, 7)


def test_a_voter_stops_counting_when_it_has_fallen_silent():
    leader = make_leader()
    assert respond(leader, [REFUSED, BOUNDLESS]) == BOUNDLESS
    rooms = [respond(leader, [REFUSED, None]) for _ in range(2 * leader.config.election_ticks)]
    assert (rooms[0], rooms[-1]) == (BOUNDLESS, REFUSED)


@pytest.mark.parametrize(("room", "expected"), [(101, 1), (100, 0), (1, 0), (REFUSED, REFUSED), (BOUNDLESS, BOUNDLESS)])
def test_the_entries_that_a_voter_lacks_take_its_room_but_cause_no_refusal(room, expected):
    leader = make_leader()
    acknowledge(leader, 2)
    leader.propose([bytes(84)])
    drain(leader)
    assert leader.log.bytes_after(leader.progress[2].match) == 100
    assert respond(leader, [room, REFUSED]) == expected
    acknowledge(leader, 2)
    assert respond(leader, [room, REFUSED]) == room


@pytest.mark.parametrize("room", [REFUSED, 0, 1, BOUNDLESS])
def test_a_follower_reports_its_room_and_takes_that_of_the_majority(room):
    node = follower()
    node.growth_room = room
    node.step(message(MessageType.HEARTBEAT, 3, term=1, reject_hint=growth.encode(77)))
    [response] = drain(node).of(MessageType.HEARTBEAT_RESPONSE)
    assert (growth.decode(response.reject_hint), node.majority_growth_room) == (room, 77)


def test_etcd_sets_no_limit_and_no_number_is_too_large():
    assert growth.decode(0) == growth.decode((1 << 64) - 1) == BOUNDLESS
    assert growth.encode(BOUNDLESS) == 0
