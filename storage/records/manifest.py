"""The manifest of the record log: one row of LevelDB for each of its files.

A row changes in the same batch as the rows that refer to the file's records. So after any crash, the manifest says
exactly which files and frames belong to the store, and a missing or truncated file is detected.
"""

from __future__ import annotations

from struct import Struct
from typing import Final, NamedTuple

from actcd.core.mvcc.key_encoding import LAYOUT

MANIFEST: Final = LAYOUT + b"records"
MANIFEST_END: Final = LAYOUT + b"recordt"
_ROW: Final = Struct(">QIII")


class ManifestRow(NamedTuple):
    """One file. Rows sort in the order of the log."""

    first: int
    """The main revision at which the file starts."""
    number: int
    end: int
    """Offset after the last frame."""
    dead_count: int

    @property
    def key(self) -> bytes:
        return MANIFEST + self.first.to_bytes(8, "big")

    @property
    def value(self) -> bytes:
        return _ROW.pack(*self)


def decode_row(value: bytes) -> ManifestRow:
    return ManifestRow(*_ROW.unpack(value))
