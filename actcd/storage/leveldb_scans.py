"""Scans of LevelDB's rows that cannot end early without an error.

LevelDB's iterators skip unreadable blocks, and plyvel reports that only with the next row that they find. So the store
has a first and a last row, and a scan that ends without reaching a row beyond its range has failed.
"""

from __future__ import annotations

from functools import partial
from itertools import chain, takewhile
from operator import gt
from typing import TYPE_CHECKING, Any, Final, NoReturn

from actcd.storage import plyvel

if TYPE_CHECKING:
    from collections.abc import Iterator

LAST_KEY: Final = b"\xff"
"""Key of the last row."""
BEHIND_LAST_KEY: Final = b"\xff" * 8


def ended_early() -> NoReturn:
    raise plyvel.Error(b"a block of a table could not be read")


def rows_between(database: plyvel.DB, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Return the rows of a range as they are now."""
    return _below((min(stop, LAST_KEY),), database.iterator(start=min(start, LAST_KEY), verify_checksums=True))


def keys_between(database: plyvel.DB, start: bytes, stop: bytes) -> Iterator[bytes]:
    """Like rows_between(), for the keys. It leaves LevelDB's cache to reads that need values."""
    keys = database.iterator(start=min(start, LAST_KEY), include_value=False, fill_cache=False, verify_checksums=True)
    return _below(min(stop, LAST_KEY), keys)


def _below(bound: Any, items: Iterator[Any]) -> Iterator[Any]:
    return takewhile(partial(gt, bound), chain(items, iter(ended_early, None)))
