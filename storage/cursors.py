"""The iterators of the open snapshots, and how they outlast the closing of LevelDB.

After a failed write, LevelDB has to be closed and opened again, which ends its iterators. A snapshot from after the
failure shows the same rows as the reopened database, and gets a new iterator. The rows of an older one are copied to a
file first.
"""

from __future__ import annotations

from threading import Lock
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakValueDictionary

from actcd.storage.row_file import RowFile

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from actcd.storage.gate import Gate
    from actcd.storage.row_file import Row

BLOCK_BYTES: Final = 16 << 10
"""Size of the rows that are copied at a time, and later read for a single one of them."""


class Cursor:
    """The iterator of one snapshot."""

    __slots__ = ("__weakref__", "copy", "is_current", "moving", "rows")

    def __init__(self, rows: Any, *, is_current: bool) -> None:
        self.rows = rows
        self.moving = Lock()
        """Guards *rows*, whose position each read moves."""
        self.is_current = is_current
        """Whether the database accepts no writes any more, and has exactly these rows."""
        self.copy: RowFile | None = None
        """The rows that are copied so far. It becomes *rows* when it has all."""

    @property
    def needs_copy(self) -> bool:
        """Whether its rows would be lost if the database were closed."""
        return not self.is_current and self.rows is not self.copy

    def copy_block(self, folder: Path) -> None:
        """Copy the next rows to a file in *folder*. After an OSError, it can be called again."""
        copy = self.copy = self.copy or RowFile(folder)
        block: list[Row] = []
        size_bytes = 0
        with self.moving:
            self.rows.seek(copy.next_key)
            for row in self.rows:
                block.append(row)
                size_bytes += len(row[0]) + len(row[1])
                if size_bytes >= BLOCK_BYTES:
                    break
            if not block:
                self.rows = copy
                return
        copy.append(block)


class Cursors:
    """The cursors of one database that are in use."""

    def __init__(self, folder: Path, gate: Gate) -> None:
        self._folder = folder
        self._gate = gate
        self._open: WeakValueDictionary[int, Cursor] = WeakValueDictionary()

    def add(self, rows: Any, *, is_current: bool) -> Cursor:
        """Return a cursor for the iterator *rows*. Call it on the thread that reopens the database."""
        cursor = Cursor(rows, is_current=is_current)
        self._open[id(cursor)] = cursor
        return cursor

    @property
    def need_copies(self) -> bool:
        """Whether the database has to stay open for any of them."""
        return any(cursor.needs_copy for cursor in self._each())

    def copy_older(self, check: Callable[[], None]) -> None:
        """Copy the rows that only the iterators have. Slow; reads continue.

        *check* is called before each block, and may raise an exception. The next call continues there.
        """
        for reference in self._open.valuerefs():
            while (cursor := reference()) is not None and cursor.needs_copy:
                check()
                with self._gate:
                    cursor.copy_block(self._folder)
                del cursor  # its snapshot may end during the copy

    def renew(self, iterator: Callable[[], Any]) -> None:
        """Give the current cursors an *iterator* of the reopened database. No thread may read at this time."""
        for cursor in self._each():
            if cursor.is_current:
                cursor.rows, cursor.is_current = iterator(), False

    def _each(self) -> Iterator[Cursor]:
        return filter(None, [reference() for reference in self._open.valuerefs()])
