"""The care for an archive: merged segments, new bases, one writer, and one cluster."""

import io

import pytest
from hypothesis import given
from hypothesis import strategies as st
from obstore.store import MemoryStore

from actcd.archive.buckets.objects import Bucket, Folder
from actcd.archive.errors import NoSuchObject, ObjectsError
from actcd.archive.format.catalog import BASE, CHANGES, Entry, Timeline
from actcd.archive.format.digests import CONTENT, digests_of, halves
from actcd.archive.format.layout import (
    AuthMark,
    AuthVersion,
    Checkpoint,
    ClockJump,
    Compaction,
    LateChanges,
    Lease,
    Position,
    Stamp,
)
from actcd.archive.format.segment_writer import SegmentWriter
from actcd.archive.timelines.identity import UnusableArchive, ensure_archive, keep_archive, read_identity
from actcd.archive.timelines.upkeep import (
    GROWTH_BYTES_MIN,
    HOUR_MS,
    MERGED_REVISIONS_MAX,
    MERGED_SIZE_BYTES_MAX,
    MINUTE_MS,
    base_reason,
    merge,
    merges,
    superseded,
)
from actcd.archive.timelines.writer_lock import RENEW_S, STALE_S, WriterProgress, read_claim
from actcd.core.mvcc.record import encode_key_only
from tests.support.segments import segment_in
from tests.unit.archive.timelines.writer_locks import locks, takes


def changes(first, last, time_ms=0, size_bytes=1000):
    return Entry(first, last, time_ms, 1, CHANGES, size_bytes)


def merged(group):
    """Return the entry of a merged segment."""
    size_bytes = sum(each.size_bytes for each in group)
    return group[-1]._replace(first_revision=group[0].first_revision, size_bytes=size_bytes)


def test_segments_of_a_past_minute_become_one():
    entries = [changes(number, number, 20_000 * number) for number in range(1, 9)]  # three a minute
    assert merges(Timeline(1, entries), 3 * MINUTE_MS - 1) == [entries[0:2], entries[2:5]]
    replaced = [merged(entries[0:2]), merged(entries[2:5])]
    timeline = Timeline(1, [*entries, *replaced])
    assert sorted(superseded(timeline)) == entries[0:5]
    assert merges(timeline, 3 * MINUTE_MS - 1) == []
    assert merges(timeline, HOUR_MS) == [[*replaced, *entries[5:]]]


def test_large_segments_and_gaps_are_not_merged():
    entries = [changes(1, 2, size_bytes=MERGED_SIZE_BYTES_MAX), changes(3, 3), changes(4, 4), changes(6, 6)]
    assert merges(Timeline(1, entries), HOUR_MS) == [entries[1:3]]


@pytest.mark.parametrize(
    ("second", "is_merged"),
    [
        pytest.param(changes(2, MERGED_REVISIONS_MAX), True, id="the most revisions"),
        pytest.param(changes(2, MERGED_REVISIONS_MAX + 1), False, id="one revision more"),
        pytest.param(changes(2, 2, size_bytes=MERGED_SIZE_BYTES_MAX - 1000), True, id="the most bytes"),
        pytest.param(changes(2, 2, size_bytes=MERGED_SIZE_BYTES_MAX - 999), False, id="one byte more"),
        pytest.param(changes(2, 2, HOUR_MS - 1), True, id="the end of the hour"),
        pytest.param(changes(2, 2, HOUR_MS), False, id="the next hour"),
    ],
)
def test_two_segments_are_merged_up_to_each_limit(second, is_merged):
    entries = [changes(1, 1), second]
    assert merges(Timeline(1, entries), 2 * HOUR_MS) == [entries] * is_merged


def test_a_segment_with_a_later_time_does_not_stop_the_merges_after_it():
    entries = [changes(1, 1, HOUR_MS), changes(2, 2), changes(3, 3)]
    assert merges(Timeline(1, entries), HOUR_MS) == [entries[1:]]


@pytest.mark.parametrize(
    ("other", "is_superseded"),
    [(changes(2, 3), True), (changes(3, 4), True), (changes(2, 4, 1), True), (changes(3, 5), False)],
    ids=["its start", "its end", "a later copy", "one revision beyond"],
)
def test_a_segment_supersedes_only_those_whose_revisions_it_contains(other, is_superseded):
    assert superseded(Timeline(1, [changes(2, 4), other])) == ({other: changes(2, 4)} if is_superseded else {})


def test_small_segments_are_merged_only_up_to_a_number_of_revisions():
    half = MERGED_REVISIONS_MAX // 2
    entries = [changes(number * half + 1, (number + 1) * half) for number in range(5)]
    assert merges(Timeline(1, entries), HOUR_MS) == [entries[0:2], entries[2:4]]


