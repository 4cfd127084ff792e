"""A connection leaves a member without a leader at once, unless the outage is long."""

import math

import pytest

from actcd.client.leaderless import GAP_S_MAX, STAY_S_MAX, Leaderless


def moves(outage, until_s, jitter=1, lease_s=math.inf):
    """The times at which the connection moves, with two refusals per second."""
    times = [number / 2 for number in range(2 * until_s)]
    return [at_s for at_s in times if not outage.is_long(at_s) or outage.should_move(at_s, jitter, lease_s - at_s)]


def test_during_an_election_each_refusal_moves_the_connection():
    assert moves(Leaderless(), 3) == [0, 0.5, 1, 1.5, 2, 2.5]


@pytest.mark.parametrize("jitter", [0.5, 1])
def test_in_a_long_outage_it_moves_rarely_but_goes_on_moving(jitter):
    *_, before_s, last_s = moves(Leaderless(), 600, jitter)
    assert last_s - before_s == jitter * STAY_S_MAX


def test_before_the_end_of_a_lease_it_moves_often_again():
    assert moves(Leaderless(), 60, lease_s=60)[-3:] == [58.5, 59, 59.5]


@pytest.mark.parametrize("connecting_s", [0, 6])
def test_a_gap_ends_the_outage_unless_it_was_spent_connecting(connecting_s):
    outage = Leaderless()
    moves(outage, 600)
    outage.prolong(connecting_s)
    assert outage.is_long(600 + GAP_S_MAX) == bool(connecting_s)
