"""Sorted rows in a temporary file, which are read like those of an iterator of LevelDB.

The file has no name, so its space is free when the last reference is gone, or the process is killed.
"""

from __future__ import annotations

import marshal
import zlib
from bisect import bisect_left
from typing import TYPE_CHECKING, Self

from actcd.files.checksums import ScratchFile

if TYPE_CHECKING:
    from pathlib import Path

Row = tuple[bytes, bytes]


class RowFile:
    """Compressed blocks of rows, and a position between two rows. Used by one thread at a time."""

    def __init__(self, folder: Path) -> None:
        """Create an empty file on the disk of *folder*. Raises OSError."""
        self._file = ScratchFile(folder)
        self._last_keys: list[bytes] = []
        self._offsets = [0]
        self._number = -1
        self._block: list[Row] = []
        self._position = 0

    @property
    def next_key(self) -> bytes:
        """The lowest key that may be appended."""
        return self._last_keys[-1] + b"\x00" if self._last_keys else b""

    def append(self, block: list[Row]) -> None:
        """Append at least one row. After an OSError, it can be called again."""
        data = zlib.compress(marshal.dumps(block), 1)
        self._offsets.append(self._file.append(data) + len(data))
        self._last_keys.append(block[-1][0])

    def seek(self, key: bytes) -> None:
        """Move before the first row from *key* on."""
        self._load(bisect_left(self._last_keys, key))
        self._position = bisect_left(self._block, (key,))

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Row:
        if self._position == len(self._block):
            self._load(min(self._number + 1, len(self._last_keys)))
            self._position = 0
            if not self._block:
                raise StopIteration
        self._position += 1
        return self._block[self._position - 1]

    def _load(self, number: int) -> None:
        """Read a block. The one after the last is empty."""
        if number == len(self._last_keys):
            self._block = []
        elif number != self._number:
            start, end = self._offsets[number : number + 2]
            data = zlib.decompress(self._file.read_at(start, end - start))
            self._block = marshal.loads(data)  # noqa: S302 - only this object can write the file
        self._number = number
