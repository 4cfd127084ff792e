"""The file of a downloaded snapshot.  It gets its final name only when it is complete, checked and durable."""

from __future__ import annotations

import os
from hashlib import sha256
from typing import TYPE_CHECKING, Final

from actcd.client.errors import EtcdError
from actcd.files.replace import put_in_place

if TYPE_CHECKING:
    from pathlib import Path

TRAILER_BYTES: Final = 32
"""A snapshot ends with the SHA-256 of its other bytes."""


class SnapshotFile:
    """Writes to PATH.part, which only the user can read.  Its methods wait for the disk, and raise OSError."""

    def __init__(self, path: Path) -> None:
        self._path, self._part = path, path.with_name(f"{path.name}.part")
        self._file = open(self._part, "wb", opener=lambda name, flags: os.open(name, flags, 0o600))  # noqa: SIM115
        self._digest = sha256()
        self._tail = b""
        self.size_bytes = 0

    def write(self, blob: bytes) -> None:
        """Append *blob*."""
        self._file.write(blob)
        self.size_bytes += len(blob)
        data = self._tail + blob
        self._digest.update(data[:-TRAILER_BYTES])
        self._tail = data[-TRAILER_BYTES:]

    def commit(self) -> None:
        """Check the hash, and give the file its name; raises EtcdError if the snapshot is incomplete."""
        if self.size_bytes <= TRAILER_BYTES:
            raise EtcdError("the member sent an empty snapshot")
        if self._digest.digest() != self._tail:
            raise EtcdError(
                f"the snapshot is damaged: expected sha256 {self._tail.hex()}, as its last {TRAILER_BYTES} bytes say, "
                f"found {self._digest.hexdigest()}"
            )
        self._file.close()
        put_in_place(self._part, self._path)

    def discard(self) -> None:
        """Remove the file, unless it is committed."""
        try:
            self._file.close()
        finally:
            self._part.unlink(missing_ok=True)
