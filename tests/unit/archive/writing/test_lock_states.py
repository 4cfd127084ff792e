"""The decisions of LockActor at their boundaries. tests/sim/archive/ runs the actor."""

import pytest

from actcd.archive.format.layout import Position
from actcd.archive.timelines.origin import TimelineOrigin
from actcd.archive.timelines.writer_lock import STALE_S
from actcd.archive.writing.lock_states import Lag, Memory, Rival, RivalWatch

ORIGIN = TimelineOrigin(100_000, Position(), {})


def test_a_store_does_not_wait_if_no_lock_is_held():
    assert RivalWatch(0, {}).observe([], 0) is Rival.ABSENT


def test_a_lock_that_stands_still_is_waited_for_until_it_is_stale():
    watch = RivalWatch(0, {})
    seen = [watch.observe([claim], now_s) for claim, now_s in ((1, 0), (2, 5), (2, 4.9 + STALE_S), (2, 5 + STALE_S))]
    assert seen == [Rival.UNDECIDED] * 3 + [Rival.ABSENT]


def test_a_writer_that_is_active_for_longer_is_a_rival():
    watch = RivalWatch(0, {})
    seen = [watch.observe([now_s], now_s) for now_s in (0, STALE_S, STALE_S + 0.1)]
    assert seen == [Rival.UNDECIDED, Rival.UNDECIDED, Rival.ACTIVE]


@pytest.mark.parametrize(
    ("memory", "origin", "revision", "age_ms", "is_reserved"),
    [
        (Memory(), ORIGIN, 0, 14_999, True),
        (Memory(), ORIGIN, 0, 15_000, False),
        (Memory(), ORIGIN, 0, -15_000, False),
        (Memory(), ORIGIN, 1, 0, False),
        (Memory(), ORIGIN._replace(is_adopted=True), 0, 0, False),
        (Memory(), None, 0, 0, False),
        (Memory(begun=2), ORIGIN, 0, 0, False),
    ],
)
def test_only_a_new_and_empty_timeline_of_another_writer_is_reserved(memory, origin, revision, age_ms, is_reserved):
    assert memory.is_reserved(2, origin, revision, ORIGIN.began_ms + age_ms) == is_reserved


def test_only_a_namesake_is_displaced_for_its_users_and_once_in_each_timeline():
    memory = Memory(users_revision=3, disputed=1)
    assert memory.may_dispute(2, "a", "a")
    assert not memory.may_dispute(2, "b", "a")
    assert not memory.may_dispute(1, "a", "a")
    assert not Memory().may_dispute(2, "a", "a")


def test_the_lag_counts_from_a_sample_until_its_revision_is_archived():
    lag = Lag()
    lag.begin(10, 1000)
    assert lag.observe(9, 1.0, 10, 1000) is None, "the archive was not listed after the sample"
    lag.begin(20, 2000)
    assert lag.observe(9, 3.0, 30, 3000) == 1000
    assert lag.observe(10, 4.0, 40, 4000) is None
    assert lag.observe(39, 5.0, 50, 5000) == 4000
    lag.begin(5, 6000)
    assert lag.observe(5, 7.0, 5, 7000) is None, "the store has gone back"
