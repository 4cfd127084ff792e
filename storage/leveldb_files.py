"""Read LevelDB's logs and its MANIFEST without opening the database, which would change them.

Format (LevelDB's doc/log_format.md): blocks of 32 KiB. A fragment consists of crc (4 bytes, masked CRC-32C of type and
data), length (2), type (1: full, 2: first, 3: middle, 4: last) and data. Numbers are little-endian. If the rest of a
block is too short for a header, it is zero. A record of a log is a batch. One of the MANIFEST is a list of tagged
fields, which change the set of files.
"""

from __future__ import annotations

from struct import Struct
from typing import TYPE_CHECKING, Final, NamedTuple

import google_crc32c

from actcd.core.wire.varint import read_varint

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

BATCH_HEADER: Final = Struct("<QI")
"""The sequence number of a batch's first row, and the number of its rows."""

_BLOCK_SIZE_BYTES: Final = 32768
_HEADER_SIZE_BYTES: Final = 7
_FULL, _FIRST, _MIDDLE, _LAST = 1, 2, 3, 4
_MASK_DELTA: Final = 0xA282EAD8

_LOG_NUMBER, _DELETED_TABLE, _NEW_TABLE = 2, 6, 7
_FIELDS: Final = {1: "s", 2: "n", 3: "n", 4: "n", 5: "ns", 6: "nn", 7: "nnnss", 9: "n"}
"""The parts of each field of the MANIFEST: numbers and strings."""


class LiveFiles(NamedTuple):
    """The files that a MANIFEST names."""

    log_number: int
    """The oldest log whose batches are not in tables."""
    table_sizes: dict[int, int]
    """The size of each table by its number."""
    last_change_at: int
    """The offset of the MANIFEST's last record."""


def logs_in(directory: Path) -> list[Path]:
    """Return the logs, the oldest first."""
    return sorted((path for path in directory.glob("*.log") if path.stem.isdigit()), key=lambda path: int(path.stem))


def intact_records(log: bytes) -> Iterator[tuple[bytes, int]]:
    """Yield each complete record with the offset of its end, up to the first invalid fragment."""
    at = 0
    fragments: list[bytes] = []
    while True:
        left = _BLOCK_SIZE_BYTES - at % _BLOCK_SIZE_BYTES
        if left < _HEADER_SIZE_BYTES:
            at, left = at + left, _BLOCK_SIZE_BYTES
        end = at + _HEADER_SIZE_BYTES + int.from_bytes(log[at + 4 : at + 6], "little")
        if end > min(len(log), at + left):
            return
        kind = log[at + 6]
        if kind not in ((_MIDDLE, _LAST) if fragments else (_FULL, _FIRST)):
            return
        if _masked(google_crc32c.value(log[at + 6 : end])) != int.from_bytes(log[at : at + 4], "little"):
            return
        fragments.append(log[at + _HEADER_SIZE_BYTES : end])
        at = end
        if kind in {_FULL, _LAST}:
            yield b"".join(fragments), end
            fragments = []


def live_files(manifest: bytes) -> LiveFiles:
    """Return the files after all complete records of a MANIFEST. Raises LookupError for an unknown field."""
    log_number = start = end = 0
    table_sizes: dict[int, int] = {}
    for record, record_end in intact_records(manifest):
        start, end = end, record_end
        for tag, numbers in _fields(record):
            if tag == _LOG_NUMBER:
                log_number = numbers[0]
            elif tag == _DELETED_TABLE:
                table_sizes.pop(numbers[1], None)
            elif tag == _NEW_TABLE:
                table_sizes[numbers[1]] = numbers[2]
    return LiveFiles(log_number, table_sizes, start)


def _fields(record: bytes) -> Iterator[tuple[int, list[int]]]:
    """Yield the tag and the numbers of each field."""
    at = 0
    while at < len(record):
        tag, at = read_varint(record, at)
        numbers = []
        for part in _FIELDS[tag]:
            number, at = read_varint(record, at)
            if part == "n":
                numbers.append(number)
            else:
                at += number
        yield tag, numbers


def _masked(crc: int) -> int:
    """Return *crc* as stored by LevelDB: rotated and shifted, because CRCs of data that contains CRCs are weak."""
    return ((crc >> 15 | crc << 17) + _MASK_DELTA) & 0xFFFFFFFF
