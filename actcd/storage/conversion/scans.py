"""Reads the LevelDB of an earlier layout, which is too large for memory, and has no checksum of its rows.

LevelDB's iterators skip damaged blocks, and plyvel reports that only with the next row that they find. So the database
has a last row, and a scan that ends without reaching a row beyond its range has failed.
"""

from __future__ import annotations

from functools import partial
from itertools import chain, takewhile
from operator import gt
from typing import TYPE_CHECKING, Final, NoReturn

from actcd.storage import plyvel

if TYPE_CHECKING:
    from collections.abc import Iterator

LAST_KEY: Final = b"\xff"
"""Key of the last row."""


def get(database: plyvel.DB, key: bytes) -> bytes | None:
    found: bytes | None = database.get(key, verify_checksums=True)
    return found


def scan(database: plyvel.DB, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Return the rows of a range below LAST_KEY as they are now."""
    rows = database.iterator(start=start, verify_checksums=True)
    return takewhile(partial(gt, (stop,)), chain(rows, iter(_ended_early, None)))


def _ended_early() -> NoReturn:
    raise plyvel.Error(b"a block of a table could not be read")
