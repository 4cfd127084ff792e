"""The recorder: all changes of a watch become segments, without gaps, whatever happens between them."""

import random

import pytest

from actcd.archive.errors import BrokenTimeline
from actcd.archive.format.digests import CONTENT, WINDOW, digests_of
from actcd.archive.format.layout import ClockJump, LateChanges, Lease, Stamp
from actcd.archive.writing import recorder as module
from actcd.archive.writing.events import Fragments, read_events, read_puts, rows_of
from actcd.archive.writing.recorder import Now, Recorder, SteadyClock
from actcd.proto.kv_pb2 import Event, KeyValue
from actcd.proto.rpc_pb2 import WatchResponse
from tests.support.segments import segment_in


def put(revision, key=b"a", value=b"v", lease=0, created=0):
    kv = KeyValue(
        key=key, create_revision=created or revision, mod_revision=revision, version=1, value=value, lease=lease
    )
    return Event(type=Event.PUT, kv=kv)


def delete(revision, key=b"a"):
    return Event(type=Event.DELETE, kv=KeyValue(key=key, mod_revision=revision))


def at(time_ms, jump_ms=0):
    return Now(1_000_000 + time_ms + jump_ms, time_ms)


def recorder(archived=0, last_ms=0, **options):
    made = Recorder(archived, {}, SteadyClock(last_ms), **options)
    made.connect(archived, at(0))
    return made


def archive(recorder, leases=()):
    cut = recorder.cut(Stamp())
    data = cut.encode(leases)
    recorder.packed(cut.last_revision, len(data))
    recorder.archived()
    return segment_in(data)


def test_changes_become_segments_of_whole_revisions():
    it = recorder()
    assert not it.has_changes
    it.take(read_events([put(1), delete(2), put(2, b"b"), put(3, b"c", lease=7)], 3), at(10))
    it.take(read_events([put(4)], 5), at(20))
    segment = archive(it, [Lease(7, 60)])
    assert [(row.revision, row.sub, row.tombstone, row.key) for row in segment.rows()] == [
        (1, 0, False, b"a"),
        (2, 0, True, b"a"),
        (2, 1, False, b"b"),
        (3, 0, False, b"c"),
        (4, 0, False, b"a"),
    ]
    assert segment.times == [(1, 1_000_010), (4, 1_000_020)]
    assert segment.leases == [Lease(7, 60)]
    assert list(it.new_leases) == [7]
    assert it.lag_revisions == 1
    it.take(read_events([put(5)], 5), at(30))
    assert archive(it).first_revision == 5
    assert not it.has_changes
    assert it.lag_revisions == 0


def test_changes_after_an_interruption_are_marked_as_late():
    it = recorder()
    it.take(read_events([put(1), put(2)], 2), at(10))
    it.disconnect(at(20))
    assert it.next_revision == 3
    it.connect(4, at(500))
    it.take(read_events([put(3)], 4), at(510))
    it.take(read_events([put(4)], 4), at(520))
    it.take(read_events([put(5)], 5), at(530))
    segment = archive(it)
    assert [row.revision for row in segment.rows()] == [1, 2, 3, 4, 5]
    assert segment.late == (LateChanges(3, 3, 1_000_020), LateChanges(4, 4, 1_000_020))


@pytest.mark.parametrize("revisions", [(2,), (4,), (3, 5)])
def test_revisions_that_do_not_follow_each_other_are_rejected(revisions):
    it = recorder()
    it.take(read_events([put(1), put(2)], 2), at(10))
    with pytest.raises(BrokenTimeline, match="after 2 do not follow"):
        it.take(read_events(list(map(put, revisions)), 9), at(20))


