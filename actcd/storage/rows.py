"""The rows of the store in memory: everything but its records.

Rows never change, so views and threads share them. A change makes new ones, which share all other pages
(storage/row_page.py).
"""

from __future__ import annotations

from bisect import bisect_right
from itertools import batched
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.storage.row_page import crcs_sum, divide, first_key, pack, unpack, value_of, with_row

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    Changes = Mapping[bytes, bytes | None]
    """None deletes a row."""

PAGE_BYTES_MAX = 1024
"""A larger page is divided into pages of two thirds of this size, or of one row."""
_FIRST_ROWS_PER_PAGE: Final = 20


class Rows(NamedTuple):
    starts: list[bytes]
    """The lowest key that belongs to each page."""
    pages: list[bytes]
    """Only the first may be empty."""
    checksum: int
    """The sum of the CRCs of all rows, so that a change needs only its own."""
    size_bytes: int

    def get(self, key: bytes) -> bytes | None:
        return value_of(self.pages[bisect_right(self.starts, key) - 1], key)

    def scan(self, start: bytes, stop: bytes | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Yield the rows of [start, stop) in order; without *stop*, up to the last."""
        for number in range(bisect_right(self.starts, start) - 1, len(self.pages)):
            for row in unpack(self.pages[number]):
                if stop is not None and row[0] >= stop:
                    return
                if row[0] >= start:
                    yield row

    def changed(self, changes: Changes) -> Rows:
        starts, pages, checksum, size_bytes = self.starts.copy(), self.pages.copy(), self.checksum, self.size_bytes
        for key, value in changes.items():
            number = bisect_right(starts, key) - 1
            page, difference = with_row(pages[number], key, value)
            checksum += difference
            size_bytes += len(page) - len(pages[number])
            pages[number] = page
            if len(page) > PAGE_BYTES_MAX:
                parts = _fitting(page)
                starts[number + 1 : number + 1], pages[number : number + 1] = map(first_key, parts[1:]), parts
            elif number and not page:
                del starts[number], pages[number]
        return Rows(starts, pages, checksum, size_bytes)


NO_ROWS: Final = Rows([b""], [b""], 0, 0)


def rows_of(ascending: Iterable[tuple[bytes, bytes]]) -> Rows:
    """Return these rows. That is several times faster than changed()."""
    pages = [part for some in batched(ascending, _FIRST_ROWS_PER_PAGE, strict=False) for part in _fitting(pack(some))]
    return Rows([b"", *map(first_key, pages[1:])], pages or [b""], sum(map(crcs_sum, pages)), sum(map(len, pages)))


def _fitting(page: bytes) -> list[bytes]:
    return divide(page, 2 * PAGE_BYTES_MAX // 3) if len(page) > PAGE_BYTES_MAX else [page]
