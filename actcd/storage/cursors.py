"""The iterators of the open snapshots, and how they outlast the closing of LevelDB.

LevelDB is closed and opened again after a failed write, and to shorten its bookkeeping. That ends its iterators. A
snapshot from after the last write shows the same rows as the reopened database, and gets a new iterator. An older one
has to end first, or its rows are copied to a file.
"""

from __future__ import annotations

from threading import Lock
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakValueDictionary

from actcd.storage.leveldb_scans import LAST_KEY, ended_early
from actcd.storage.row_file import RowFile

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from actcd.storage.gate import Gate
    from actcd.storage.row_file import Row

BLOCK_BYTES: Final = 16 << 10
"""Size of the rows that are copied at a time, and later read for a single one of them."""


class SnapshotCursor:
    """The iterator of one snapshot."""

    __slots__ = ("__weakref__", "copy", "moving", "rows", "writes_count")

    def __init__(self, rows: Any, writes_count: int) -> None:
        self.rows = rows
        self.moving = Lock()
        """Guards *rows*, whose position each read moves."""
        self.writes_count = writes_count
        """The number of writes that had ended before the iterator was created."""
        self.copy: RowFile | None = None
        """The rows that are copied so far. It becomes *rows* when it has all."""

    def needs_copy(self, writes_count: int) -> bool:
        """Whether its rows would be lost if the database were closed after this many writes."""
        return self.writes_count < writes_count and self.rows is not self.copy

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
                if copy.next_key <= LAST_KEY:
                    ended_early()
                self.rows = copy
                return
        copy.append(block)


class Cursors:
    """The cursors of one database that are in use."""

    def __init__(self, folder: Path, gate: Gate) -> None:
        self._folder = folder
        self._gate = gate
        self._open: WeakValueDictionary[int, SnapshotCursor] = WeakValueDictionary()
        self._copying = Lock()
        """Lets one thread at a time copy a block."""

    def add(self, rows: Any, writes_count: int) -> SnapshotCursor:
        """Return a cursor for the iterator *rows*. Call it on the thread that reopens the database."""
        cursor = SnapshotCursor(rows, writes_count)
        self._open[id(cursor)] = cursor
        return cursor

    def need_copies(self, writes_count: int) -> bool:
        """Whether the database has to stay open for any of them after this many writes."""
        return any(cursor.needs_copy(writes_count) for cursor in self._each())

    def copy_older(self, writes_count: int, check: Callable[[], None]) -> None:
        """Copy the rows of the iterators from before this many writes. Slow; reads continue.

        *check* is called before each block, and may raise an exception. The next call continues there.
        """
        for reference in self._open.valuerefs():
            while (cursor := reference()) is not None and cursor.needs_copy(writes_count):
                check()
                with self._gate, self._copying:
                    cursor.copy_block(self._folder)
                del cursor  # its snapshot may end during the copy

    def renew(self, iterator: Callable[[], Any]) -> None:
        """Give each cursor without a complete copy a new *iterator*. No thread may read at this time."""
        for cursor in self._each():
            if cursor.rows is not cursor.copy:
                cursor.rows = iterator()

    def _each(self) -> Iterator[SnapshotCursor]:
        return filter(None, [reference() for reference in self._open.valuerefs()])
