"""The rules of a listing of recent segments at their boundaries. Only the names of the segments matter."""

from random import Random

import pytest

from actcd.archive.format.catalog import AUTH, BASE, CHANGES, Entry
from actcd.archive.timelines.recent import list_recent, list_timeline
from actcd.archive.timelines.upkeep import HOUR_MS, MINUTE_MS
from tests.sim.archive.bucket import Access, SimulatedBucket
from tests.sim.archive.scheduler import Scheduler

NOON_MS = 500_004 * HOUR_MS


@pytest.fixture
def bucket():
    made = SimulatedBucket(Scheduler(Random(0)))
    made.page_count = 4
    return made


def add(bucket, kind, first, last, minutes):
    """Add a segment of timeline 1 whose time is *minutes* after noon."""
    bucket.objects[Entry(first, last, NOON_MS + minutes * MINUTE_MS, 1, kind).path] = b""


def add_hours(bucket):
    """Add the revisions 1 to 59, in a segment for each of the hours from six until noon."""
    for hour in range(6):
        add(bucket, CHANGES, max(10 * hour, 1), 10 * hour + 9, 60 * hour - 301)


@pytest.mark.parametrize("first_revision", [None, 0, 50])
def test_a_listing_has_the_users_of_all_its_changes(bucket, first_revision):
    """Before each request, the writer uploads new users, and then a change that was made under them."""
    add_hours(bucket)
    add(bucket, BASE, 1, 59, 30)
    names, revisions = bucket.names, iter(range(60, 1000))

    def names_after_uploads(*arguments):
        revision = next(revisions)
        add(bucket, AUTH, revision - 1, revision - 1, 31)
        add(bucket, CHANGES, revision, revision, 31)
        return names(*arguments)

    bucket.names = names_after_uploads
    timeline = list_timeline(Access(bucket), 1, first_revision)
    assert max(each.last_revision for each in timeline.auth) >= timeline.changes[-1].last_revision - 1 > 59


@pytest.mark.parametrize(
    ("changes", "base", "start"),
    [
        pytest.param([(60, 69, 20)], (65, 30), 50, id="the-last-segment-before-the-hour"),
        pytest.param([(60, 64, 0), (65, 69, 20)], (66, 30), 50, id="not-one-at-the-full-hour"),
        pytest.param([(60, 64, 10), (65, 69, 20)], (66, 50), 50, id="not-one-earlier-in-the-hour"),
        pytest.param([(60, 69, 20)], (65, 15), 50, id="a-base-at-the-end-of-the-margin"),
        pytest.param([(60, 69, 20)], (65, 14), 40, id="a-base-within-the-margin"),
        pytest.param([], (60, 30), 40, id="no-segment-has-the-base"),
        pytest.param([(60, 69, 20)], (60, 30), 50, id="the-base-begins-a-segment"),
        pytest.param([(60, 69, 20)], (69, 30), 50, id="the-base-ends-a-segment"),
        pytest.param([], (59, 600), 40, id="an-idle-store"),
        pytest.param([], (55, 600), 40, id="an-old-segment-continues-the-base"),
        pytest.param([(70, 79, 130)], (65, 150), 40, id="the-hour-of-the-oldest-listed-segment"),
        pytest.param([], (5, 30), 0, id="no-segment-ends-before-the-base"),
    ],
)
def test_where_the_recent_changes_begin(bucket, changes, base, start):
    """Each row adds changes (first revision, last revision, minutes) and the newest base (revision, minutes)."""
    add_hours(bucket)
    add(bucket, BASE, 1, 2, -400)
    add(bucket, BASE, 1, *base)
    for each in changes:
        add(bucket, CHANGES, *each)
    timeline = list_timeline(Access(bucket), 1)
    assert (timeline.listed_from, timeline.changes[0].first_revision) == (start, start or 1)


def test_a_foreign_object_among_the_changes_is_ignored(bucket):
    add(bucket, CHANGES, 1, 9, -10)
    add(bucket, CHANGES, 10, 19, 20)
    add(bucket, BASE, 1, 15, 30)
    bucket.objects["0001/changes/notes.txt"] = b""
    assert len(list_timeline(Access(bucket), 1).changes) == 2


def test_a_base_whose_changes_are_pruned_during_the_listing_is_listed(bucket):
    add_hours(bucket)
    add(bucket, BASE, 1, 65, 30)
    objects = Access(bucket)
    listed = objects.list
    objects.list = lambda folder, after="": [] if folder.endswith(CHANGES) else listed(folder, after)
    assert list_timeline(objects, 1).latest() == 65


def test_a_timeline_without_a_base_is_listed_whole(bucket):
    add_hours(bucket)
    timeline = list_timeline(Access(bucket), 1)
    assert (timeline.listed_from, len(timeline.changes)) == (0, 6)


def test_a_later_listing_keeps_the_changes_of_an_earlier_one(bucket):
    """A reader may be using them, although a newer base no longer needs them."""
    add_hours(bucket)
    add(bucket, BASE, 1, 25, -190)
    earlier = list_recent(Access(bucket))
    add(bucket, BASE, 1, 59, 30)
    starts = [list_recent(Access(bucket), each).newest.listed_from for each in (earlier, None)]
    assert starts == [earlier.newest.listed_from, 40] == [10, 40]


@pytest.mark.parametrize(("count", "start"), [(2, 0), (3, 20)])
def test_an_archive_of_less_than_a_page_is_listed_whole(bucket, count, start):
    """That takes fewer requests."""
    for number in range(1, count + 1):
        add(bucket, CHANGES, 10 * number, 10 * number + 9, 60 * number - 601)
    add(bucket, BASE, 1, 10 * count + 9, 30)
    assert list_recent(Access(bucket)).newest.listed_from == start


def test_a_page_of_foreign_objects_before_the_first_timeline_does_not_hide_it(bucket):
    add_hours(bucket)
    bucket.objects |= {f".trash/{number}": b"" for number in range(4)}
    add(bucket, BASE, 1, 59, 30)
    assert list_recent(Access(bucket)).newest.latest() == 59
