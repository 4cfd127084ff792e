"""Frames and their chain of checksums: expected bytes written by hand, and reading damaged ones."""

from __future__ import annotations

from itertools import product

import pytest

from actcd.core.raft.messages import Entry, EntryType
from actcd.core.types import Index, Term
from actcd.proto import raft_pb2, wal_pb2
from actcd.wal.errors import WalCorrupt
from actcd.wal.record import (
    CRC,
    ENTRY,
    METADATA,
    STATE,
    RecordReader,
    TornRecord,
    frame_crc,
    frame_entries,
    frame_record,
    peek_records,
)
from tests.support.encoders import encode_entry


def slow_crc32c(data: bytes, crc: int = 0) -> int:
    """Compute the checksum by its definition, one bit at a time."""
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def independent_frame(kind: int, data: bytes, crc: int) -> bytes:
    """Return a frame that is made with the generated class and none of our code."""
    record = wal_pb2.Record(type=kind, crc=crc, data=data).SerializeToString()
    pad = (8 - len(record) % 8) % 8
    frame = len(record) | (0x80 | pad) << 56 if pad else len(record)
    return frame.to_bytes(8, "little") + record + bytes(pad)


def test_the_checksum_is_crc32c() -> None:
    """The definition that the other tests use returns the published value for this text."""
    assert slow_crc32c(b"123456789") == 0xE3069283


def test_golden_frames() -> None:
    """These are the first bytes of a new log of etcd 3.5, for member 0x1234 of cluster 0x5678."""
    assert frame_crc(0) == bytes.fromhex("0400000000000084 0804 1000 00000000")
    metadata = bytes.fromhex("08b424 10f8ac01")
    crc = slow_crc32c(metadata)
    assert crc == 0x4CD7FCAB
    frame, after = frame_record(METADATA, metadata, 0)
    assert after == crc
    assert frame == bytes.fromhex("1100000000000087 0801 10abf9dfe604 1a07 08b424 10f8ac01 00000000000000")


@pytest.mark.parametrize("size", [0, 1, 5, 6, 7, 100, 127, 128, 300, 3000, 5000, 20000])
def test_entries_are_framed_like_other_records(size: int) -> None:
    """The fast loop gives the same bytes as the generated classes and the slow checksum."""
    entries = [
        Entry(Term(term), Index(index), kind, bytes([index % 251]) * (size + index % 3 if size else 0))
        for term, index, kind in [
            (1, 1, EntryType.CONF_CHANGE),
            (1, 2, EntryType.NORMAL),
            (1, 127, EntryType.NORMAL),
            (2, 128, EntryType.NORMAL),
            (2, 129, EntryType.NORMAL),
            (300, 1 << 20, EntryType.NORMAL),
            (300, (1 << 64) - 1, EntryType.NORMAL),
        ]
    ]
    expected, crc = b"", 0x12345
    for entry in entries:
        message = raft_pb2.Entry(Term=entry.term, Index=entry.index, Type=int(entry.type))
        if entry.data:
            message.Data = entry.data
        data = message.SerializeToString()
        crc = slow_crc32c(data, crc)
        expected += independent_frame(ENTRY, data, crc)
    pieces, after = frame_entries(entries, 0x12345)
    assert b"".join(pieces) == expected
    assert after == crc


def test_checksums_of_every_length_are_framed() -> None:
    """One checksum in sixteen has fewer than five varint digits, and must not be padded."""
    crc, short = 0, 0
    for index in range(1, 200):
        entry = Entry(Term(1), Index(index), EntryType.NORMAL, b"data")
        data = encode_entry(entry)
        pieces, after = frame_entries([entry], crc)
        crc = slow_crc32c(data, crc)
        short += crc < 1 << 28
        assert (b"".join(pieces), after) == (independent_frame(ENTRY, data, crc), crc)
    assert short


def segment(*sizes: int) -> tuple[bytes, list[int]]:
    """Return a segment of entries with data of these sizes and no zero byte, and the end of each frame."""
    frames = [frame_crc(0)]
    crc = 0
    for index, size in enumerate(sizes, start=1):
        pieces, crc = frame_entries([Entry(Term(1), Index(index), EntryType.NORMAL, b"\xa5" * size)], crc)
        frames.append(b"".join(pieces))
    ends = [0]
    for frame in frames:
        ends.append(ends[-1] + len(frame))
    return b"".join(frames), ends[1:]


