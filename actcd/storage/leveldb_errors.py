"""Turns LevelDB's errors, which have only a text, into errors that name their file."""

from __future__ import annotations

import errno
import os
import re
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from actcd.files.errors import DISK_FULL_ERRNOS, error_text
from actcd.files.status import files_in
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
    """Let LevelDB's errors leave this context as OSError if the disk is full, and otherwise as StorageError."""
    try:
        yield
    except plyvel.Error as error:
        reason = _LASTING_PATH.sub(lambda _: str(directory), " ".join(map(os.fsdecode, error.args)))
        numbers = {os.strerror(number): number for number in errno.errorcode}
        if (call := _FAILED_CALL.fullmatch(reason)) and call[2] in numbers:
            cause = OSError(numbers[call[2]], call[2], call[1])
            if cause.errno in DISK_FULL_ERRNOS:
                raise cause from None
            raise unusable(cause) from cause
        expect_intact_tables(directory)  # LevelDB does not say which one is damaged
        if isinstance(error, plyvel.CorruptionError):
            raise DamagedStore(f"the store in {directory} is damaged: {reason}. Restore it from a snapshot") from None
        raise StorageError(f"the store in {directory} cannot be used: {reason}") from None


def expect_intact_tables(directory: Path) -> None:
    """Read the tables in the MANIFEST, and raise StorageError for a bad one. LevelDB may be merging them."""
    try:
        table = _damaged_table(directory)
    except OSError as unreadable:
        raise unusable(unreadable) from unreadable
    if table is not None:
        raise damaged(table, "does not match its checksums") from None


def disk_full(directory: Path) -> OSError:
    return OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(directory))


def unusable(cause: OSError) -> StorageError:
    return StorageError(f"the store cannot use {error_text(cause)}")


def _damaged_table(directory: Path) -> Path | None:
    for manifest in files_in(directory, "MANIFEST-*"):
        with suppress(LookupError):
            for number in live_files(manifest)[1].table_sizes:
                with suppress(FileNotFoundError):
                    if not is_intact(read_file(path := directory / f"{number:06d}.ldb")):
                        return path
    return None
