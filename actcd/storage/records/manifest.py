"""The manifest of the record log: rows of LevelDB that describe each of its files, and their removed records.

They change in the same batch as the applied index. So after any crash, the manifest says exactly which files and frames
belong to the store, and a missing or truncated file is detected.
"""

from __future__ import annotations

from itertools import zip_longest
from struct import Struct
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.mvcc.key_encoding import LAYOUT
from actcd.storage.records.garbage import NO_GARBAGE, PIECE_BYTES, Garbage
from actcd.storage.schema import DamagedRecord

if TYPE_CHECKING:
    from collections.abc import Iterable

MANIFEST: Final = LAYOUT + b"records"
MANIFEST_END: Final = LAYOUT + b"recordt"
"""Bounds of the files' rows, whose keys end with the first revision."""
REMOVED: Final = b"2"
"""Prefix of the pieces of their bits, whose keys end with the file's number and their own. Empty ones are missing."""
_ROW: Final = Struct(">QIIII")
_PIECE_KEY: Final = Struct(">cII")
PIECE_ROW_BYTES: Final = _PIECE_KEY.size + PIECE_BYTES
_EMPTY_PIECE: Final = bytes(PIECE_BYTES)


class ManifestRow(NamedTuple):
    """One file. Rows sort in the order of the log."""

    first: int
    """The main revision at which the file starts."""
    number: int
    end: int
    """Offset after the last frame."""
    dead: Garbage

    def encode(self, written: Garbage = NO_GARBAGE) -> dict[bytes, bytes]:
        """Return its rows, without the pieces that are the same as in the *written* garbage."""
        row = _ROW.pack(self.first, self.number, self.end, self.dead.records_count, self.dead.size_bytes)
        rows = {MANIFEST + self.first.to_bytes(8, "big"): row}
        if self.dead is not written:
            for at, (piece, old) in enumerate(
                zip_longest(self.dead.pieces(), written.pieces(), fillvalue=_EMPTY_PIECE)
            ):
                if piece != old:
                    rows[_PIECE_KEY.pack(REMOVED, self.number, at)] = piece
        return rows


def decode_rows(rows: Iterable[tuple[bytes, bytes]], pieces: Iterable[tuple[bytes, bytes]]) -> list[ManifestRow]:
    """Return the files, given both kinds of rows in order. Raises DamagedRecord."""
    bits: dict[int, bytearray] = {}
    for key, piece in pieces:
        _, number, at = _PIECE_KEY.unpack(key)
        own = bits.setdefault(number, bytearray())
        own += bytes(at * PIECE_BYTES - len(own)) + piece
    files = []
    for _, row in rows:
        first, number, end, count, size_bytes = _ROW.unpack(row)
        dead = Garbage(count, size_bytes, bytes(bits.get(number, b"")))
        if int.from_bytes(dead.bits).bit_count() != count:
            raise DamagedRecord(f"the store has lost the marks of removed records from revision {first} on")
        files.append(ManifestRow(first, number, end, dead))
    return files
