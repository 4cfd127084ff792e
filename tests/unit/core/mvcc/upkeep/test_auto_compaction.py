"""Automatic compaction by a leader: etcd's two schedules, and their settings."""

from __future__ import annotations

import pytest

from actcd.config.compaction import AutoCompaction, parse_auto_compaction
from actcd.config.errors import BadValue
from actcd.core.mvcc.upkeep.auto_compaction import PeriodicSchedule, RevisionSchedule

HOUR_S = 3600.0


@pytest.mark.parametrize(
    ("mode", "retention", "kept"),
    [
        ("periodic", "0", AutoCompaction(0.0, 0)),
        ("periodic", "2", AutoCompaction(2 * HOUR_S, 0)),
        ("periodic", "90m", AutoCompaction(1.5 * HOUR_S, 0)),
        ("revision", "1000", AutoCompaction(0.0, 1000)),
        ("revision", "0", AutoCompaction(0.0, 0)),
        ("revision", "5h", AutoCompaction(0.0, 18_000_000_000_000)),
    ],
)
def test_a_plain_number_is_hours_or_revisions(mode: str, retention: str, kept: AutoCompaction) -> None:
    """Settings mean the same as in etcd. A wrong unit would delete history that is still needed."""
    assert parse_auto_compaction(mode, retention) == kept


@pytest.mark.parametrize(
    ("mode", "retention"),
    [("periodic", "-1"), ("periodic", "-5m"), ("revision", "-5m"), ("revision", "-1"), ("periodic", "x")],
)
def test_invalid_retentions_are_rejected(mode: str, retention: str) -> None:
    """A negative retention would compact everything all the time (audit finding TOB-ETCD 10)."""
    with pytest.raises(BadValue):
        parse_auto_compaction(mode, retention)


def run_periodic(period_s: float, hours: float) -> list[tuple[float, int]]:
    """Return time and revision of each compaction, for a store with one revision per second."""
    schedule = PeriodicSchedule(period_s, 0.0)
    now_s, made = 0.0, []
    while now_s <= hours * HOUR_S:
        due = schedule.due(now_s, int(now_s) + 1, leads=True)
        if due is not None:
            schedule.compacted(now_s, due)
            made.append((now_s, due))
        now_s += schedule.interval_s
    return made


def test_history_of_a_period_is_kept_and_compaction_comes_once_a_period() -> None:
    """With a retention of ten minutes, a client may read history that is eight minutes old."""
    made = run_periodic(600.0, hours=1)
    assert [at for at, _ in made] == [600.0, 1200.0, 1800.0, 2400.0, 3000.0, 3600.0]
    for at, revision in made:
        assert 600.0 <= at - (revision - 1) <= 660.0  # etcd keeps one more sample interval, too


def test_a_period_of_many_hours_compacts_every_hour_after_the_first_period() -> None:
    """With a retention of a day, one hour of history is deleted every hour."""
    made = run_periodic(24 * HOUR_S, hours=27)
    assert [at / HOUR_S for at, _ in made] == pytest.approx([24, 25, 26, 27])
    assert all(24 * HOUR_S <= at - (revision - 1) <= 24.1 * HOUR_S + 1 for at, revision in made)


def test_followers_take_samples_for_the_time_when_they_lead() -> None:
    """Otherwise a cluster whose leader changes more often than the period would never compact."""
    schedule = PeriodicSchedule(100.0, 0.0)
    for step in range(15):
        assert schedule.due(step * 10.0, step + 1, leads=False) is None
    assert schedule.due(150.0, 16, leads=True) == 5


def test_a_failed_compaction_is_retried_after_one_interval() -> None:
    """A failed compaction is retried after one interval, not after a whole period.

    Without new revisions there is none.
    """
    schedule = PeriodicSchedule(100.0, 0.0)
    due = [schedule.due(step * 10.0, 7, leads=True) for step in range(12)]
    assert due == [None] * 10 + [7, 7]
    schedule.compacted(110.0, 7)
    assert [schedule.due(200.0 + step * 10.0, 7, leads=True) for step in range(30)] == [None] * 30


def test_by_revision_the_latest_are_kept() -> None:
    """Every five minutes, all but the last 1000 revisions are compacted. A younger store is left alone."""
    schedule = RevisionSchedule(1000)
    assert schedule.interval_s == 300.0
    assert schedule.due(0.0, 1000, leads=True) is None
    assert schedule.due(300.0, 1500, leads=False) is None
    assert schedule.due(300.0, 1500, leads=True) == 500
    schedule.compacted(300.0, 500)
    assert schedule.due(600.0, 1500, leads=True) is None
    assert schedule.due(900.0, 1501, leads=True) == 501
