"""The manifest of the record log: rows of LevelDB that describe each of its files.

They change in the same batch as the rows that refer to the file's records. So after any crash, the manifest says
exactly which files and frames belong to the store, and a missing or truncated file is detected.

The size of a file's removed records has a row of its own, which earlier versions of actcd neither write nor update. It
repeats the main row, and is valid only if the two agree.
"""

from __future__ import annotations

from struct import Struct
from typing import Final, NamedTuple

from actcd.core.mvcc.key_encoding import LAYOUT

MANIFEST: Final = LAYOUT + b"records"
MANIFEST_END: Final = LAYOUT + b"recordt"
GARBAGE: Final = MANIFEST_END
GARBAGE_END: Final = LAYOUT + b"recordu"
UNKNOWN_SIZE: Final = -1
_ROW: Final = Struct(">QIII")


class Garbage(NamedTuple):
    """Removed records, which still use space in their file."""

    records_count: int = 0
    size_bytes: int = 0
    """Size of their frames."""

    def plus(self, other: Garbage) -> Garbage:
        return Garbage(self.records_count + other.records_count, self.size_bytes + other.size_bytes)

    def minus(self, other: Garbage) -> Garbage:
        return Garbage(self.records_count - other.records_count, self.size_bytes - other.size_bytes)


class ManifestRow(NamedTuple):
    """One file. Rows sort in the order of the log."""

    first: int
    """The main revision at which the file starts."""
    number: int
    end: int
    """Offset after the last frame."""
    dead: Garbage

    def encode(self) -> dict[bytes, bytes]:
        """Return both rows."""
        first, main = self.first.to_bytes(8, "big"), _ROW.pack(self.first, self.number, self.end, self.dead[0])
        return {MANIFEST + first: main, GARBAGE + first: main + self.dead.size_bytes.to_bytes(4, "big")}


def decode_rows(main_rows: list[bytes], garbage_rows: list[bytes]) -> list[ManifestRow]:
    """Return the files. The size of their garbage may be UNKNOWN_SIZE."""
    sizes = {row[: _ROW.size]: int.from_bytes(row[_ROW.size :], "big") for row in garbage_rows}
    rows = []
    for row in main_rows:
        first, number, end, dead_count = _ROW.unpack(row)
        rows.append(ManifestRow(first, number, end, Garbage(dead_count, sizes.get(row, UNKNOWN_SIZE))))
    return rows
