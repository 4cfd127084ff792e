"""A file of lines that is rotated by size. The member's log and the audit log differ in how they keep old files."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from contextlib import suppress
from typing import TYPE_CHECKING, BinaryIO, Final

if TYPE_CHECKING:
    from pathlib import Path

FILE_MODE: Final = 0o600


class RotatingLines(ABC):
    """Appends complete lines. Only one thread may use it at a time. Its methods raise OSError."""

    def __init__(self, path: Path, size_bytes_max: int) -> None:
        self._path = path
        self._size_bytes_max = size_bytes_max
        path.parent.mkdir(parents=True, exist_ok=True)
        self._file, self._size_bytes = _open(path, FILE_MODE)

    def write(self, lines: bytes, /) -> None:
        """Pass *lines* to the operating system. If the file would become too long, start a new one first."""
        if self._size_bytes and self._size_bytes + len(lines) > self._size_bytes_max:
            self._rotate()
        self._size_bytes += self._file.write(lines)
        self.flush()

    def flush(self) -> None:
        self._file.flush()

    def close(self) -> None:
        self._file.close()

    @abstractmethod
    def _set_aside(self) -> None:
        """Rename or remove the full file, which is still open."""

    def _rotate(self) -> None:
        """Continue in a new file with the same mode. After an error, the old one stays in use."""
        old = self._file
        self._set_aside()
        self._file, self._size_bytes = _open(self._path, os.fstat(old.fileno()).st_mode & 0o777)
        with suppress(OSError):  # write() has reported the lines that found no space
            old.close()


def _open(path: Path, mode: int) -> tuple[BinaryIO, int]:
    file = os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, mode), "ab")
    size_bytes = os.fstat(file.fileno()).st_size
    if size_bytes:
        with suppress(OSError), path.open("rb") as earlier:  # a log need not be readable
            if os.pread(earlier.fileno(), 1, size_bytes - 1) != b"\n":
                size_bytes += file.write(b"\n")  # a crash has cut the last line
    return file, size_bytes