def exhaust(reader: RecordReader) -> list[int]:
    """Return the kinds of all remaining records."""
    return [record.kind for record in iter(reader.next, None)]


def read_all(data: bytes, crc: int | None = None) -> RecordReader:
    """Return a reader at its end."""
    reader = RecordReader("x.wal", data, crc)
    exhaust(reader)
    return reader


def failure(data: bytes) -> tuple[WalCorrupt, RecordReader]:
    """Return the error, and the reader after it."""
    reader = RecordReader("x.wal", data, None)
    with pytest.raises(WalCorrupt) as caught:
        exhaust(reader)
    return caught.value, reader


def test_zeros_end_a_segment() -> None:
    """Data ends at preallocated zeros, or at the end of the file."""
    data, ends = segment(10, 20)
    for tail in (b"", bytes(8), bytes(5000)):
        assert read_all(data + tail).offset == ends[-1]


def test_records_come_back_with_their_places() -> None:
    """Errors name the position of a record."""
    data, ends = segment(10, 3000)
    reader = RecordReader("x.wal", data, None)
    records = [record for _ in range(3) if (record := reader.next()) is not None]
    assert [(record.kind, record.offset) for record in records] == [(CRC, 0), (ENTRY, ends[0]), (ENTRY, ends[1])]
    assert records[1].data == encode_entry(Entry(Term(1), Index(1), EntryType.NORMAL, b"\xa5" * 10))


def test_fields_may_come_in_any_order() -> None:
    """Protobuf does not guarantee an order, and other writers may use another."""
    data = b"some"
    crc = slow_crc32c(data)
    varint = wal_pb2.Record(crc=crc).SerializeToString()
    record = b"\x1a\x04" + data + varint + b"\x08\x03"
    frame = len(record) | (0x80 | (-len(record) & 7)) << 56
    reader = RecordReader("x.wal", frame_crc(0) + frame.to_bytes(8, "little") + record + bytes(-len(record) & 7), None)
    reader.next()
    record_read = reader.next()
    assert record_read is not None
    assert (record_read.kind, record_read.data) == (STATE, data)


def test_the_checksum_of_the_previous_segment_must_match() -> None:
    """A segment that does not continue the previous one comes from another log."""
    assert read_all(frame_crc(77), 77).crc == 77
    assert read_all(frame_crc(77), None).crc == 77
    with pytest.raises(WalCorrupt, match="offset 0: expected checksum 0x0000004e handed on, found 0x0000004d"):
        read_all(frame_crc(77), 78)


def test_a_segment_must_start_with_a_checksum() -> None:
    """Without the checksum before it, no record can be verified."""
    frame, _ = frame_record(METADATA, b"", 0)
    with pytest.raises(WalCorrupt, match="expected the checksum record that a segment starts with"):
        read_all(frame, None)


def test_a_wrong_checksum_names_the_place() -> None:
    """Corrupted data is detected, reported with both checksums, and not treated as a torn write."""
    data, ends = segment(10, 20, 30)
    broken = bytearray(data)
    broken[ends[1] + 30] ^= 1
    error, reader = failure(bytes(broken))
    assert not isinstance(error, TornRecord)
    assert (error.file, error.offset, reader.offset) == ("x.wal", ends[1], ends[1])
    assert str(error).startswith(f"wal: x.wal is corrupt at offset {ends[1]}: expected checksum 0x")


def test_a_lost_sector_is_a_torn_write() -> None:
    """A crash leaves whole sectors of zeros in the last record."""
    data, ends = segment(10, 3000)
    broken = bytearray(data)
    broken[1024:1536] = bytes(512)
    error, reader = failure(bytes(broken))
    assert isinstance(error, TornRecord)
    assert reader.offset == ends[1]


def test_half_a_lost_sector_is_corruption() -> None:
    """A crash does not leave zeros in part of a sector."""
    data, _ = segment(10, 3000)
    broken = bytearray(data)
    broken[1025:1536] = bytes(511)
    error, _ = failure(bytes(broken))
    assert not isinstance(error, TornRecord)


