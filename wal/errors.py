"""Errors of the log on disk.

This package raises only these errors for corrupt data, a full disk or a lock held by another process. They never reach
clients, so they are not EtcdErrors.
"""

from __future__ import annotations

import errno
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

DISK_FULL_ERRNOS = frozenset({errno.ENOSPC, errno.EDQUOT})
"""Errors that can be resolved by freeing disk space."""


def finds_space(work: Callable[[], object]) -> bool:
    """Call *work*. Return False if it raises the OSError of a full disk."""
    try:
        work()
    except OSError as error:
        if error.errno not in DISK_FULL_ERRNOS:
            raise
        return False
    return True


class WalError(Exception):
    """Base class of all errors of the log on disk."""


class WalCorrupt(WalError):
    """A file does not contain what was written to it. An operator has to decide what to do."""

    def __init__(self, file: str, offset: int, *, expected: str, found: str) -> None:
        super().__init__(f"wal: {file} is corrupt at offset {offset}: expected {expected}, found {found}")
        self.file = file
        self.offset = offset
        self.expected = expected
        self.found = found


class WalLocked(WalError):
    """The file is locked by another process, or by another handle of this one."""

    def __init__(self, file: str) -> None:
        super().__init__(f"fileutil: file already locked: {file}")
        self.file = file


class SnapshotNotFound(WalError):
    """The log has no record of the snapshot to start from."""

    def __init__(self, index: int, term: int, reason: str) -> None:
        super().__init__(f"wal: snapshot not found: index {index}, term {term}: {reason}")
        self.index = index
        self.term = term


class DiskFull(WalError):
    """The disk is full. The log is as before the call, and can be used again when there is space."""

    def __init__(self, file: str) -> None:
        super().__init__(f"wal: no space left on device for {file}")
        self.file = file


class WalFailed(WalError):
    """A write or sync failed. The disk's contents are unknown until the log is opened again."""

    def __init__(self, file: str, reason: str) -> None:
        super().__init__(f"wal: {file} failed: {reason}")
        self.file = file
        self.reason = reason


def failure(file: str, error: OSError) -> DiskFull | WalFailed:
    """Return the error to raise for a failed operation on *file*."""
    if error.errno in DISK_FULL_ERRNOS:
        return DiskFull(file)
    return WalFailed(file, str(error))
