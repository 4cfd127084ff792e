"""Listings without old changes, and segments in cold storage."""

from random import Random

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.buckets.search import last_number
from actcd.archive.errors import ColdObject
from actcd.archive.format.catalog import BASE
from actcd.archive.reading.archive import Archive
from actcd.archive.reading.restoring import prepare
from actcd.archive.timelines.pruning import plan_pruning
from actcd.archive.timelines.recent import list_recent
from actcd.archive.timelines.retention import HOUR_MS, Policy
from tests.sim.archive.bucket import Access, SimulatedBucket
from tests.sim.archive.scheduler import Scheduler
from tests.support.archives import BEGAN_MS, Source
from tests.support.last_states import LastStates


@pytest.fixture
def bucket():
    made = SimulatedBucket(Scheduler(Random(0)))
    made.page_count = 4
    return made


def write_hours(objects, count, base_every=3):
    """Write one merged segment for each hour. Bases lie in the middle of one, and have no history."""
    source = Source(objects)
    source.save()
    for hour in range(1, count + 1):
        time_ms = BEGAN_MS + hour * HOUR_MS
        first = source.write((b"first %d" % hour, b""))
        source.compact(source.write((b"second %d" % hour, b"")))
        if not hour % base_every:
            source.save(time_ms=time_ms)
        source.write((b"third %d" % hour, b""))
        source.save(first, time_ms + 1)
    return source


def restore(archive, folder, at=None):
    return prepare(archive, archive.point(at), folder, lambda *_: None)


@pytest.mark.parametrize("seed", range(20))
def test_the_search_finds_the_last_match_with_few_requests(bucket, seed):
    chance = Random(seed)
    start = chance.choice((1, 10**9))
    numbers = sorted(chance.sample(range(start, start + 2000), 500))
    last = chance.choice((0, numbers[0], numbers[-1], chance.choice(numbers), chance.choice(numbers)))
    bucket.objects = {f"{number:012}.": b"" for number in numbers}

    def number_of(path):
        return number if (number := int(path[:-1])) <= last else 0

    end = chance.choice((0, start + 2000))
    assert last_number(Access(bucket), lambda number: ("", f"{number:012}"), number_of, end) == last
    assert bucket.counts["requests"] <= 34


def test_the_last_state_includes_a_merged_segment_that_begins_before_its_base(tmp_path):
    objects = Folder(tmp_path / "archive")
    objects.page_count = 4
    source = write_hours(objects, 12)
    archive = LastStates(objects)
    assert restore(archive, tmp_path).point.revision == source.revision
    assert len(archive.newest().changes) == 2


def test_a_leftover_part_does_not_hide_its_merged_segment(bucket):
    """The store is idle after that segment, which alone has the time of the last revision."""
    source = write_hours(Access(bucket), 12)
    time_ms = BEGAN_MS + 13 * HOUR_MS
    first = source.write((b"first", b""))
    source.save(source.write((b"second", b"")), time_ms)
    source.write((b"third", b""))
    source.save(first, time_ms + 1)
    source.save(time_ms=time_ms + 24 * HOUR_MS)
    archive = LastStates(source.objects)
    assert archive.point(None) == Archive(source.objects).point(None)
    assert len(archive.newest().changes) == 3


@pytest.mark.parametrize("foreign", [".trash", "0003", "2026", "other"])
@pytest.mark.parametrize("is_sorted", [True, False])
def test_neither_foreign_objects_nor_an_unsorted_listing_hide_a_timeline(bucket, tmp_path, foreign, is_sorted):
    objects = Access(bucket)
    source = write_hours(objects, 12)
    Source(objects, timeline=2).save()
    objects.put("0005/timeline.json", b"")
    bucket.objects |= {f"{foreign}/{number}": b"" for number in range(5)}
    if not is_sorted:
        names = bucket.names
        bucket.names = lambda folder, after, count: sorted(sorted(names(folder, after, None), key=scrambled)[:count])
    assert [each.number for each in list_recent(objects).timelines] == [1, 2, 5]
    assert restore(LastStates(objects, timeline=1), tmp_path).point.revision == source.revision


def scrambled(path):
    return Random(path).random()


def test_old_changes_are_listed_if_the_newest_base_is_damaged(bucket, tmp_path):
    source = write_hours(Access(bucket), 12)
    bucket.objects[Archive(source.objects).newest().bases[-1].path] = b""
    assert restore(Archive(source.objects), tmp_path).size.key_count == 36
    assert Archive(source.objects).get("first 1")


def test_a_restore_names_all_cold_segments_that_it_needs_and_no_others(bucket, tmp_path):
    source = write_hours(Access(bucket), 12)
    timeline = Archive(source.objects).newest()
    bucket.cold = {each.path for each in timeline.entries if each.last_revision < 30}
    assert not restore(Archive(source.objects), tmp_path).warnings
    with pytest.raises(ColdObject, match="are in cold storage") as caught:
        restore(Archive(source.objects), tmp_path, 23)
    named = {path for path in bucket.cold if path in str(caught.value)}
    assert len(named) == 4
    bucket.cold -= named
    assert not restore(Archive(source.objects), tmp_path, 23).warnings


@pytest.mark.parametrize("cold_hours", [50, 100])
def test_pruning_removes_nothing_in_favour_of_a_cold_base(bucket, cold_hours):
    archive = Archive(write_hours(Access(bucket), 100).objects)
    cold_ms = BEGAN_MS + cold_hours * HOUR_MS
    bucket.cold = {each.path for each in archive.newest().entries if each.time_ms <= cold_ms}
    plan = plan_pruning(archive.objects, archive.listing.lines, BEGAN_MS + 101 * HOUR_MS, Policy(1, 1))
    assert (len(plan.faults), len(plan.cold)) == (0, 1)
    assert bool(plan.entries) == (cold_hours == 50)
    kept = archive.newest().without(set(plan.entries)).bases
    for removed in (each for each in plan.entries if each.kind == BASE):
        assert next(each for each in kept if each > removed).path not in bucket.cold
