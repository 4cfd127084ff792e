"""When a follower that cannot dial its leader asks for the leadership."""

from actcd.core.raft.fitness import COOLDOWN_TIMEOUTS
from actcd.core.raft.reach import Reach
from tests.unit.core.raft.nodes import follower


def requests(node, dialled, unreached_term=0):
    """Return the ticks at which a follower of member 3 in term 1 asks."""
    reach, ticks = Reach(node), []
    reach.dialled = frozenset(dialled)
    for tick in range(1, 300):
        reach.note_unreached(unreached_term)
        ticks += [tick] * reach.tick()
    return ticks


def test_failing_renewals_cause_requests_with_growing_pauses():
    assert requests(follower(), {2, 3}, unreached_term=1) == [1, 31, 91, 211]
    assert not requests(follower(), {2, 3}, unreached_term=7)


def test_without_renewals_the_streams_may_be_missing_for_ten_timeouts():
    assert requests(follower(), {2})[0] == 100


def test_a_member_that_would_lead_no_better_does_not_ask():
    stalled = follower()
    stalled.report_disk_stall(stalled=True)
    assert not requests(stalled, {2}, unreached_term=1)
    assert not requests(follower(), set(), unreached_term=1)
    assert not requests(follower(voters=(2, 3), learners=(1,)), {2}, unreached_term=1)


def test_the_pauses_are_short_again_after_a_quiet_time():
    reach, ticks, again = Reach(follower()), [], 40 + 2 * COOLDOWN_TIMEOUTS * 10
    reach.dialled = frozenset({2, 3})
    for tick in range(again + 40):
        reach.note_unreached(0 if 40 <= tick < again else 1)
        ticks += [tick] * reach.tick()
    assert ticks == [0, 30, again, again + 30]
