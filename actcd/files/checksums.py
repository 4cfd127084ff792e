"""Checksums in memory, for a file that is read again after it was written or verified.

The kernel may drop a file's pages at any time, and a failing disk may then return other bytes.
"""

from __future__ import annotations

import errno
import io
import os
import tempfile
from array import array
from pathlib import Path
from struct import Struct
from typing import TYPE_CHECKING, Any, Final

from fastcrc.crc32 import iscsi as crc32c

from actcd.files.filesystem import PosixFile

if TYPE_CHECKING:
    from actcd.files.filesystem import File

BLOCK_BYTES: Final = 16 << 10
_TABLE_END: Final = Struct("<8sQI")
"""The end of a table of checksums: a mark, the size of the data before the table, and the CRC-32C of the sums."""
TABLE_END_BYTES: Final = _TABLE_END.size
_TABLE_MARK: Final = b"actcdsum"


def changed_on_disk(path: str | Path) -> OSError:
    return OSError(errno.EIO, "the disk returns other bytes than before", str(path))


class Checksums:
    """A checksum for each block of the open *file*. Used by one thread at a time."""

    def __init__(self, file: File, path: Path) -> None:
        self._file = file
        self._path = path
        self._sums = array("I")
        self.size_bytes = 0
        self._start, self._blocks = 0, b""
        """The blocks that were read last."""

    def add(self, data: bytes) -> None:
        """Record the file's next bytes."""
        first_end = -self.size_bytes % BLOCK_BYTES
        if first_end:
            self._sums[-1] = crc32c(data[:first_end], self._sums[-1])
        self._sums += _sums_of(data[first_end:])
        self.size_bytes += len(data)

    def table(self, alignment_bytes: int) -> bytes:
        """Return the checksums, to be appended to the file. They are padded before their TABLE_END_BYTES."""
        sums = self._sums.tobytes()
        padding = bytes(-len(sums) % alignment_bytes)
        return sums + padding + _TABLE_END.pack(_TABLE_MARK, self.size_bytes, crc32c(sums))

    def load_table(self, end: int) -> bool:
        """Take the checksums from the table that ends at the offset *end*. Return False if there is no intact one."""
        if end < _TABLE_END.size:
            return False
        mark, size_bytes, crc = _TABLE_END.unpack(self._file.read_at(end - _TABLE_END.size, _TABLE_END.size))
        sums_bytes = -(-size_bytes // BLOCK_BYTES) * self._sums.itemsize
        if mark != _TABLE_MARK or size_bytes + sums_bytes > end:
            return False
        sums = self._file.read_at(size_bytes, sums_bytes)
        if crc32c(sums) != crc:
            return False
        self._sums = array("I", sums)
        self.size_bytes = size_bytes
        return True

    def read_at(self, offset: int, size: int) -> bytes:
        """Return *size* of the recorded bytes, or fewer at their end. Raises OSError."""
        end = min(offset + size, self.size_bytes)
        if offset >= end:
            return b""
        is_loaded = self._start <= offset and end <= self._start + len(self._blocks)
        if not (is_loaded or self.is_intact(offset, size)):
            raise changed_on_disk(self._path)
        return self._blocks[offset - self._start : end - self._start]

    def is_intact(self, offset: int, size: int) -> bool:
        """Read the blocks of a range, and return whether they have their checksums. Raises OSError."""
        end = min(offset + size, self.size_bytes)
        first, stop = offset // BLOCK_BYTES, -(-end // BLOCK_BYTES)
        start = first * BLOCK_BYTES
        blocks = self._file.read_at(start, min(stop * BLOCK_BYTES, self.size_bytes) - start)
        if _sums_of(blocks) != self._sums[first:stop]:
            return False
        self._start, self._blocks = start, blocks
        return True


def _sums_of(data: bytes) -> array[int]:
    return array("I", [crc32c(data[at : at + BLOCK_BYTES]) for at in range(0, len(data), BLOCK_BYTES)])


class ScratchFile(io.RawIOBase):
    """A temporary file with verified reads, which raise OSError for changed bytes. Used by one thread at a time.

    It has no name, so it disappears however the process ends. Errors name its folder.
    """

    def __init__(self, folder: str | Path = "") -> None:
        self._temporary: Any = io.BytesIO()  # for close(), if no file can be created
        folder = Path(folder or tempfile.gettempdir())
        self._temporary = tempfile.TemporaryFile(dir=folder, buffering=0)  # noqa: SIM115 - until close()
        self._file = PosixFile(folder, self._temporary.fileno())
        self._checksums = Checksums(self._file, folder)
        self._position = 0
        self.failure: OSError | None = None
        """The error of a read, for callers that pass this file to a library."""

    def append(self, data: bytes) -> int:
        """Write *data* at the end, and return its offset. After an OSError, it can be called again."""
        offset = self._checksums.size_bytes
        self._file.write_at(offset, data)
        self._checksums.add(data)
        return offset

    def read_at(self, offset: int, size: int) -> bytes:
        try:
            return self._checksums.read_at(offset, size)
        except OSError as error:
            self.failure = OSError(error.errno, error.strerror, error.filename)
            raise

    def readinto(self, buffer: Any, /) -> int:
        data = self.read_at(self._position, len(buffer))
        buffer[: len(data)] = data
        self._position += len(data)
        return len(data)

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        self._position = offset + (0, self._position, self._checksums.size_bytes)[whence]
        return self._position

    def close(self) -> None:
        self._temporary.close()
        super().close()
