"""Reading, writing and removing files, with errors that name them. The functions raise OSError."""

from __future__ import annotations

import io
import os
import shutil
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, BinaryIO

from actcd.files.datasync import full_sync
from actcd.files.errors import naming

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


class _NamedIO(io.FileIO):
    def readinto(self, buffer: Any, /) -> Any:
        with naming(self.name):
            return super().readinto(buffer)

    def readall(self) -> bytes:
        with naming(self.name):
            return super().readall()

    def write(self, data: Any, /) -> Any:
        with naming(self.name):
            return super().write(data)


def open_file(path: Path) -> BinaryIO:
    """Open a file for reading."""
    return io.BufferedReader(_NamedIO(path))


def read_file(path: Path) -> bytes:
    with naming(path):
        return path.read_bytes()


def create_file(path: Path) -> BinaryIO:
    """Create a file with the mode 0600, for writing and reading. It must not exist."""
    return io.BufferedRandom(_NamedIO(path, "x+", opener=lambda name, flags: os.open(name, flags, 0o600)))


def close_durably(file: BinaryIO) -> None:
    """Sync and close *file*. A descriptor that is opened later could miss the error of a write in the background."""
    with naming(file.name), file:
        file.flush()
        full_sync(file.fileno())


@contextmanager
def new_file(path: Path) -> Iterator[BinaryIO]:
    """Provide the result of create_file(). Its contents are durable after this context, unless that fails."""
    with create_file(path) as file:
        yield file
        close_durably(file)


def copy_file(source: Path, target: Path) -> None:
    """Copy the contents of *source* durably to a new file."""
    with open_file(source) as old, new_file(target) as new:
        shutil.copyfileobj(old, new, 1 << 20)
