"""Statistics of a snapshot file, and its verification.

The hash is that of etcdutl: CRC-32C over the names, keys and values of all buckets. So the outputs of both tools can be
compared.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core import crc32c
from actcd.core.mvcc.record import key_of
from actcd.core.progress import ReportProgress, ignore_progress
from actcd.core.version import STORAGE_VERSION
from actcd.files.filesystem import DISK
from actcd.storage.bbolt.export import KEY_BUCKET
from actcd.storage.bbolt.load import NotAStore, record_fault
from actcd.storage.bbolt.reader import BoltFile, HashCheck

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.files.filesystem import FileSystem

_HASHED_AT_ONCE = 1000
_REVISION_SIZE_BYTES = 17


class Status(NamedTuple):
    """The output of `snapshot status`."""

    hash: int
    revision: int
    key_count: int
    """Number of live keys."""
    size_bytes: int
    version: str
    """The layout version, which snapshots contain since etcd 3.6; empty in older ones."""


def read_status(path: Path, progress: ReportProgress = ignore_progress, fs: FileSystem = DISK) -> Status:
    """Read the whole file at *path*, and verify its trailer if there is one. Raises BoltError or OSError."""
    crc = revision = 0
    version = b""
    live: set[bytes] = set()
    with BoltFile(path, fs, progress=progress) as file:
        for name in file.buckets:
            pieces = [name]
            for key, value, at in file.located_items(name):
                pieces += (key, value)
                if len(pieces) > _HASHED_AT_ONCE:
                    crc = crc32c.extend(crc, b"".join(pieces))
                    pieces.clear()
                if name == KEY_BUCKET:
                    _check_record(path, key, value, at)
                    revision = int.from_bytes(key[:8], "big")
                    (live.add if len(key) == _REVISION_SIZE_BYTES else live.discard)(key_of(value))
                elif key == STORAGE_VERSION:
                    version = value
            crc = crc32c.extend(crc, b"".join(pieces))
        return Status(crc, revision, len(live), file.size_bytes, version.decode(errors="replace"))


def verify_received(path: Path, fs: FileSystem, progress: ReportProgress) -> None:
    """Check the tree and the records of a snapshot from another member. Raises BoltError or OSError."""
    with BoltFile(path, fs, HashCheck.UNLESS_CHECKSUMS, progress, "bytes checked") as file:
        for name in file.buckets:
            for key, value, at in file.located_items(name):
                if name == KEY_BUCKET:
                    _check_record(path, key, value, at)


def _check_record(path: Path, key: bytes, value: bytes, at: int) -> None:
    fault = record_fault(key, value)
    if fault:
        raise NotAStore(f"{path} contains an invalid record at offset {at}: {fault}")
