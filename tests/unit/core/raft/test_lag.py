"""When a member counts as behind its cluster."""

from actcd.core.raft.lag import Lag


def ticks_behind(commit, synced, applied, received=None):
    """Return the ticks at which a member is behind.  Each argument returns an index for a tick."""
    lag, behind = Lag(10), []
    for tick in range(200):
        lag.note_commit(commit(tick))
        lag.tick((received or commit)(tick), synced(tick), applied(tick))
        behind += [tick] * lag.is_behind
    return behind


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


def test_a_long_entry_may_take_ten_timeouts():
    assert not ticks_behind(steady, steady, stalled(10, 110))
    assert ticks_behind(steady, steady, stalled(10, 111)) == [111]
