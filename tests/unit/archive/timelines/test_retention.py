"""Which segments of an archive remain: first all, then fewer and fewer bases."""

from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.archive.format.catalog import AUTH, BASE, CHANGES, Entry, Timeline
from actcd.archive.timelines.retention import DAY_MS, HOUR_MS, WEEK_MS, Policy, counted_now_ms, expendable

NOW_MS = 1_798_000_000_000 // DAY_MS * DAY_MS
POLICY = Policy(detail=2, hourly=4, daily=20, weekly=60)


def archive(hours, base_every=1):
    """A timeline of *hours* up to now, with a revision and a segment of changes every half hour."""
    entries = []
    for number in range(1, 2 * hours + 1):
        time_ms = NOW_MS - (2 * hours - number) * HOUR_MS // 2
        if number % (2 * base_every) == 1 or number == 1:
            entries.append(Entry(number, number, time_ms, 1, BASE))
        if number > 1:
            entries.append(Entry(number, number, time_ms, 1, CHANGES))
    return entries


def kept(entries, now_ms=NOW_MS, policy=POLICY):
    removed = expendable([Timeline(1, entries)], now_ms, policy)
    return [entry for entry in entries if entry not in removed]


@pytest.mark.long
def test_bases_become_fewer_with_their_age():
    left = kept(archive(24 * 100))
    bases = [(NOW_MS - entry.time_ms) / DAY_MS for entry in left if entry.kind == BASE]
    assert sum(age <= 2 for age in bases) == 48
    assert sum(2 < age <= 4 for age in bases) == 48
    assert sum(4 < age <= 20 for age in bases) == 16
    assert sum(20 < age <= 60 for age in bases) in {5, 6}
    assert max(bases) <= 60
    oldest = min(entry.last_revision for entry in left if entry.kind == CHANGES)
    timeline = Timeline(1, left)
    for revision in range(oldest, timeline.latest() + 1):
        timeline.cover(revision)


@given(st.integers(1, 400), st.integers(1, 60), st.integers(0, 800), st.builds(Policy, *[st.integers(0, 9)] * 4))
@pytest.mark.long
def test_the_last_days_can_be_restored_entirely(hours, base_every, idle_hours, policy):
    """Also when nothing was written for a long time. A second run removes nothing else."""
    entries = archive(hours, base_every)
    now_ms = NOW_MS + idle_hours * HOUR_MS
    left = kept(entries, now_ms, policy)
    assert kept(left, now_ms, policy) == left
    timeline = Timeline(1, left)
    assert timeline.latest() == 2 * hours
    for entry in entries:
        if not policy.detail or now_ms - entry.time_ms <= policy.detail * DAY_MS:
            timeline.cover(entry.last_revision)


MONDAY_MS = int(datetime(2026, 12, 21, tzinfo=UTC).timestamp()) * 1000
NONE = Policy(detail=1, hourly=1, daily=1, weekly=1)


def bases_at(*times_ms):
    return [Entry(revision, revision, time_ms, 1, BASE) for revision, time_ms in enumerate(times_ms, 1)]


@pytest.mark.parametrize(("age_ms", "first_kept"), [(DAY_MS, 0), (DAY_MS + 1, 1)])
def test_a_base_replaces_older_ones_only_when_it_is_older_than_the_days_of_detail(age_ms, first_kept):
    bases = bases_at(NOW_MS - 9 * DAY_MS, NOW_MS - age_ms)
    assert kept(bases, policy=NONE) == bases[first_kept:]


@pytest.mark.parametrize(("period", "slot_ms"), [("hourly", HOUR_MS), ("daily", DAY_MS), ("weekly", WEEK_MS)])
@pytest.mark.parametrize(("days", "late_ms", "expected"), [(30, 0, [1, 3, 4]), (30, 1, [3, 4]), (0, 1, [1, 3, 4])])
def test_the_last_base_of_each_slot_is_kept_until_the_end_of_its_period(period, slot_ms, days, late_ms, expected):
    bases = bases_at(*(MONDAY_MS + each for each in (-slot_ms, -1, 0, slot_ms - 1, slot_ms)))
    now_ms = bases[1].time_ms + 30 * DAY_MS + late_ms
    assert kept(bases, now_ms, NONE._replace(**{period: days})) == [bases[at] for at in expected]


def test_the_base_with_the_last_revision_is_kept_although_another_has_a_later_time():
    bases = bases_at(NOW_MS - 8 * DAY_MS, NOW_MS - 9 * DAY_MS)
    assert kept(bases, policy=NONE) == bases[1:]


def test_only_changes_that_the_oldest_needed_base_contains_entirely_are_removed():
    base = Entry(1, 5, NOW_MS - 3 * DAY_MS, 1, BASE)
    contained, overlapping = (Entry(4, last, base.time_ms, 1, CHANGES) for last in (5, 6))
    assert kept([base, contained, overlapping]) == [base, overlapping]


def test_an_interrupted_removal_leaves_no_changes_without_their_base():
    timeline = Timeline(1, archive(4))
    removed = expendable([timeline], NOW_MS + 9 * DAY_MS, NONE)
    assert {entry.kind for entry in removed} == {BASE, CHANGES}
    for count in range(len(removed)):
        rest = timeline.without(removed[:count])
        assert all(rest.cover(entry.last_revision) for entry in rest.changes)


def test_nothing_is_removed_without_a_limit():
    entries = archive(1000)
    assert kept(entries, policy=Policy(detail=0)) == entries


def test_users_that_changed_after_the_oldest_needed_base_at_its_revision_are_kept():
    """A change of users makes no revision, so only that segment has it."""
    old_ms = NOW_MS - 3 * DAY_MS
    earlier = Entry(4, 4, old_ms - 1, 1, AUTH)
    base, later = Entry(5, 5, old_ms, 1, BASE), Entry(5, 5, old_ms + 1, 1, AUTH)
    assert kept([earlier, base, later]) == [base, later]


@pytest.mark.parametrize(("days_since", "counted_days"), [(0, 2), (3, 5), (8, 373)])
def test_a_year_without_segments_counts_as_two_days_while_it_is_recent(days_since, counted_days):
    later = [Entry(1, 1, NOW_MS + (365 + day) * DAY_MS, 2, BASE) for day in range(days_since + 1)]
    timelines = [Timeline(1, archive(240)), Timeline(2, later)]
    assert counted_now_ms(timelines, later[-1].time_ms, Policy()) == NOW_MS + counted_days * DAY_MS
    assert counted_now_ms(timelines, NOW_MS, Policy()) == NOW_MS, "after the date is corrected"


@pytest.mark.parametrize(
    ("ages_ms", "skipped_ms"),
    [
        pytest.param([], 0, id="no segments"),
        pytest.param([2 * DAY_MS], 0, id="two days"),
        pytest.param([2 * DAY_MS + 1], 1, id="more than two days"),
        pytest.param([-DAY_MS, 3 * DAY_MS], DAY_MS, id="a segment in the future"),
        pytest.param([2 * DAY_MS, 5 * DAY_MS], DAY_MS, id="a gap that ends with the days of detail"),
        pytest.param([1, 2 * DAY_MS + 1, 5 * DAY_MS], 0, id="a gap that ends before them"),
    ],
)
def test_a_gap_within_the_days_of_detail_counts_as_at_most_two_days(ages_ms, skipped_ms):
    timeline = Timeline(1, bases_at(*(NOW_MS - age_ms for age_ms in ages_ms)))
    assert counted_now_ms([timeline], NOW_MS, POLICY) == NOW_MS - skipped_ms
