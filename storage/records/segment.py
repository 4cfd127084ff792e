"""A file of records: frames in the order of their revisions, and the end of each.

    file header   magic (8 bytes), file number (4), 0 (4), first main revision (8)
    frame         CRC-32C (4), size of the record (4), main revision (8), place (4), record

A place is the sub revision shifted left by one, plus 1 for a tombstone. A record is a KeyValue with its tag and length,
as in a response. The checksum covers the record, then the three numbers. All numbers are little-endian. A complete file
never changes, and has an index beside it (storage/records/index.py).
"""

from __future__ import annotations

import mmap
import os
from array import array
from bisect import bisect_left
from contextlib import suppress
from struct import Struct
from typing import TYPE_CHECKING, Any, Final

import google_crc32c

from actcd.storage.records.index import INDEX_SUFFIX, map_index, write_index
from actcd.storage.records.manifest import ManifestRow
from actcd.wal.datasync import datasync

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

MAGIC: Final = b"actcdrec"
HEADER: Final = Struct("<8sIIQ")
HEADER_SIZE_BYTES: Final = 24
FRAME: Final = Struct("<IQI")
"""Size, main revision and place. The checksum precedes them."""
CHECKSUM_SIZE_BYTES: Final = 4
FRAME_SIZE_BYTES: Final = 20
"""Size of a frame without its record."""
SEGMENT_SIZE_BYTES: Final = 32 << 20
"""A file accepts no further revision beyond this size. After a kill, the last one is read completely, in 0.1 s."""
SPAN_MAX: Final = 1 << 31
"""Maximum range of main revisions in one file. Restored stores may have larger gaps."""
READ_SIZE_BYTES: Final = 256 << 10
"""Number of bytes read at a time during a scan. Scans do not use the mapping, so that they do not count as memory in
use."""


class DamagedRecord(Exception):
    """A record on disk is not the one that was written. The text names the file and tells the operator what to do."""

    def __init__(self, damage: str) -> None:
        super().__init__(f"{damage}. Remove this member from the cluster and add it again, or restore a snapshot")


