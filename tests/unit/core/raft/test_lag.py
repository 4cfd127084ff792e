"""When a member counts as behind its cluster."""

from actcd.core.raft.lag import Lag, LagLevel
from actcd.core.raft.messages import Entry, EntryType, MessageType
from tests.unit.core.raft.nodes import drain, make_node, message


def levels(commit, synced, applied, received=None, best=lambda _tick: 0):
    """Return a member's lag level at each tick.  Each argument returns an index for a tick."""
    lag, found = Lag(10, 70), []
    for tick in range(200):
        lag.note_commit(commit(tick))
        lag.best_applied = best(tick)
        lag.tick((received or commit)(tick), synced(tick), applied(tick))
        found.append(lag.level)
    return found


def ticks_behind(*indexes, **more):
    return [tick for tick, level in enumerate(levels(*indexes, **more)) if level >= LagLevel.BEHIND]


def steady(tick):
    return tick


def stalled(first, last):
    return lambda tick: first if first <= tick <= last else tick


def test_a_member_that_stops_syncing_is_behind_until_it_has_applied():
    assert ticks_behind(steady, stalled(10, 60), stalled(10, 70)) == list(range(31, 71))


def test_entries_that_the_link_delays_may_take_five_timeouts():
    assert not ticks_behind(steady, stalled(10, 60), stalled(10, 60), received=stalled(10, 59))
    assert ticks_behind(steady, stalled(10, 61), stalled(10, 61), received=stalled(10, 60)) == [61]


def test_a_stall_of_all_disks_leaves_no_member_behind():
    """This disk stops first and resumes last."""
    assert not ticks_behind(stalled(12, 80), stalled(10, 83), stalled(10, 83))


def test_a_long_entry_may_take_ten_timeouts_more_than_at_another_member():
    assert not ticks_behind(steady, steady, stalled(10, 150), best=stalled(10, 50))
    assert ticks_behind(steady, steady, stalled(10, 151), best=stalled(10, 50)) == [151]


def test_the_member_that_has_applied_most_is_never_behind():
    for synced in (steady, stalled(10, 190)):
        assert max(levels(steady, synced, stalled(10, 190), best=stalled(10, 190))) is LagLevel.DELAYED_WITH_ALL


def test_beside_members_that_report_nothing_a_long_entry_is_only_a_delay():
    assert max(levels(steady, steady, stalled(10, 190))) is LagLevel.DELAYED


def test_a_member_is_far_behind_after_the_timeout_of_a_request():
    assert levels(steady, stalled(10, 90), stalled(10, 90), best=steady).index(LagLevel.FAR_BEHIND) == 81


def test_entries_that_wait_for_the_members_own_disk_are_no_backlog():
    lag = Lag(election_ticks=10, request_ticks=70)
    for _ in range(5):
        lag.tick(received=9, synced=4, applied=4)
    assert lag.backlog_ticks == 0


def test_the_backlog_is_the_age_of_the_oldest_unapplied_entry():
    follower = make_node([1, 1], commit=2)
    for _ in range(4):
        follower.tick()
    assert follower.lag.backlog_ticks == 3
    drain(follower)
    follower.tick()
    assert follower.lag.backlog_ticks == 0


def test_a_follower_acknowledges_however_much_it_has_not_applied():
    follower, data = make_node([1], commit=1), bytes(1 << 20)
    entries = tuple(Entry(1, index, EntryType.NORMAL, data) for index in range(2, 2002))
    follower.step(message(MessageType.APPEND, term=1, index=1, log_term=1, entries=entries, commit=2001))
    assert [each.index for each in drain(follower).of(MessageType.APPEND_RESPONSE)] == [2001]
