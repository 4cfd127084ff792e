"""All keys that have a record, each with a row for its latest change, and their history.

A deleted key stays until a compaction. So the index answers for every revision: most rows answer by themselves, and
only one that is newer than the revision leads into the history. Belongs to the store's thread; any thread may read a
copy.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from librt.vecs import vec
from mypy_extensions import i64

from actcd.core.mvcc.index.key_block import key_size
from actcd.core.mvcc.index.key_tree import Cursor, KeyTree
from actcd.core.mvcc.index.replacements import ENTRY_BYTES, Replacements
from actcd.core.mvcc.index.row_block import (
    CREATE_REVISION,
    LEASE,
    LINK,
    MAIN,
    NO_LINK,
    PLACE,
    ROW_BYTES,
    VERSION,
    WIDTH,
    RowBlock,
)
from actcd.core.mvcc.key_encoding import FROM_KEY

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.core.mvcc.index.block_list import BlockList

RECORD_COST_BYTES: Final = 2048
"""Adding a record to the index takes about as long as reading this many bytes of records."""


class Reads:
    """Whether keys were read. All views of a store share it, on any threads."""

    __slots__ = ("has_any",)

    def __init__(self) -> None:
        self.has_any = False


class KeyIndex(KeyTree):
    """Changes are added in the order of their revisions."""

    __slots__ = (
        "history",
        "live_bytes",
        "live_count",
        "reads",
        "revision",
        "saved_bytes",
        "stored_bytes",
        "unsaved_bytes",
    )

    def __init__(self) -> None:
        super().__init__([RowBlock(vec[i64](), 0, 0, None)])
        self.history = Replacements([], 0, 0)
        self.reads = Reads()
        self.revision: i64 = 0
        """The main revision of the latest change. Its transaction may not have ended."""
        self.live_count = self.live_bytes = self.stored_bytes = 0
        """The number and the total length of the live keys, and the length of all keys."""
        self.saved_bytes = self.unsaved_bytes = 0
        """The size_bytes of the saved index (core/mvcc/index/saving.py), and the cost of the records that it lacks."""

    @property
    def size_bytes(self) -> int:
        """The approximate size in memory. Keys with a common prefix take less."""
        return self.stored_bytes + ROW_BYTES * self.stored_count + ENTRY_BYTES * len(self.history)

    def copy(self) -> KeyIndex:
        """Return a copy for reading. It takes microseconds, because it shares what does not change."""
        copied = self.history_copy()
        self.share_with(copied)
        copied.live_count, copied.live_bytes, copied.stored_bytes = self.live_count, self.live_bytes, self.stored_bytes
        return copied

    def history_copy(self) -> KeyIndex:
        """Return a copy without keys. Unlike after copy(), no block has to be copied before its next change."""
        copied = KeyIndex()
        copied.history, copied.reads, copied.revision = self.history.copy(), self.reads, self.revision
        return copied

    def bounds(self, key: bytes, range_end: bytes) -> tuple[Cursor, Cursor]:
        """Return start and stop of [key, range_end), with the special meanings of a request's range_end."""
        stop = self.end() if range_end == FROM_KEY else self.locate(range_end or key + b"\x00")
        return self.locate(key), stop

    def change_at(self, cursor: Cursor, revision: i64) -> tuple[i64, i64]:
        """Return main revision and place of the last change up to *revision* of the key at *cursor*.

        The place is odd unless the key was live then.
        """
        rows, row = row_of(cursor)
        if rows[row + MAIN] <= revision:
            return rows[row + MAIN], rows[row + PLACE]
        at = self.history.first_after(rows[row + LINK], revision)
        if at == NO_LINK:
            return 0, 1
        return self.history.replaced(at)

    def numbers_at(self, cursor: Cursor, revision: i64) -> tuple[i64, i64, i64]:
        """Return create revision, version and lease of the key at *cursor*, which was live at *revision*.

        The version is 0 if only the record has them, because the key was deleted and created again since.
        """
        rows, row = row_of(cursor)
        create_revision, version = rows[row + CREATE_REVISION], rows[row + VERSION]
        if rows[row + MAIN] <= revision:
            return create_revision, version, rows[row + LEASE]
        if create_revision > revision:
            return 0, 0, 0
        history, latest = self.history, rows[row + LINK]
        at = history.first_after(latest, revision)
        later_puts_count = history.depth(latest) - history.depth(at) + 1 - (rows[row + PLACE] & 1)
        return create_revision, version - later_puts_count, history.replaced_lease(at)

    def find(self, key: bytes, revision: i64) -> tuple[i64, i64]:
        """Like change_at(), for any *key*."""
        cursor = self.locate(key)
        if not cursor.is_found:
            return 0, 1
        return self.change_at(cursor, revision)

    def add(self, cursor: Cursor, key: bytes, main: i64, place: i64, numbers: tuple[i64, i64, i64], size: int) -> None:
        """Add a change of the *key* that locate() has found or missed, with a record of this *size*.

        *numbers* are the create revision, the version and the lease of a put.
        """
        if not cursor.is_found:
            self.own(cursor).own_rows(cursor.at).insert(cursor.slot)
        rows, row = self._change(cursor, main, place, len(key), size)
        if not (place & 1 and cursor.is_found):
            rows[row + CREATE_REVISION], rows[row + VERSION], rows[row + LEASE] = numbers
        if not cursor.is_found:
            self.stored_bytes += len(key)
            self.insert(cursor, key)

    def delete(self, cursor: Cursor, main: i64, place: i64) -> int:
        """Add the tombstone of the live key at *cursor*, which stays valid. Return the length of that key."""
        length = key_size(cursor.block_list.blocks[cursor.at], cursor.slot)
        self._change(cursor, main, place, length, length)
        return length

    def _change(self, cursor: Cursor, main: i64, place: i64, key_bytes: int, size: int) -> tuple[vec[i64], i64]:
        block_list = self.own(cursor)
        block = block_list.own_rows(cursor.at)
        rows, row = block.numbers, i64(cursor.slot) * WIDTH
        gained = (rows[row + PLACE] & 1) - (place & 1)
        if gained:
            self._count_live(block_list, block, gained, key_bytes)
            block.churned_at = block_list.churned_at = main
        if rows[row + MAIN] or place & 1:
            rows[row + LINK] = self.history.add(main, place, rows, row)
        rows[row + MAIN], rows[row + PLACE] = main, place
        self.revision = main
        self.unsaved_bytes += size + RECORD_COST_BYTES
        return rows, row

    def drop_run(self, cursor: Cursor, is_gone: Callable[[Cursor], bool]) -> Cursor:
        """Remove the key at *cursor*, and the next ones of its block as long as they are gone, too.

        A key is gone if none of its records is left. Return the cursor of the following key.
        """
        block_list, key, first = self.own(cursor), cursor.key, cursor.slot
        block, keys = block_list.own_rows(cursor.at), block_list.blocks[cursor.at]
        while cursor.slot == first or (cursor.slot < block_list.counts[cursor.at] and is_gone(cursor)):
            length = key_size(keys, cursor.slot)
            self.stored_bytes -= length
            if block.count_live(cursor.slot, cursor.slot + 1):
                self._count_live(block_list, block, -1, length)
            cursor.slot += 1
        count, cursor.slot = cursor.slot - first, first
        self.remove_at(cursor, count)
        return self.locate(key)

    def _count_live(self, block_list: BlockList, block: RowBlock, gained: i64, key_bytes: int) -> None:
        block.live_count += gained
        block_list.live_count += gained
        self.live_count += int(gained)
        self.live_bytes += int(gained) * key_bytes

    def attached(self) -> Iterator[tuple[int, bytes]]:
        """Yield (lease id, key) of every live key that has a lease. The index must not change meanwhile."""
        cursor = self.locate(b"")
        while cursor.reach_key():
            rows, row = row_of(cursor)
            if rows[row + LEASE] and not rows[row + PLACE] & 1:
                yield int(rows[row + LEASE]), cursor.key
            cursor.slot += 1


def row_of(cursor: Cursor) -> tuple[vec[i64], i64]:
    """Return the numbers of the block at *cursor*, and the offset of its row in them."""
    return cursor.block_list.rows[cursor.at].numbers, i64(cursor.slot) * WIDTH