def test_each_segment_has_the_digests_of_the_revisions_before_it():
    it, events = recorder(), [put(revision // 2, b"%d" % revision) for revision in range(2, 200)]
    digests = digests_of(rows_of(events))
    for first in range(0, len(events), 18):
        it.take(read_events(events[first : first + 18], 100), at(first))
        last = it.received_revision
        assert it.digests == {each: digests[each] for each in range(max(last - WINDOW, 0) + 1, last + 1)}
        segment = archive(it)
        assert segment.digests(0, last) == {
            each: digests[each] & CONTENT for each in range(max(last - 8 - WINDOW, 1), last + 1)
        }


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_revisions_that_are_split_between_fragments_are_joined(size):
    events = [put(revision, b"%d" % number) for number, revision in enumerate((1, 2, 2, 2, 2, 3, 4, 4))]
    fragments, it = Fragments(), recorder()
    for first in range(0, len(events), size):
        response = WatchResponse(events=events[first : first + size], fragment=first + size < len(events))
        it.take(read_events(fragments.whole_revisions(response), 4), at(10))
    assert list(archive(it).rows()) == rows_of(events)


def test_a_compaction_leaves_a_gap_between_segments():
    it = recorder()
    it.take(read_events([put(1)], 1), at(10))
    it.disconnect(at(20))
    it.connect(9, at(1000))
    it.skip(7)
    assert it.next_revision == 8
    assert it.lag_s(at(1020)) == pytest.approx(1.01)
    it.take(read_events([put(8)], 9), at(1030))
    assert (archive(it).last_revision, archive(it).first_revision) == (1, 8)
    assert it.lag_s(at(2020)) == pytest.approx(2.0), "since there is no base after the gap"
    it.archived_base(8)
    it.take(read_events([put(9)], 9), at(2030))
    archive(it)
    assert it.lag_s(at(2040)) == 0


def test_the_watch_ends_while_the_buffer_is_full(monkeypatch):
    monkeypatch.setattr(module, "BUFFER_SIZE_BYTES_MAX", 100_000)
    monkeypatch.setattr(module, "SEGMENT_SIZE_BYTES_MAX", 30_000)
    it, chance = recorder(), random.Random(1)
    revision = 0
    while not it.is_full:
        revision += 1
        it.take(read_events([put(revision, value=chance.randbytes(5000))], revision), at(revision))
    assert revision < 25
    packed = []
    while it.has_changes:
        assert it.has_segment == (len(packed) < 3)
        cut = it.cut(Stamp())
        packed.append(cut.encode(()))
        it.packed(cut.last_revision, len(packed[-1]))
    assert not it.has_room, "compressed changes need memory, too"
    for _ in packed:
        it.archived()
    assert it.has_room
    found = [row.revision for data in packed for row in segment_in(data).rows()]
    assert found == list(range(1, revision + 1))


def test_the_lag_is_the_age_of_the_newest_complete_state():
    it = recorder()
    assert it.lag_s(at(5000)) == 0
    it.take(read_events([put(1)], 1), at(6000))
    it.take(read_events([put(2)], 2), at(6500))
    assert (it.lag_s(at(7000)), it.lag_revisions) == (1.0, 2)
    it.cut(Stamp())
    assert it.lag_s(at(8000)) == 2.0
    it.archived()
    assert (it.lag_s(at(9000)), it.lag_revisions) == (0, 0)
    it.disconnect(at(9000))
    assert it.lag_s(at(12_000)) == 3.0, "there may be changes that it cannot receive"


def test_times_never_go_backwards():
    it = recorder()
    it.take(read_events([put(1)], 1), at(1000))
    it.take(read_events([put(2)], 2), at(2000, jump_ms=-3_600_000))
    it.take(read_events([put(3)], 3), at(3000, jump_ms=-3_600_000))
    it.take(read_events([put(4)], 4), at(4000, jump_ms=60_000))
    segment = archive(it)
    assert segment.times == [(1, 1_001_000), (4, 1_064_000)]
    assert segment.clock_jumps == (ClockJump(2, -3_600_000), ClockJump(4, 3_660_000))


def test_times_continue_after_those_of_the_archive():
    it = recorder(3, last_ms=5_000_000)
    it.take(read_events([put(4)], 4), at(10))
    segment = archive(it)
    assert segment.times == [(4, 5_000_000)]
    assert segment.clock_jumps == (ClockJump(4, -4_000_000),)


@pytest.mark.parametrize("revisions", [(1, 2, 3), (1, 1, 2), (1, 2, 2)])
def test_puts_that_are_read_together_equal_those_read_one_by_one(revisions):
    events = list(map(put, revisions, (b"a", b"\xff" * 200, b"c"), (b"", b"v", b"w"), (9, 0, -7), strict=False))
    single, together = recorder(), recorder()
    single.take(read_events(events, 5), at(10))
    together.take(read_puts(WatchResponse(header={"revision": 5}, events=events).SerializeToString()), at(10))
    assert together.cut(Stamp()) == single.cut(Stamp())
    assert (list(together.new_leases), together.lag_revisions) == ([9, -7], 5)


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"events": [put(2)], "fragment": True},
        {"events": [put(2), delete(3)]},
        {"events": [put(2)], "canceled": True},
    ],
)
def test_other_responses_are_read_one_by_one(fields):
    assert read_puts(WatchResponse(**fields).SerializeToString()) is None
