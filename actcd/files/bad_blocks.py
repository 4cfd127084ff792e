"""Files with blocks that the disk cannot read: bad sectors, or wrong checksums of btrfs and ZFS."""

from __future__ import annotations

import errno
from contextlib import closing, suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

from actcd.files.datasync import datasync
from actcd.files.filesystem import DISK, File
from actcd.files.streams import new_file

_BLOCK_BYTES: Final = 4096
_READ_BYTES: Final = 1 << 20
_FILLER: Final = b"\xff"
"""Replaces unreadable bytes in a copy. Zeros could pass for the end of a log."""


def is_bad_block(error: BaseException) -> bool:
    """Return whether the file of *error* still cannot be read, although its disk works. Reads the whole file.

    A transient error is no bad block, and neither is a failed write, or the outage of a whole device.
    """
    if not (isinstance(error, OSError) and error.errno == errno.EIO and error.filename):
        return False
    path = Path(error.filename)
    return _accepts_writes(path.parent) and _is_unreadable(path)


def _accepts_writes(folder: Path) -> bool:
    with suppress(OSError), TemporaryFile(dir=folder, buffering=0) as file:
        file.write(_FILLER)
        datasync(file.fileno())
        return True
    return False


def _is_unreadable(path: Path) -> bool:
    try:
        with path.open("rb", buffering=0) as file:
            while file.read(_READ_BYTES):
                pass
    except OSError as error:
        return error.errno == errno.EIO
    return False


def copy_readable(source: Path, target: Path) -> None:
    """Copy a file durably to a new one, with a filler for each block that fails twice. Raises OSError."""
    with closing(DISK.open_to_read(source)) as old, new_file(target) as new:
        size_bytes = old.size()
        for at in range(0, size_bytes, _READ_BYTES):
            new.write(_readable(old, at, min(at + _READ_BYTES, size_bytes)))


def _readable(file: File, start: int, end: int, *, has_failed: bool = False) -> bytes:
    try:
        return file.read_at(start, end - start)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
    if has_failed:
        return _FILLER * (end - start)
    blocks = range(start, end, _BLOCK_BYTES)
    return b"".join(_readable(file, at, min(at + _BLOCK_BYTES, end), has_failed=True) for at in blocks)
