"""Distinguishes faults of a member's files, which the log describes in one line, from bugs, which need a stack."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.files.errors import causes
from actcd.storage import plyvel
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.leveldb_errors import store_error
from actcd.storage.schema import StorageError
from actcd.wal.errors import WalError

if TYPE_CHECKING:
    from pathlib import Path


def disk_fault_in(store: Path, error: BaseException) -> BaseException | None:
    """Return the cause of *error* that names a file, or None. This may read all tables in the folder *store*."""
    for cause in causes(error):
        if isinstance(cause, plyvel.Error):
            return store_error(cause, store)
        if isinstance(cause, BoltError | StorageError | WalError) or (isinstance(cause, OSError) and cause.filename):
            return cause
    return None