class RecordSegment:
    """One file. Its owner appends frames. Any thread may read those appended before."""

    __slots__ = (
        "_data",
        "_descriptor",
        "dead_count",
        "ends",
        "first",
        "is_complete",
        "keys",
        "number",
        "obsolete",
        "path",
    )

    def __init__(self, path: Path, number: int, first: int, descriptor: int) -> None:
        self.path = path
        self.number = number
        self.first = first
        """The main revision that keys are relative to. No record has a lower one."""
        self._descriptor = descriptor
        self._data: Any = b""
        self.keys: Any = array("Q")
        """For each frame: its main revision relative to *first*, shifted left by 32, plus its place."""
        self.ends: Any = array("I")
        """The end of each frame."""
        self.dead_count = 0
        """Number of deleted records, which still use space."""
        self.is_complete = False
        self.obsolete: list[Path] | None = None
        """Set when the file has left the log: the list that receives its path after the last reader has ended."""

    @classmethod
    def create(cls, folder: Path, number: int, first: int) -> RecordSegment:
        """Create an empty file. Raises OSError."""
        path = segment_path(folder, number, first)
        segment = cls(path, number, first, os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600))
        segment._write(0, HEADER.pack(MAGIC, number, 0, first))
        return segment

    @classmethod
    def open(cls, folder: Path, row: ManifestRow) -> RecordSegment:
        """Open an existing file for reading. Raises OSError or DamagedRecord."""
        path = segment_path(folder, row.number, row.first)
        try:
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        except FileNotFoundError:
            raise DamagedRecord(f"{path} is missing") from None
        segment = cls(path, row.number, row.first, descriptor)
        size = os.fstat(descriptor).st_size
        if size < row.end:
            raise DamagedRecord(f"{path} ends at offset {size} instead of {row.end}")
        if os.pread(descriptor, HEADER_SIZE_BYTES, 0) != HEADER.pack(MAGIC, row.number, 0, row.first):
            raise DamagedRecord(f"{path} is not a record file, or does not match its name")
        segment.dead_count = row.dead_count
        segment.is_complete = True
        segment._load_index(row.end)
        return segment

    def __len__(self) -> int:
        return len(self.ends)

    def __del__(self) -> None:
        """Close the file with the last reference, on the thread that drops it."""
        with suppress(OSError):
            os.close(self._descriptor)
        if self.obsolete is not None:
            self.obsolete.append(self.path)

    @property
    def row(self) -> ManifestRow:
        return ManifestRow(self.first, self.number, self.end, self.dead_count)

    @property
    def end(self) -> int:
        """The position of the next frame."""
        ends = self.ends
        end: int = ends[-1] if len(ends) else HEADER_SIZE_BYTES
        return end

    @property
    def live_bytes(self) -> int:
        """The approximate size without deleted records."""
        count = len(self)
        return self.end * max(count - self.dead_count, 0) // count if count else 0

    @property
    def last(self) -> int:
        """The latest main revision in the file."""
        last: int = self.first + (self.keys[-1] >> 32 if len(self.keys) else 0)
        return last

    def append(self, at: int, data: bytes, keys: array[int], ends: array[int], *, durable: bool) -> None:
        """Write frames at the offset *at* durably, and make them readable. After an OSError, it can be called again."""
        descriptor = self._descriptor
        size = os.fstat(descriptor).st_size
        if size < at + len(data):  # in large steps, because the mapping is renewed after each
            os.ftruncate(descriptor, max(at + len(data), min(2 * size, SEGMENT_SIZE_BYTES)))
        self._write(at, data)
        if durable:
            self.sync()
        self.ends.extend(ends)
        self.keys.extend(keys)  # last, because a reader that finds a key also needs its end

    def copy_from(self, source: RecordSegment, begin: int, end: int, key_offset: int) -> None:
        """Append the frames *begin* to *end* of another file, and add *key_offset* to their keys. Raises OSError."""
        start = source.ends[begin - 1] if begin else HEADER_SIZE_BYTES
        at = self.end
        self._write(at, os.pread(source._descriptor, source.ends[end - 1] - start, start))
        shift = at - start
        self.ends.extend([place + shift for place in source.ends[begin:end]])
        self.keys.extend([key + key_offset for key in source.keys[begin:end]])

    def _write(self, at: int, data: bytes) -> None:
        written = os.pwrite(self._descriptor, data, at)
        while written < len(data):
            written += os.pwrite(self._descriptor, memoryview(data)[written:], at + written)

    def sync(self) -> None:
        datasync(self._descriptor)

    def finish(self) -> None:
        """Truncate the file to its end and write its index. No frame can be appended afterwards."""
        if not self.is_complete:
            self.is_complete = True
            with suppress(OSError):  # the rest is a hole
                os.ftruncate(self._descriptor, self.end)
            self._save_index()

    def _load_index(self, end: int) -> None:
        """Map the index, or derive it from the frames up to *end*. Raises DamagedRecord."""
        self._map_index()
        if self.end != end:
            self.keys, self.ends = array("Q"), array("I")
            for at, main, place, record in self.frames(HEADER_SIZE_BYTES, end):
                self.ends.append(at + FRAME_SIZE_BYTES + len(record))
                self.keys.append((main - self.first) << 32 | place)
            self._save_index()

    def _save_index(self) -> None:
        """Move the index from memory to its file, unless the disk is full."""
        with suppress(OSError):
            write_index(self.path.with_suffix(INDEX_SUFFIX), self.keys, self.ends)
            self._map_index()

    def _map_index(self) -> None:
        mapped = map_index(self.path.with_suffix(INDEX_SUFFIX))
        if mapped is not None:
            self.keys, self.ends = mapped

    def position(self, main: int, place: int) -> int:
        """Return the position of the first frame at or after (main, place)."""
        return bisect_left(self.keys, main - self.first << 32 | place) if main >= self.first else 0

    def find(self, main: int, place: int) -> int:
        """Return the position of the frame at (main, place), or -1."""
        keys = self.keys
        key = main - self.first << 32 | place
        count = len(keys)
        # If all revisions have the same number of changes, this is the position. Otherwise, search for it.
        guess = (main - self.first) * count // ((keys[count - 1] >> 32) + 1) + (place >> 1) if count else 0
        if guess < count and keys[guess] == key:
            return guess
        position = bisect_left(keys, key)
        return position if position < count and keys[position] == key else -1

    def read(self, start: int, end: int) -> bytes:
        """Return the bytes between two offsets, from mapped memory."""
        data = self._data
        if end > len(data):
            data = self._data = mmap.mmap(self._descriptor, 0, access=mmap.ACCESS_READ)
        found: bytes = data[start:end]
        return found

    def record_at(self, position: int) -> bytes:
        """Return the record of the frame at *position*. Raises DamagedRecord."""
        ends = self.ends
        start = ends[position - 1] if position else HEADER_SIZE_BYTES
        return checked_record(self.read(start, ends[position]), self.path, start)

    def frames(self, start: int, end: int) -> Iterator[tuple[int, int, int, bytes]]:
        """Yield offset, main revision, place and record of the frames between two offsets. Raises DamagedRecord."""
        at, data = start, b""  # data starts at the offset *at*
        while at < end:
            used = 0
            while len(data) - used >= FRAME_SIZE_BYTES:
                size, main, place = FRAME.unpack_from(data, used + CHECKSUM_SIZE_BYTES)
                behind = used + FRAME_SIZE_BYTES + size
                if behind > len(data):
                    break
                yield at + used, main, place, checked_record(data[used:behind], self.path, at + used)
                used = behind
            at += used
            data = data[used:]
            if at < end:
                wanted = READ_SIZE_BYTES
                if len(data) >= FRAME_SIZE_BYTES:
                    wanted = max(wanted, FRAME_SIZE_BYTES + FRAME.unpack_from(data, CHECKSUM_SIZE_BYTES)[0] - len(data))
                more = os.pread(self._descriptor, min(wanted, end - at - len(data)), at + len(data))
                if not more:
                    raise DamagedRecord(f"{self.path} ends at offset {at + len(data)} instead of {end}")
                data += more


def segment_path(folder: Path, number: int, first: int) -> Path:
    return folder / f"{first:016x}-{number:08x}.records"


def checked_record(frame: bytes, path: Path, offset: int) -> bytes:
    """Return the record of *frame* after verifying its checksum. Raises DamagedRecord."""
    record = frame[FRAME_SIZE_BYTES:]
    head = frame[CHECKSUM_SIZE_BYTES:FRAME_SIZE_BYTES]
    checksum: int = google_crc32c.extend(google_crc32c.value(record), head)
    if checksum != int.from_bytes(frame[:CHECKSUM_SIZE_BYTES], "little"):
        raise DamagedRecord(f"{path} is damaged at offset {offset}")
    return record
