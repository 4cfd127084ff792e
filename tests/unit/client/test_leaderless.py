"""A connection leaves a member without a leader at once, unless the outage is long."""

import pytest

from actcd.client.leaderless import GAP_S_MAX, STAY_S_MAX, Leaderless


def moves(outage, until_s, jitter=0.75, connecting_s=0):
    """The times at which the connection leaves, with two refusals per second."""
    now_s, found = 0, []
    while now_s < until_s:
        if not outage.stays(now_s, jitter):
            found.append(now_s)
            outage.prolong(connecting_s)
            now_s += connecting_s
        now_s += 0.5
    return found


def test_during_an_election_each_refusal_moves_the_connection():
    assert moves(Leaderless(), 3) == [0, 0.5, 1, 1.5, 2, 2.5]


@pytest.mark.parametrize("connecting_s", [0, 6])
@pytest.mark.parametrize("jitter", [0.5, 1])
def test_in_a_long_outage_it_moves_rarely_but_goes_on_moving(jitter, connecting_s):
    *_, before_s, last_s = moves(Leaderless(), 600, jitter, connecting_s)
    assert last_s - before_s == jitter * STAY_S_MAX + connecting_s + 0.5


def test_the_next_outage_begins_anew():
    outage = Leaderless()
    assert outage.stays(moves(outage, 600)[-1], 1)
    assert not outage.stays(600 + GAP_S_MAX, 1)
