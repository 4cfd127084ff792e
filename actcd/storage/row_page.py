"""A page: neighbouring rows, sorted and packed into one bytes object.

    for each row: size of its key (4 bytes), size of its value (4), key, value

Objects for each row would take four times the memory. A change copies the page, and decodes no row.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from librt.strings import BytesWriter, read_u32_be, write_u32_be
from mypy_extensions import i64, u32

from actcd.core.crc32c import checksum

if TYPE_CHECKING:
    from collections.abc import Iterable

_HEADER_BYTES: Final = 8


def pack(rows: Iterable[tuple[bytes, bytes]]) -> bytes:
    """Return the page of ascending *rows*."""
    page = BytesWriter()
    for key, value in rows:
        write_u32_be(page, u32(len(key)))
        write_u32_be(page, u32(len(value)))
        page.write(key)
        page.write(value)
    return page.getvalue()


def unpack(page: bytes) -> list[tuple[bytes, bytes]]:
    rows: list[tuple[bytes, bytes]] = []
    start: i64 = 0
    while start < len(page):
        key_end, end = _ends(page, start)
        rows.append((page[start + _HEADER_BYTES : key_end], page[key_end:end]))
        start = end
    return rows


def first_key(page: bytes) -> bytes:
    return page[_HEADER_BYTES : _ends(page, 0)[0]]


def value_of(page: bytes, key: bytes) -> bytes | None:
    start, end = _find(page, key)
    return None if start == end else page[start + _HEADER_BYTES + len(key) : end]


def with_row(page: bytes, key: bytes, value: bytes | None) -> tuple[bytes, int]:
    """Set *key*, or delete it with None. Return the new page, and by how much the sum of its rows' CRCs has grown."""
    start, end = _find(page, key)
    row = b"" if value is None else pack([(key, value)])
    return b"".join([page[:start], row, page[end:]]), _crc_of(row) - _crc_of(page[start:end])


def crcs_sum(page: bytes) -> int:
    total = 0
    start: i64 = 0
    while start < len(page):
        end = _ends(page, start)[1]
        total += _crc_of(page[start:end])
        start = end
    return total


def divide(page: bytes, size_bytes: i64) -> list[bytes]:
    """Return pages of at most this size, or of one row."""
    parts: list[bytes] = []
    first: i64 = 0
    start: i64 = 0
    while start < len(page):
        end = _ends(page, start)[1]
        if start > first and end - first > size_bytes:
            parts.append(page[first:start])
            first = start
        start = end
    return [*parts, page[first:]]


def _find(page: bytes, key: bytes) -> tuple[i64, i64]:
    """Return start and end of the row of *key*. If there is none, both are the offset that it would have."""
    start: i64 = 0
    while start < len(page):
        key_end, end = _ends(page, start)
        own = page[start + _HEADER_BYTES : key_end]
        if own >= key:
            return start, end if own == key else start
        start = end
    return start, start


def _ends(page: bytes, start: i64) -> tuple[i64, i64]:
    """Return the ends of the key and of the value of the row at *start*."""
    key_end = start + _HEADER_BYTES + i64(read_u32_be(page, start))
    return key_end, key_end + i64(read_u32_be(page, start + 4))


def _crc_of(row: bytes) -> int:
    """Return the CRC of key and value; 0 for no row."""
    crc: int = checksum(row[_HEADER_BYTES:]) if row else 0
    return crc
