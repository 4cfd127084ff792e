"""The format of LevelDB's logs and its MANIFEST, for use without opening the database, which would change them.

Format (LevelDB's doc/log_format.md): blocks of 32 KiB. A fragment consists of crc (4 bytes, masked CRC-32C of type and
data), length (2), type (1: full, 2: first, 3: middle, 4: last) and data. Numbers are little-endian. If the rest of a
block is too short for a header, it is zero. A record of a log is a batch. One of the MANIFEST is a list of tagged
fields, which change the set of files.
"""

from __future__ import annotations

from contextlib import suppress
from io import BytesIO
from struct import Struct
from typing import TYPE_CHECKING, BinaryIO, Final

from actcd.core import crc32c
from actcd.core.wire.varint import read_varint, varint
from actcd.files.status import files_in
from actcd.files.streams import open_file

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

BATCH_HEADER: Final = Struct("<QI")
"""The sequence number of a batch's first row, and the number of its rows."""

_BLOCK_SIZE_BYTES: Final = 32768
RECORD_HEADER_BYTES: Final = 7
_FULL, _FIRST, _MIDDLE, _LAST = 1, 2, 3, 4
_MASK_DELTA: Final = 0xA282EAD8
_HEADER: Final = Struct("<IHB")

_LOG_NUMBER: Final = 2
_NEXT_FILE: Final = 3
_LAST_SEQUENCE: Final = 4
_MERGE_POSITION: Final = 5
_DELETED_TABLE: Final = 6
_NEW_TABLE: Final = 7
_FIELDS: Final = {1: "s", 2: "n", 3: "n", 4: "n", 5: "ns", 6: "nn", 7: "nnnss", 9: "n"}
"""The parts of each field of the MANIFEST: numbers and strings."""


class LiveFiles:
    """The state of the database after some records of its MANIFEST."""

    def __init__(self) -> None:
        self.log_number = 0
        """The oldest log whose batches are not in tables."""
        self.table_sizes: dict[int, int] = {}
        """The size of each table by its number."""
        self._fields: dict[tuple[int, int], bytes] = {}
        """The encoded fields that are still in effect, by their tag and their table or level."""

    def apply(self, record: bytes) -> None:
        """Add the changes of a *record*. Raises LookupError for an unknown field."""
        at = 0
        while at < len(record):
            start, tag = at, record[at]
            numbers, at = _numbers(record, at + 1, _FIELDS[tag])
            if tag == _DELETED_TABLE:
                self.table_sizes.pop(numbers[1], None)
                self._fields.pop((_NEW_TABLE, numbers[1]), None)
            elif tag == _NEW_TABLE:
                self.table_sizes[numbers[1]] = numbers[2]
                self._fields[tag, numbers[1]] = record[start:at]
            else:
                self._fields[tag, numbers[0] if tag == _MERGE_POSITION else 0] = record[start:at]
                if tag == _LOG_NUMBER:
                    self.log_number = numbers[0]

    def record(self) -> bytes:
        """Return one record with the effect of all that were applied."""
        return b"".join(self._fields.values())


def logs_in(directory: Path) -> list[Path]:
    """Return the logs, the oldest first."""
    return sorted([path for path in files_in(directory, "*.log") if path.stem.isdigit()], key=lambda it: int(it.stem))


def tables_in(directory: Path) -> list[Path]:
    return [path for path in files_in(directory, "*.ldb") if path.stem.isdecimal()]


def files_bytes(directory: Path, *patterns: str) -> int:
    """Return the size of the files that match one of the *patterns*. LevelDB may delete some meanwhile."""
    size_bytes = 0
    for pattern in patterns:
        for path in files_in(directory, pattern):
            with suppress(FileNotFoundError):
                size_bytes += path.stat().st_size
    return size_bytes


def intact_records(log: bytes) -> Iterator[tuple[bytes, int]]:
    """Yield each complete record with the offset of its end, up to the first invalid fragment."""
    return _read_records(BytesIO(log))


def _read_records(file: BinaryIO) -> Iterator[tuple[bytes, int]]:
    offset = 0
    fragments: list[bytes] = []
    while block := file.read(_BLOCK_SIZE_BYTES):
        at = 0
        while at + RECORD_HEADER_BYTES <= len(block):
            crc, size, kind = _HEADER.unpack_from(block, at)
            end = at + RECORD_HEADER_BYTES + size
            if end > len(block) or kind not in ((_MIDDLE, _LAST) if fragments else (_FULL, _FIRST)):
                return
            if masked(crc32c.checksum(block[at + RECORD_HEADER_BYTES - 1 : end])) != crc:
                return
            fragments.append(block[at + RECORD_HEADER_BYTES : end])
            at = end
            if kind in {_FULL, _LAST}:
                yield b"".join(fragments), offset + end
                fragments = []
        offset += len(block)


def as_log(record: bytes) -> bytes:
    """Return the contents of a file with this one *record*."""
    size = _BLOCK_SIZE_BYTES - RECORD_HEADER_BYTES
    blocks: list[bytes] = []
    for at in range(0, len(record), size):
        fragment, is_last = record[at : at + size], at + size >= len(record)
        kind = (_LAST if is_last else _MIDDLE) if at else (_FULL if is_last else _FIRST)
        crc = masked(crc32c.checksum(bytes([kind]) + fragment))
        blocks.append(_HEADER.pack(crc, len(fragment), kind) + fragment)
    return b"".join(blocks)


def live_files(manifest: Path) -> tuple[LiveFiles, LiveFiles, int]:
    """Return the states before and after the last complete record, and the offset of that record's end.

    Raises OSError, or LookupError for an unknown field. The memory needed depends on the number of live tables, not on
    the length of the file.
    """
    before, after, last, intact_bytes = LiveFiles(), LiveFiles(), b"", 0
    with open_file(manifest) as file:
        for record, end in _read_records(file):
            before.apply(last)
            last, intact_bytes = record, end
    after.apply(before.record() + last)
    return before, after, intact_bytes


def named_tables(manifest: Path) -> set[int]:
    """Return the numbers of all tables in *manifest*, also of deleted ones. Raises like live_files()."""
    named: set[int] = set()
    with open_file(manifest) as file:
        for record, _ in _read_records(file):
            change = LiveFiles()
            change.apply(record)
            named.update(change.table_sizes)
    return named


def empty_manifest(next_number: int) -> bytes:
    """Return the MANIFEST of an empty database whose files will have the numbers from *next_number* on."""
    return as_log(bytes([_LOG_NUMBER, 0, _LAST_SEQUENCE, 0, _NEXT_FILE]) + varint(next_number))


def _numbers(record: bytes, at: int, parts: str) -> tuple[list[int], int]:
    """Return the numbers of the field whose *parts* begin at *at*, and its end."""
    numbers: list[int] = []
    for part in parts:
        number, at = read_varint(record, at)
        if part == "n":
            numbers.append(number)
        else:
            at += number
    return numbers, at


def masked(crc: int) -> int:
    """Return *crc* as stored by LevelDB: rotated and shifted, because CRCs of data that contains CRCs are weak."""
    return ((crc >> 15 | crc << 17) + _MASK_DELTA) & 0xFFFFFFFF
