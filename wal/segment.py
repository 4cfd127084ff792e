"""One file of the log: its name, its preallocation, and atomic writes.

This module uses the file system interface and offsets. wal/record.py and wal/log.py interpret the contents.
"""

from __future__ import annotations

import re
from contextlib import suppress
from itertools import pairwise
from threading import RLock
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.tuples import make_tuple
from actcd.core.types import Index
from actcd.files.errors import DISK_FULL_ERRNOS
from actcd.wal.errors import DiskFull, WalCorrupt, WalFailed, failure

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.files.filesystem import File, FileSystem

SEGMENT_SIZE_BYTES = 64_000_000
"""Size at which a new segment is started, as in etcd. The last record may exceed it."""

_BLOCK_OF_ZEROS = bytes(1 << 16)

RESERVED_OF_FREE = 3
"""A segment is preallocated only if it needs at most this fraction (1/3) of the free disk space."""

_SUFFIX = ".wal"
_NAME = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.wal")


class SegmentName(NamedTuple):
    """The sequence number of a segment, and the index that its first entry was expected to have."""

    sequence: int
    first_index: Index

    def __str__(self) -> str:
        return f"{self.sequence:016x}-{self.first_index:016x}{_SUFFIX}"


def segment_names(folder: Path, fs: FileSystem) -> list[SegmentName]:
    """Return the names of the segments in *folder*, in order. Other files are ignored."""
    matches = (_NAME.fullmatch(name) for name in fs.list(folder))
    return [SegmentName(int(match[1], 16), Index(int(match[2], 16))) for match in matches if match]


def expect_consecutive(folder: Path, names: list[SegmentName]) -> None:
    """Raise WalCorrupt if a segment is missing between two others."""
    for before, name in pairwise(names):
        if name.sequence != before.sequence + 1:
            raise WalCorrupt(
                str(folder / str(name)),
                0,
                expected=f"segment {before.sequence + 1:016x}",
                found=f"segment {name.sequence:016x}",
            )


class Position(NamedTuple):
    """The end of the written part, and the checksum at this point."""

    offset: int
    crc: int


class Segment:
    """An open and locked segment.

    *end* is the position of the next write. If a write or sync fails because the disk is full, the file is restored and
    DiskFull is raised. Any other failure raises WalFailed, after which the segment must not be used.
    """

    def __init__(self, file: File, folder: Path, name: SegmentName, end: Position) -> None:
        self.path = str(folder / str(name))
        self.name = name
        self.end = end
        self._file = file
        self._durable = end
        self._has_remains = False
        """Whether parts of failed writes remain after the end. btrfs needs free space, or quota, even to truncate a
        file. Recovery treats them like a write torn by a crash."""

    def write(self, frames: bytes, crc: int) -> None:
        """Write *frames*. *crc* is the checksum after them."""
        offset = self.end.offset
        try:
            if self._has_remains:
                self._file.truncate(offset)
                self._has_remains = False
            self._file.write_at(offset, frames)
        except OSError as error:
            raise self._taken_back(self.end, error) from error
        self.end = make_tuple(Position, (offset + len(frames), crc))

    @property
    def is_durable(self) -> bool:
        """Whether all writes are synced."""
        return self.end is self._durable

    @property
    def descriptor(self) -> int:
        """File descriptor for callers that sync it by other means and then call synced(); -1 if this is impossible."""
        return self._file.descriptor

    def sync(self) -> None:
        """Make all writes durable. After DiskFull, all writes since the last successful sync are reverted."""
        try:
            self._file.fdatasync()
        except OSError as error:
            self.synced(error)
        else:
            self.synced(None)

    def synced(self, error: OSError | None) -> None:
        """Report that all writes were synced by other means, or the *error*. Raises the same errors as sync()."""
        if error is not None:
            raise self._taken_back(self._durable, error) from error
        self._durable = self.end

    def trim(self) -> None:
        """Free the preallocated space after the end, and sync. For a segment whose writes are all durable."""
        try:
            self._file.truncate(self.end.offset)
            self._file.fdatasync()
        except OSError as error:
            raise failure(self.path, error) from error

    def close(self) -> None:
        """Close the file and release its lock."""
        self._file.close()

    def _taken_back(self, end: Position, error: OSError) -> DiskFull | WalFailed:
        """Truncate the file to *end*, and return the exception to raise for *error*."""
        if error.errno not in DISK_FULL_ERRNOS:
            return WalFailed(self.path, str(error))
        self.end = end
        try:
            self._file.truncate(end.offset)
        except OSError as second:
            if second.errno not in DISK_FULL_ERRNOS:
                return WalFailed(self.path, str(second))
            self._has_remains = True
        return DiskFull(self.path)


def reserve(file: File, size: int, free_bytes: int) -> None:
    """Preallocate *size* bytes if the file system supports it and this is a small part of *free_bytes*.

    The log also works without, and on a disk that is nearly full, the space is needed for other data. Raises OSError.
    """
    if size > free_bytes // RESERVED_OF_FREE:
        return
    try:
        file.preallocate(size)
    except OSError as error:
        if error.errno not in DISK_FULL_ERRNOS:
            raise


def read_written(file: File) -> bytes:
    """Return the contents of *file* without the preallocated zeros at its end, except for less than a block of them."""
    end, block = file.size(), len(_BLOCK_OF_ZEROS)
    while end >= block and file.read_at(end - block, block) == _BLOCK_OF_ZEROS:
        end -= block
    return file.read_at(0, end)


class FilePipeline:
    """The file that becomes the next segment. It is created and preallocated in advance, on any thread.

    Two names are used in turn, so that a new file does not collide with the previous one.
    """

    def __init__(self, folder: Path, fs: FileSystem, size: int) -> None:
        self._folder = folder
        self._fs = fs
        self._size = size
        self._count = 0
        self._file: File | None = None
        self._is_closed = False
        self._changing = RLock()

    @property
    def path(self) -> Path:
        """The path of the current file, or of the next one."""
        return self._folder / f"{self._count % 2}.tmp"

    def prepare(self) -> File:
        """Return the file, and create it if necessary. Raises DiskFull or WalFailed."""
        with self._changing:
            if self._file is None:
                try:
                    file = self._fs.create(self.path)
                except OSError as error:
                    raise failure(str(self.path), error) from error
                self._file = file
                try:
                    file.lock()
                    reserve(file, self._size, self._fs.free_bytes(self._folder))
                except OSError as error:
                    self.discard()
                    raise failure(str(self.path), error) from error
            return self._file

    def prepare_ahead(self) -> None:
        """Like prepare(), but a lack of space is not an error, and it has no effect after close()."""
        with self._changing, suppress(DiskFull):
            if not self._is_closed:
                self.prepare()

    def use_as(self, name: SegmentName) -> None:
        """Rename the file to a segment, not yet durably. Raises DiskFull or WalFailed."""
        with self._changing:
            try:
                self._fs.rename(self.path, self._folder / str(name))
            except OSError as error:
                raise failure(str(self.path), error) from error
            self._file = None
            self._count += 1

    def discard(self) -> None:
        """Delete the file, if there is one."""
        with self._changing:
            if self._file is not None:
                self._file.close()
                self._file = None
                with suppress(OSError):  # Otherwise the next log in this folder truncates it.
                    self._fs.remove(self.path)

    def close(self) -> None:
        """Delete the file, and create no other."""
        with self._changing:
            self._is_closed = True
            self.discard()
