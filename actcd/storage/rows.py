"""The rows of the store in memory: everything but its records.

Rows never change, so views and threads share them. A change makes new ones, which share all other pages. A page is a
marshalled dictionary, because objects for each row would take four times the memory.
"""

from __future__ import annotations

import marshal
from bisect import bisect_right
from collections import defaultdict
from itertools import batched
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core import crc32c

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    Changes = Mapping[bytes, bytes | None]
    """None deletes a row."""

PAGE_BYTES_MAX = 1024
"""A larger page is divided into pages of half this size, or of one row. Each change decodes and encodes its page."""
_FIRST_ROWS_PER_PAGE: Final = 20
_ROW_OVERHEAD_BYTES: Final = 10
_MARSHAL_VERSION: Final = 2
"""Later versions store equal objects once, so that the size of a page would not be that of its rows."""


class Rows(NamedTuple):
    starts: list[bytes]
    """The lowest key that belongs to each page."""
    pages: list[bytes]
    """Only the first may be empty."""
    checksum: int
    """The sum of the CRCs of all rows, so that a change needs only its own."""
    size_bytes: int

    def get(self, key: bytes) -> bytes | None:
        return _decode(self.pages[bisect_right(self.starts, key) - 1]).get(key)

    def scan(self, start: bytes, stop: bytes | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Yield the rows of [start, stop) in order; without *stop*, up to the last."""
        for number in range(bisect_right(self.starts, start) - 1, len(self.pages)):
            for row in sorted(_decode(self.pages[number]).items()):
                if stop is not None and row[0] >= stop:
                    return
                if row[0] >= start:
                    yield row

    def changed(self, changes: Changes) -> Rows:
        by_page: dict[int, dict[bytes, bytes | None]] = defaultdict(dict)
        for key, value in changes.items():
            by_page[bisect_right(self.starts, key) - 1][key] = value
        starts, pages, checksum, size_bytes = self.starts.copy(), self.pages.copy(), self.checksum, self.size_bytes
        for number in sorted(by_page, reverse=True):  # a change of the lists moves only later pages
            page = _decode(pages[number])
            checksum += _change(page, by_page[number])
            parts = _encode(starts[number], page) if page or not number else {}
            size_bytes += sum(map(len, parts.values())) - len(pages[number])
            starts[number : number + 1], pages[number : number + 1] = parts, parts.values()
        return Rows(starts, pages, checksum, size_bytes)


def rows_of(ascending: Iterable[tuple[bytes, bytes]]) -> Rows:
    """Return these rows. That takes a third of the time of changed()."""
    pages, checksum = _encode(b"", {}), 0
    for number, some in enumerate(batched(ascending, _FIRST_ROWS_PER_PAGE, strict=False)):
        page = dict(some)
        checksum += sum(map(crc32c.checksum, page.values(), map(crc32c.checksum, page), strict=True))
        pages |= _encode(some[0][0] if number else b"", page)
    return Rows(list(pages), list(pages.values()), checksum, sum(map(len, pages.values())))


def _change(page: dict[bytes, bytes], changes: Changes) -> int:
    """Apply *changes* to *page*, and return the difference of the checksum."""
    difference = 0
    for key, value in changes.items():
        of_key = crc32c.checksum(key)
        if (old := page.pop(key, None)) is not None:
            difference -= crc32c.checksum(old, of_key)
        if value is not None:
            page[key] = value
            difference += crc32c.checksum(value, of_key)
    return difference


def _encode(start: bytes, page: dict[bytes, bytes]) -> dict[bytes, bytes]:
    """Encode *page*, in several parts if it is too large. Map the lowest key of each part to its bytes."""
    whole = marshal.dumps(page, _MARSHAL_VERSION)
    if len(whole) <= PAGE_BYTES_MAX:
        return {start: whole}
    parts: dict[bytes, dict[bytes, bytes]] = defaultdict(dict)
    size_bytes = 0
    for key in sorted(page):
        row_bytes = len(key) + len(page[key]) + _ROW_OVERHEAD_BYTES
        if size_bytes and size_bytes + row_bytes > PAGE_BYTES_MAX // 2:
            start, size_bytes = key, 0
        parts[start][key] = page[key]
        size_bytes += row_bytes
    return {first: marshal.dumps(part, _MARSHAL_VERSION) for first, part in parts.items()}


def _decode(page: bytes) -> dict[bytes, bytes]:
    decoded: dict[bytes, bytes] = marshal.loads(page)  # noqa: S302 - this process has encoded it
    return decoded


NO_ROWS: Final = rows_of([])
