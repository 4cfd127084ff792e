"""A time that the writer's clock has shown twice selects its first occurrence, and the result names the jump."""

from datetime import UTC, datetime
from io import BytesIO

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.errors import Busy, ColdObject, DamagedSegment, Denied, Disconnected, ObjectsError
from actcd.archive.format.catalog import CHANGES, Entry
from actcd.archive.format.layout import Stamp
from actcd.archive.reading.archive import Archive
from actcd.archive.timelines.upkeep import MINUTE_MS, merge
from actcd.archive.writing.events import read_events
from actcd.archive.writing.recorder import Now, Recorder, SteadyClock
from actcd.cli.client import program
from actcd.proto.kv_pb2 import Event, KeyValue
from tests.support.archives import BEGAN_MS, Source


class ObservedFolder(Folder):
    def __init__(self, path):
        super().__init__(path)
        self.opened = []
        self.errors = {}

    def segment(self, path, size_bytes=0):
        self.opened.append(path)
        if path in self.errors:
            raise self.errors[path](path)
        return super().segment(path, size_bytes)


def record(folder, minutes, steps, puts_per_segment=1):
    """Archive a put at each of *minutes*. *steps* maps a minute to the clock's step after it, in minutes."""
    objects = ObservedFolder(folder)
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


def middle_of(minute):
    return datetime.fromtimestamp(BEGAN_MS / 1000 + minute * 60 + 30, UTC)


def point_in(archive, minute):
    return archive.point(middle_of(minute))


@pytest.mark.long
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


@pytest.mark.parametrize("error", [Busy, ColdObject, DamagedSegment, Denied, Disconnected, ObjectsError])
@pytest.mark.parametrize(("index", "jump_ms", "warnings_count"), [(16, 0, 1), (25, -10 * MINUTE_MS, 0)])
def test_an_unreadable_later_segment_only_warns_if_it_may_hide_a_jump(tmp_path, error, index, jump_ms, warnings_count):
    archive, warnings = record(tmp_path, range(1, 30), {20: -10}), []
    archive.listing.warn = warnings.append
    path = archive.catalog.newest.changes[index].path
    archive.objects.errors[path] = error
    point = point_in(archive, 12)
    assert (point.revision, point.clock_jump_ms) == (13, jump_ms)
    assert [path in each for each in warnings] == [True] * warnings_count


def test_the_jump_is_found_if_its_segment_was_merged_after_the_listing(tmp_path):
    archive = record(tmp_path, range(1, 30), {20: -10})
    objects, entries = archive.objects, archive.catalog.newest.changes[16:]
    merged = BytesIO()
    merge((objects.segment(each.path) for each in entries), merged.write)
    objects.put(entries[-1]._replace(first_revision=entries[0].first_revision).path, merged.getvalue())
    objects.delete(each.path for each in entries)
    assert point_in(archive, 12).clock_jump_ms == -10 * MINUTE_MS


def test_only_the_next_hour_is_read_and_only_once_even_if_it_exceeds_the_cache(tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.archive.reading.listing._SEGMENTS_OPEN_MAX", 8)
    archive = record(tmp_path, range(1, 200), {})
    point_in(archive, 10)
    assert 60 <= len(archive.objects.opened) <= 65


@pytest.mark.parametrize(
    ("step", "minute", "note"),
    [(-10, 12, "600 s, so that time may have occurred twice. Revision 13 "), (5, 22, "+300 s after revision 21")],
)
def test_commands_print_the_jump(tmp_path, capsys, step, minute, note):
    record(tmp_path, range(1, 30), {20: step})
    assert program.run(["archive", "get", str(tmp_path), "a", f"--at={middle_of(minute).isoformat()}"], {}) == 0
    assert note in capsys.readouterr().err
