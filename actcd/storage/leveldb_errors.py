"""Turns LevelDB's errors, which have only a text, into errors that name their file."""

from __future__ import annotations

import errno
import os
import re
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from actcd.files.errors import error_text
from actcd.files.streams import read_file
from actcd.storage import plyvel
from actcd.storage.leveldb_files import live_files
from actcd.storage.leveldb_repair import damaged
from actcd.storage.leveldb_tables import is_intact
from actcd.storage.schema import DamagedStore, StorageError

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

_LASTING_PATH: Final = re.compile(r"/proc/self/fd/\d+")
_FAILED_CALL: Final = re.compile(r"(?:IO error|NotFound): (?:lock )?(.*): ([^:]*)", re.DOTALL)


@contextmanager
def store_errors(directory: Path) -> Iterator[None]:
    """Let LevelDB's errors leave this context as the result of store_error()."""
    try:
        yield
    except plyvel.Error as error:
        failure = store_error(error, directory)
        raise failure from failure.__cause__


def store_error(error: Exception, directory: Path) -> StorageError:
    """Return the error for the operator. The cause of a failed system call is an OSError.

    LevelDB does not say which table is damaged, so this may read all of them.
    """
    reason = _LASTING_PATH.sub(lambda _: str(directory), " ".join(map(os.fsdecode, error.args)))
    numbers = {os.strerror(number): number for number in errno.errorcode}
    if (call := _FAILED_CALL.fullmatch(reason)) and call[2] in numbers:
        return _failed(OSError(numbers[call[2]], call[2], call[1]))
    try:
        table = _damaged_table(directory)
    except OSError as unreadable:
        return _failed(unreadable)
    if table is not None:
        return damaged(table, "does not match its checksums")
    if isinstance(error, plyvel.CorruptionError):
        return DamagedStore(f"the store in {directory} is damaged: {reason}. Restore it from a snapshot")
    return StorageError(f"the store in {directory} cannot be used: {reason}")


def _failed(cause: OSError) -> StorageError:
    failure = StorageError(f"the store cannot use {error_text(cause)}")
    failure.__cause__ = cause
    return failure


def _damaged_table(directory: Path) -> Path | None:
    """Search the tables in the MANIFEST. LevelDB may still be writing others, and deleting merged ones."""
    for manifest in directory.glob("MANIFEST-*"):  # hides errors: the caller is reporting one
        with suppress(LookupError):
            for number in live_files(manifest)[1].table_sizes:
                with suppress(FileNotFoundError):
                    if not is_intact(read_file(path := directory / f"{number:06d}.ldb")):
                        return path
    return None