@given(st.lists(st.tuples(st.integers(1, 3), st.integers(0, 90_000), st.integers(1, 1 << 26)), max_size=40))
def test_merges_end_with_few_segments_and_the_same_revisions(steps):
    entries, revision, time_ms = [], 1, 0
    for count, step_ms, size_bytes in steps:
        time_ms += step_ms
        entries.append(changes(revision, revision + count - 1, time_ms, size_bytes))
        revision += count
    for _ in range(9):
        found = merges(Timeline(1, entries), 2 * HOUR_MS)
        if not found:
            break
        for group in found:
            entries = [each for each in entries if each not in group] + [merged(group)]
    assert not found, "merges come to an end"
    covered = [each for entry in sorted(entries) for each in range(entry.first_revision, entry.last_revision + 1)]
    assert covered == list(range(1, revision))
    for before, after in zip(sorted(entries), sorted(entries)[1:], strict=False):
        same_hour = before.time_ms // HOUR_MS == after.time_ms // HOUR_MS
        assert not same_hour or before.size_bytes + after.size_bytes > MERGED_SIZE_BYTES_MAX


def test_a_merged_segment_has_everything():
    """The clock of the second writer is behind, so its first revision gets the time of the one before."""
    parts, times_ms = [], {2: 2000, 3: 3000, 4: 2500, 5: 5000}
    marks = tuple(AuthMark(revision, 1000, AuthVersion(revision, True)) for revision in (1, 4))
    for revision in (2, 4):
        out = io.BytesIO()
        writer = SegmentWriter(out.write, compact_revision=0, first_revision=revision)
        writer.stamp = Stamp(7, Position(revision, revision), (marks[0], marks[revision // 3]), 2 * (revision == 2))
        writer.add_digests({revision - 1: 11})
        for each in (revision, revision + 1):
            writer.add(each, 0, True, encode_key_only(b"k%d" % each))
            writer.add_time(each, times_ms[each])
            writer.add_lease(Lease(each, 60))
            writer.add_late(LateChanges(each, each, 5))
            writer.add_clock_jump(ClockJump(each, 2000))
            writer.add_compaction(Compaction(each, 1))
            writer.add_checkpoint(Checkpoint(each, 1, 9))
        writer.finish()
        parts.append(segment_in(out.getvalue()))
    out = io.BytesIO()
    merge(parts, out.write)
    whole = segment_in(out.getvalue())
    assert [row.revision for row in whole.rows()] == [2, 3, 4, 5]
    assert (whole.first_revision, whole.last_revision, whole.compact_revision) == (2, 5, 0)
    assert whole.times == [(2, 2000), (3, 3000), (5, 5000)]
    assert [each.id for each in whole.leases] == [2, 3, 4, 5]
    assert len(whole.late) == len(whole.clock_jumps) == len(whole.compactions) == len(whole.checkpoints) == 4
    assert whole.stamp == Stamp(7, Position(4, 4), marks, lacks_ttls_until=2)
    assert whole.digests(0, 5) == {1: 11, **halves(digests_of(whole.rows()), CONTENT)}


@pytest.mark.parametrize(
    ("others", "age_ms", "reason"),
    [
        pytest.param([changes(9, 10)], 24 * HOUR_MS - 1, "", id="idle for less than a day"),
        pytest.param([], 24 * HOUR_MS, "old", id="idle for a day"),
        pytest.param([Entry(1, 10, 2000, 1, BASE)], 24 * HOUR_MS, "", id="idle, with a later base"),
        pytest.param([changes(10, 11)], 59_999, "", id="changed within the interval"),
        pytest.param([changes(10, 11)], 60_000, "old", id="changed, at the end of the interval"),
        pytest.param([changes(11, 12, size_bytes=GROWTH_BYTES_MIN + 5000)], 0, "", id="grown up to the limit"),
        pytest.param([changes(11, 12, size_bytes=GROWTH_BYTES_MIN + 4001), changes(13, 13)], 0, "many", id="beyond it"),
    ],
)
def test_a_base_follows_an_old_one_or_many_changes(others, age_ms, reason):
    found = base_reason(Timeline(1, [Entry(1, 10, 1000, 1, BASE, 5000), *others]), 1000 + age_ms, 60)
    assert reason in found if reason else not found


@pytest.fixture
def objects():
    return Bucket(MemoryStore(), "memory:")


def test_an_archive_belongs_to_one_cluster(objects):
    with pytest.raises(NoSuchObject):
        ensure_archive(objects, 0xABC, "2026", may_create=False)
    assert ensure_archive(objects, 0xABC, "2026")
    assert not ensure_archive(objects, 0xABC, "2027")
    assert read_identity(objects) == (1, "abc", "2026")
    with pytest.raises(UnusableArchive, match="archive of cluster abc, and this is cluster def: choose another"):
        ensure_archive(objects, 0xDEF, "2027")


def test_the_slower_of_two_clusters_that_create_an_archive_is_refused(objects):
    def put_second(path, data):
        del objects.put_new
        assert ensure_archive(objects, 0xABC, "2026")
        objects.put_new(path, data)

    objects.put_new = put_second
    with pytest.raises(UnusableArchive, match="archive of cluster abc, and this is cluster def"):
        ensure_archive(objects, 0xDEF, "2026")


@pytest.mark.parametrize("kinds", [(BASE, CHANGES), (CHANGES, BASE), (CHANGES, CHANGES), ()])
def test_a_lost_identity_is_written_again_only_if_some_timeline_has_a_base(objects, kinds):
    for timeline, kind in enumerate(kinds, 1):
        objects.put(Entry(1, 2, 1000, timeline, kind).path, b"content")
    if BASE in kinds:
        assert keep_archive(objects, 0xABC, 0)
        assert read_identity(objects).owner_id == 0xABC
    else:
        with pytest.raises(NoSuchObject):
            keep_archive(objects, 0xABC, 0)


def test_an_identity_that_can_be_neither_read_nor_created_is_an_error(tmp_path):
    (tmp_path / "archive.json").symlink_to("missing")
    with pytest.raises(ObjectsError, match=r"archive\.json: is a link"):
        ensure_archive(Folder(tmp_path), 0xABC, "2026")


@pytest.mark.parametrize("data", [b"", b"[]", b'{"format": "x"}', b'{"format": 2, "cluster_id": "1", "created": ""}'])
def test_an_unknown_archive_is_not_touched(objects, data):
    objects.put("archive.json", data)
    with pytest.raises(UnusableArchive, match=r"is damaged or not that|use a newer version"):
        ensure_archive(objects, 1, "2026")
    assert objects.get("archive.json") == data


def test_another_writer_waits_until_the_lock_is_stale(objects):
    first, second = locks(objects, "one", "two")
    assert takes(first, 0)
    for now_s in range(21):
        assert first.keep(now_s, WriterProgress())
        assert not takes(second, now_s)
    assert not takes(second, 20 + STALE_S - 1)
    assert takes(second, 20 + STALE_S)
    assert not first.keep(20 + STALE_S, WriterProgress()), "it was paused, and notices the other writer"
    second.release(60, WriterProgress(7, 1234))
    assert takes(first, 60)
    assert read_claim(objects, 1).progress[:2] == (7, 1234), "the end of the timeline stays known"


def test_segments_renew_the_lock(objects):
    first, second = locks(objects, "one", "two")
    assert takes(first, 0)
    for now_s in range(60):
        assert first.keep(now_s, WriterProgress(10 + now_s, 1))
        assert not takes(second, now_s, 10 + now_s, 100), "it is behind, but advances"
    assert read_claim(objects, 1).renewals == 2, "one renewal shows that the object can be replaced"
    assert first.keep(59 + RENEW_S, WriterProgress(69, 1))
    assert read_claim(objects, 1).renewals == 3


def test_a_restarted_writer_replaces_itself_at_once(objects):
    before, after = locks(objects, "one", "one")
    assert takes(before, 0)
    assert takes(after, 0)
    assert not before.keep(1, WriterProgress())
    before.release(1, WriterProgress())
    assert after.keep(1, WriterProgress())
    assert not takes(before, 2), "it does not take the lock back"


def test_a_writer_is_replaced_when_the_archive_stands_still_behind_the_store(objects):
    first, second = locks(objects, "one", "two")
    assert takes(first, 0)
    assert not takes(second, 10, 19, 19), "the store is idle"
    assert [takes(second, now_s, 19, 20) for now_s in (11, 12.9, 13)] == [False, False, True]
    assert not first.keep(13, WriterProgress())
    second.release(14, WriterProgress())
    assert takes(first, 14)
    assert [takes(second, now_s, 20, 21) for now_s in (15, 18, 19)] == [False, False, True], "it announces more time"


def test_an_outage_of_the_bucket_does_not_count_against_the_writer(objects):
    def fail(_path):
        raise ObjectsError("it is down")

    first, second = locks(objects, "one", "two")
    assert takes(first, 0)
    assert not takes(second, 0, 19, 20)
    objects.get = fail
    with pytest.raises(ObjectsError):
        takes(second, 1, 19, 20)
    del objects.get
    assert [takes(second, now_s, 19, 20) for now_s in (3, 4.9, 5)] == [False, False, True]


@pytest.mark.parametrize("data", [b"", b"[]", b'{"name": "one", "progress": [1]}'])
def test_a_damaged_lock_lasts_until_it_is_stale(objects, data):
    objects.put("0001/writer.json", data)
    (lock,) = locks(objects, "two")
    assert [takes(lock, now_s) for now_s in (0, STALE_S - 1, STALE_S)] == [False, False, True]
