"""Distinguishes faults of a member's files, which the log describes in one line, from bugs, which need a stack."""

from __future__ import annotations

from actcd.files.errors import causes
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.schema import StorageError
from actcd.wal.errors import WalError


def disk_fault_in(error: BaseException) -> BaseException | None:
    """Return the cause of *error* that names a file, or None."""
    for cause in causes(error):
        if isinstance(cause, BoltError | StorageError | WalError) or (isinstance(cause, OSError) and cause.filename):
            return cause
    return None
