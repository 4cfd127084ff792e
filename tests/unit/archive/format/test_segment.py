"""Segments of an archive: their content is read back with few requests, and damage is found."""

import io
import random
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.archive.errors import DamagedSegment
from actcd.archive.format import layout, segment_writer
from actcd.archive.format.layout import Checkpoint, ClockJump, LateChanges, Lease, Row
from actcd.archive.format.segment import Segment
from actcd.archive.format.segment_writer import SegmentWriter
from actcd.core.mvcc.record import encode_key_only, encode_kv
from tests.support.segments import segment_in


def put(revision, key, value=b"v", sub=0):
    return Row(revision, sub, False, encode_kv(key, revision, revision, 1, value, 0))


def written(rows, block_size_bytes=1 << 20, fill=None, **options):
    out = io.BytesIO()
    writer = SegmentWriter(out.write, compact_revision=1, block_size_bytes=block_size_bytes, **options)
    for row in rows:
        writer.add(*row)
    if fill:
        fill(writer)
    finished = writer.finish()
    data = out.getvalue()
    assert finished.size_bytes == len(data)
    return data


KEYS = st.sampled_from([b"", b"a", b"a/", b"a/b", b"a/b\xff", b"b", b"\xff", b"\x00", b"k" * 200])


@given(st.lists(st.tuples(KEYS, st.booleans(), st.integers(0, 2)), max_size=60), st.sampled_from([1, 300, 1 << 20]))
def test_all_rows_of_a_key_or_prefix_are_found(changes, block_size_bytes):
    rows, revision, sub = [], 2, 0
    for key, tombstone, step in changes:
        revision, sub = (revision + step, 0) if step else (revision, sub + 1)
        rows.append(Row(revision, sub, True, encode_key_only(key)) if tombstone else put(revision, key, sub=sub))
    segment = segment_in(written(rows, block_size_bytes))
    segment.check()
    assert list(segment.rows()) == rows
    assert segment.row_count == len(rows)
    for first, last in ((3, 9), (5, 5), (0, 2)):
        assert list(segment.rows(first, last)) == [row for row in rows if first <= row.revision <= last]
    for key in (b"", b"a", b"a/", b"a/b", b"b", b"c", b"\xff"):
        assert list(segment.rows_of(key)) == [row for row in rows if row.key == key]
        assert list(segment.rows_with_prefix(key)) == [row for row in rows if row.key.startswith(key)]
        early = [row for row in rows if row.key.startswith(key) and row.revision <= 5]
        assert list(segment.rows_with_prefix(key, 5)) == early


def test_the_index_of_many_small_keys_is_written_in_parts(monkeypatch):
    rows = [put(revision, b"%05d" % (revision % 1000)) for revision in range(2, 1100)]
    written(rows[:1])  # imports the compressor

    def peak_bytes(key_count):
        monkeypatch.setattr(segment_writer, "INDEXED_KEYS", key_count)
        tracemalloc.start()
        data = written(rows, block_size_bytes=2000)
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        assert [row.revision for row in segment_in(data).rows_of(b"00077")] == [77, 1077]
        return peak

    # The least of several, because a peak includes other threads, and the growth of the interpreter's own tables.
    whole, in_parts = (min(peak_bytes(key_count) for _ in range(3)) for key_count in (2000, 100))
    assert in_parts < 0.8 * whole


def test_other_contents_are_read_back():
    def fill(writer):
        writer.add_bucket("auth", [(b"authRevision", b"7"), (b"x", b"")])
        writer.add_bucket("lease", [])
        for revision, time_ms in ((2, 1_766_000_000_000), (3, 1_766_000_000_000), (4, 1_766_000_000_001)):
            writer.add_time(revision, time_ms)
        writer.add_clock_jump(ClockJump(4, -3_600_000))
        writer.add_lease(Lease(-(1 << 63), 60))
        writer.add_lease(Lease(7, 3600))
        writer.add_late(LateChanges(2, 3, 1_765_000_000_000))
        writer.add_checkpoint(Checkpoint(4, 1, 0xFFFFFFFF))

    segment = segment_in(written([put(4, b"a")], fill=fill, first_revision=2))
    assert (segment.first_revision, segment.last_revision, segment.compact_revision) == (2, 4, 1)
    assert segment.buckets == {"auth": ((b"authRevision", b"7"), (b"x", b"")), "lease": ()}
    assert segment.times == [(2, 1_766_000_000_000), (4, 1_766_000_000_001)]
    assert segment.clock_jumps == (ClockJump(4, -3_600_000),)
    assert segment.late == (LateChanges(2, 3, 1_765_000_000_000),)
    assert sorted(segment.leases) == [Lease(-(1 << 63), 60), Lease(7, 3600)]
    assert segment.checkpoints == (Checkpoint(4, 1, 0xFFFFFFFF),)


def test_one_key_is_read_with_few_requests():
    value = random.Random(1).randbytes
    rows = [put(revision, b"key/%05d" % (revision % 500), value(200)) for revision in range(2, 4000)]
    data = written(rows, block_size_bytes=20_000)
    requests = []

    def read(start, size_bytes):
        requests.append(size_bytes)
        return data[start : start + size_bytes]

    segment = Segment(read, len(data), "it")
    assert len(requests) == 1
    assert len(list(segment.rows_of(b"key/00077"))) == 8
    assert len(requests) <= 1 + 8 + 4  # its blocks, and those of the index
    assert sum(requests) < len(data)


@pytest.mark.parametrize("at", [0, 8, 20, -1, -33, -45, -60])
def test_a_changed_byte_is_found(at):
    data = bytearray(written([put(revision, b"%d" % revision) for revision in range(2, 50)]))
    data[at] ^= 1
    with pytest.raises(DamagedSegment, match=r"^0001/x\.seg is damaged: "):
        segment_in(bytes(data), "0001/x.seg").check()


def test_a_segment_that_is_cut_off_is_damaged():
    data = written([put(2, b"a")])
    for size_bytes in range(len(data)):
        with pytest.raises(DamagedSegment, match="damaged"):
            segment_in(data[:size_bytes])


@pytest.mark.parametrize(("format_", "text"), [(99, "use a newer version"), ("1.1", "its directory cannot be read")])
def test_a_segment_of_an_unknown_format_is_not_read(monkeypatch, format_, text):
    monkeypatch.setattr(layout, "FORMAT", format_)
    with pytest.raises(DamagedSegment, match=text):
        segment_in(written([put(2, b"a")]))


def test_rows_have_an_order():
    writer = SegmentWriter(bytes, compact_revision=1)
    writer.add(*put(5, b"a", sub=1))
    for revision, sub in ((5, 1), (5, 0), (4, 7)):
        with pytest.raises(ValueError, match="follows row 5/1"):
            writer.add(*put(revision, b"a", sub=sub))