def test_every_truncation_is_a_torn_write_or_the_end() -> None:
    """A truncated file is read up to the last complete record."""
    data, ends = segment(10, 700, 20)
    for size in range(len(data)):
        whole = max([0, *(end for end in ends if end <= size)])
        if size == whole:
            assert read_all(data[:size]).offset == whole
            continue
        error, reader = failure(data[:size])
        assert isinstance(error, TornRecord), size
        assert (reader.offset, error.offset) == (whole, whole)


def test_every_flipped_bit_is_corruption() -> None:
    """Every flipped bit before the last record is detected and does not pass for a torn write.

    This includes lengths: if one reaches beyond the file, or into the zeros at its end, the record in it disproves it.
    """
    data, ends = segment(100, 90, 41, 600, 52, 10)
    tail = bytes(4096)
    for position, bit in product(range(ends[0], ends[-2]), range(8)):
        broken = bytearray(data + tail)
        broken[position] ^= 1 << bit
        place = (position, bit)
        try:
            kinds = exhaust(RecordReader("x.wal", bytes(broken), None))
        except WalCorrupt as error:
            found: WalCorrupt | list[int] = error
        else:
            found = kinds
        if isinstance(found, list):
            # The checksum does not cover the kind of a record. wal/replay.py detects a wrong one by its data.
            changed = [kind for kind in found if kind != ENTRY]
            assert (len(found), len(changed)) == (len(ends), 2), place
        else:
            assert not isinstance(found, TornRecord), place
            assert max(end for end in ends if end <= position) <= found.offset <= position, place


def test_a_length_never_asks_for_memory() -> None:
    """A frame that claims 2^56 bytes is rejected by comparison with the size of the file, before it is read."""
    data, _ = segment(10)
    frame = ((1 << 56) - 8).to_bytes(8, "little")
    error, _ = failure(data + frame + b"\x08\x02\x10\x01\x1a\x04aaaa".ljust(400, b"x"))
    assert not isinstance(error, TornRecord)
    assert "found a frame length of 72057594037927928" in str(error)


def test_peeking_finds_records_without_reading_the_others() -> None:
    """Hard states and snapshots are found among entries, up to the end of the frames."""
    data, _ = segment(10, 20)
    state, _ = frame_record(STATE, b"state", 0)
    assert list(peek_records(data + state + data + bytes(50), frozenset({STATE}))) == [(STATE, b"state")]
    assert list(peek_records(data + state[:-9], frozenset({STATE}))) == []


@pytest.mark.parametrize(
    ("start", "end", "is_torn"),
    [
        (24, 512, False),
        (512, 1024, True),
        (512, 1023, False),
        (768, 1280, False),
        (1024, 2000, True),
        (1025, 2000, False),
    ],
    ids=["after a length", "a sector", "one byte less", "two halves", "its part of the last sector", "less than that"],
)
def test_a_record_is_torn_only_if_all_that_it_has_in_one_sector_is_zero(start, end, is_torn):
    """A length and the rest of its sector are written together."""
    data, _ = segment(1400)
    error, _ = failure(data[:start] + bytes(end - start) + data[end:])
    assert isinstance(error, TornRecord) is is_torn


def test_a_length_of_zero_is_the_end_only_if_the_rest_of_its_sector_is_zero():
    data, ends = segment(10)
    assert read_all(data.ljust(512, b"\0") + b"x").offset == ends[-1]
    error, _ = failure(data.ljust(511, b"\0") + b"x")
    assert not isinstance(error, TornRecord)


@pytest.mark.parametrize("at", [480, 488, 496, 504])
def test_a_record_that_begins_near_the_end_of_a_sector_is_torn_without_the_next_and_corrupt_with_another_length(at):
    """The border may divide the record's head, whose size depends on the checksum. Its data has a sector of zeros."""
    before, ends = segment(at - 48)
    assert ends[-1] == at
    crc = read_all(before).crc
    for number in range(40):
        data = before + frame_record(ENTRY, b"x" * 600 + bytes(1100) + b"%d" % number, crc)[0] + bytes(512)
        assert isinstance(failure(data[:512] + bytes(512) + data[1024:])[0], TornRecord)
        longer = bytearray(data)
        longer[at + 1] += 1
        assert not isinstance(failure(bytes(longer))[0], TornRecord)
