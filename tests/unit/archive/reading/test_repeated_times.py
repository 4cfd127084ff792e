"""A time that the writer's clock has shown twice selects its first occurrence, and the result names the jump."""

from datetime import UTC, datetime

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import CHANGES, Entry
from actcd.archive.format.layout import Stamp
from actcd.archive.reading.archive import Archive
from actcd.archive.timelines.upkeep import MINUTE_MS
from actcd.archive.writing.events import read_events
from actcd.archive.writing.recorder import Now, Recorder, SteadyClock
from actcd.proto.kv_pb2 import Event, KeyValue
from tests.support.archives import BEGAN_MS, Source


def record(folder, minutes, steps, puts_per_segment=1):
    """Archive a put at each of *minutes*. *steps* has the minutes by which the clock is set, by the minute before."""
    objects = Folder(folder)
    Source(objects).save()
    clock = SteadyClock()
    recorder = Recorder(1, {}, clock)
    recorder.connect(1, Now(BEGAN_MS, 0))
    for revision, minute in enumerate(minutes, 2):
        shown = minute + sum(step for after, step in steps.items() if after < minute)
        put = Event(kv=KeyValue(key=b"a", mod_revision=revision))
        recorder.take(read_events([put], revision), Now(BEGAN_MS + shown * MINUTE_MS, minute * MINUTE_MS))
        if revision % puts_per_segment == 0 or minute == minutes[-1]:
            cut = recorder.cut(Stamp())
            data = cut.encode(())
            objects.put(Entry(cut.first_revision, revision, clock.last_ms, 1, CHANGES).path, data)
            recorder.packed(revision, len(data))
            recorder.archived()
    return Archive(objects)


def point_in(archive, minute):
    return archive.point(datetime.fromtimestamp(BEGAN_MS / 1000 + minute * 60 + 30, UTC))


@pytest.mark.parametrize("puts_per_segment", [1, 7, 1000])
@pytest.mark.parametrize(
    ("steps", "noted"),
    [
        ({}, ()),
        ({70: -10}, range(60, 70)),
        ({70: -60}, range(10, 70)),
        ({70: -10, 71: -10}, range(50, 70)),
        ({70: 5}, range(70, 76)),
    ],
)
def test_only_repeated_and_skipped_times_name_the_jump(tmp_path, steps, noted, puts_per_segment):
    archive = record(tmp_path, range(1, 90), steps, puts_per_segment)
    assert [minute for minute in range(1, 80) if point_in(archive, minute).clock_jump_ms] == list(noted)
    assert point_in(archive, 65).revision == 66


def test_the_jump_is_found_if_the_next_change_comes_a_day_later(tmp_path):
    archive = record(tmp_path, [1, 15, 20, 1500], {20: -10})
    assert [point_in(archive, minute).clock_jump_ms for minute in (5, 12)] == [0, -10 * MINUTE_MS]


def test_a_damaged_segment_hides_neither_the_state_nor_a_later_jump(tmp_path):
    archive = record(tmp_path, range(1, 30), {20: -10})
    (tmp_path / archive.catalog.newest.changes[16].path).write_bytes(b"damaged")
    point = point_in(archive, 12)
    assert (point.revision, point.clock_jump_ms) == (13, -10 * MINUTE_MS)


def test_only_the_segments_of_the_next_hour_are_read(tmp_path):
    archive = record(tmp_path, range(1, 200), {})
    point_in(archive, 10)
    assert archive.listing.open.cache_info().currsize < 65
