"""Durable syncs on all supported systems.

On macOS, fsync returns when the data is in the disk's own cache, which is lost in a power failure. F_FULLFSYNC also
flushes this cache.

A failed sync of a file must not be repeated and trusted. Linux reports the error once, and then treats the unwritten
pages as clean, so the data has to be written again.
"""

from __future__ import annotations

import errno
import os
import sys
from typing import TYPE_CHECKING

from actcd.files.errors import naming

if TYPE_CHECKING:
    from pathlib import Path

_NO_FULL_SYNC = frozenset({errno.ENOTSUP, errno.ENOTTY, errno.EINVAL})
"""Errors of file systems without F_FULLFSYNC, such as network shares. They support fsync."""


def datasync(descriptor: int) -> None:
    """Make a file's data durable, and the metadata that is needed to read it. Raises OSError."""
    if sys.platform == "darwin":
        full_sync(descriptor)
    else:
        os.fdatasync(descriptor)


def full_sync(descriptor: int) -> None:
    """Make a file's data and all metadata durable, or the names in a folder. Raises OSError."""
    if sys.platform == "darwin":
        import fcntl  # which Windows lacks, where the client uses this module

        try:
            fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
        except OSError as error:
            if error.errno not in _NO_FULL_SYNC:
                raise
        else:
            return
    os.fsync(descriptor)


def sync_path(path: str | Path) -> None:
    """Make the file at *path* durable, or the names in a folder. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        with naming(path):
            full_sync(descriptor)
    finally:
        os.close(descriptor)


def sync_folder_if_possible(folder: Path) -> None:
    """Sync *folder*, except on Windows, without the permission to read it, and on some network shares."""
    try:
        sync_path(folder)
    except OSError as error:
        if error.errno not in {errno.EACCES, errno.EINVAL}:
            raise
