"""Reading records: by the hint in a live row, by revision, or in order."""

from __future__ import annotations

from bisect import bisect_right
from struct import Struct
from typing import TYPE_CHECKING, Final

import google_crc32c

from actcd.core.mvcc.record import POINTER_SIZE_BYTES, RECORD_TAG, untagged
from actcd.storage.records.places import KEY_SIZE_BYTES, key_of_place
from actcd.storage.records.segment import HEADER_SIZE_BYTES, DamagedRecord, RecordSegment

if TYPE_CHECKING:
    from collections.abc import Iterator

HINT: Final = Struct("<IIII")
"""Hint after the pointer of a live row: file number, start, end and CRC-32C of its record."""
_HINTED_FILE: Final = 19
_HINTED_START: Final = 23
_HINTED_END: Final = 27
_HINTED_CHECKSUM: Final = 31
KEY: Final = Struct(">xQ5xI")
"""Main and sub revision of a record key."""


class RecordReader:
    """Reads the records of several files: those of the growing log, or of the log at one point in time."""

    __slots__ = ("_by_number", "_firsts", "_last_count", "segments")

    def __init__(self, segments: list[RecordSegment], last_count: int = -1) -> None:
        """*last_count* is the number of frames that belong to it in the last file; -1 for all."""
        self.segments = segments
        self._last_count = last_count
        self._firsts = [segment.first for segment in segments]
        self._by_number = {segment.number: segment for segment in segments}

    def get(self, at: bytes) -> bytes | None:
        """Return the KeyValue of the change with the key *at*, or None. Raises DamagedRecord."""
        main, sub = KEY.unpack_from(at)
        place = sub << 1 | (len(at) > KEY_SIZE_BYTES)
        segment = self.segment_of(main)
        if segment is None:
            return None
        position = segment.find(main, place)
        return None if position < 0 else untagged(segment.record_at(position))

    def resolve(self, rows: list[bytes]) -> list[bytes]:
        """Return the records that live *rows* refer to, in the form of responses. Raises DamagedRecord."""
        return [self._resolve(row) for row in rows]

    def _resolve(self, row: bytes) -> bytes:
        if row[0] == RECORD_TAG:  # written by the first layout
            return row
        if len(row) > POINTER_SIZE_BYTES:
            start, end = _number_at(row, _HINTED_START), _number_at(row, _HINTED_END)
            segment = self._by_number.get(_number_at(row, _HINTED_FILE))
            if segment is None:  # the file was rewritten; size and checksum still hold
                segment, position = self._locate(row, 1)
                moved_end: int = segment.ends[position]
                start, end = start + moved_end - end, moved_end
            record = segment.read(start, end)
            checksum: int = google_crc32c.value(record)
            if checksum == _number_at(row, _HINTED_CHECKSUM):
                return record
        segment, position = self._locate(row, 1)
        return segment.record_at(position)

    def _locate(self, data: bytes, offset: int) -> tuple[RecordSegment, int]:
        """Return file and position of the put whose key is at *offset* in *data*. Raises DamagedRecord."""
        main, sub = KEY.unpack_from(data, offset)
        segment = self.segment_of(main)
        position = -1 if segment is None else segment.find(main, sub << 1)
        if segment is None or position < 0:
            raise DamagedRecord(f"the store lacks the record of revision {main}")
        return segment, position

    def live_row(self, at: bytes) -> bytes:
        """Return the live row that refers to the record *at*. Raises DamagedRecord if the record does not exist."""
        segment, position = self._locate(at, 0)
        record = segment.record_at(position)
        end = segment.ends[position]
        return b"\x00" + at + HINT.pack(segment.number, end - len(record), end, google_crc32c.value(record))

    def scan(self, start: tuple[int, int], stop: tuple[int, int]) -> Iterator[tuple[bytes, bytes]]:
        """Yield keys and KeyValues of the changes between (main, place) *start* and *stop*. Raises DamagedRecord."""
        for segment, begin, end in self._parts(start, stop):
            ends = segment.ends
            offset = ends[begin - 1] if begin else HEADER_SIZE_BYTES
            for _, main, place, record in segment.frames(offset, ends[end - 1]):
                yield key_of_place(main, place), untagged(record)

    def scan_keys(self, start: tuple[int, int], stop: tuple[int, int], *, reverse: bool = False) -> Iterator[bytes]:
        """Yield only the keys, which are in memory or in an index."""
        parts = self._parts(start, stop)
        for segment, begin, end in reversed(parts) if reverse else parts:
            keys, first = segment.keys, segment.first
            for position in range(end - 1, begin - 1, -1) if reverse else range(begin, end):
                key = keys[position]
                yield key_of_place(first + (key >> 32), key & 0xFFFFFFFF)

    def _parts(self, start: tuple[int, int], stop: tuple[int, int]) -> list[tuple[RecordSegment, int, int]]:
        """Return the files with records between *start* and *stop*, and the positions of these records."""
        parts: list[tuple[RecordSegment, int, int]] = []
        last = len(self.segments) - 1
        for number, segment in enumerate(self.segments):
            if segment.first > stop[0]:
                break
            if number < last and self.segments[number + 1].first <= start[0]:
                continue
            begin, end = segment.position(*start), segment.position(*stop)
            if number == last and self._last_count >= 0:
                end = min(end, self._last_count)
            if begin < end:
                parts.append((segment, begin, end))
        return parts

    def segment_of(self, main: int) -> RecordSegment | None:
        """Return the file that contains the records of revision *main*, or None."""
        at = bisect_right(self._firsts, main)
        return self.segments[at - 1] if at else None


def _number_at(row: bytes, at: int) -> int:
    return row[at] | row[at + 1] << 8 | row[at + 2] << 16 | row[at + 3] << 24
