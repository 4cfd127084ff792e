"""The saved index: a copy of the key index that spares a start most records.

It is only a cache. A row of the store names the file and its checksum. That row is written after the changes that the
file describes, and is deleted with them. So whatever index the row names is that of an earlier state of the same store,
which core/mvcc/index/deriving.py brings up to date.

The file consists of pieces: a head, the block lists, and the chunks of the history. Numbers are in the machine's byte
order. The head begins with FORMAT, so a change of the format needs no conversion.
"""

from __future__ import annotations

import marshal
from struct import Struct
from typing import TYPE_CHECKING, Final

from librt.vecs import vec
from mypy_extensions import i64

from actcd.core.mvcc.index.block_list import BlockList
from actcd.core.mvcc.index.key_block import Block
from actcd.core.mvcc.index.key_index import RECORD_COST_BYTES, KeyIndex
from actcd.core.mvcc.index.replacements import CHUNK_ENTRIES, Replacements
from actcd.core.mvcc.index.row_block import RowBlock
from actcd.core.mvcc.key_encoding import LAYOUT

if TYPE_CHECKING:
    from collections.abc import Iterator

SAVED_INDEX: Final = LAYOUT + b"index"
"""Key of the row that names the saved index."""
REBUILD_MARK: Final = LAYOUT + b"doubted"
"""A row with this key makes the next start ignore the saved index, because a check has found the index wrong."""
FORMAT: Final = 1
_HEAD: Final = Struct("=10q")

UNSAVED_BYTES_MIN = 32 << 20
"""A running member saves no index for records that cost less, such as 15,000 small ones."""
UNSAVED_PER_SAVED_BYTE: Final = 4
"""It saves the index when the records that a start would read cost this multiple of the index's size. So saving takes
the same small share of the work at any size."""
_STOP_FACTOR: Final = 8
"""A stop saves it for this many times fewer records, which take as long to read as the index takes to write."""
_SHRINKAGE_DIVISOR: Final = 64


def is_due(index: KeyIndex, *, is_stopping: bool = False) -> bool:
    """Return whether *index* is worth saving. It also is if a compaction has made it much smaller."""
    if index.saved_bytes > 2 * index.size_bytes + UNSAVED_BYTES_MIN // _SHRINKAGE_DIVISOR:
        return True
    unsaved_bytes = index.unsaved_bytes * (_STOP_FACTOR if is_stopping else 1)
    return unsaved_bytes >= max(UNSAVED_BYTES_MIN, UNSAVED_PER_SAVED_BYTE * index.size_bytes)


def forget_saved(index: KeyIndex) -> None:
    """Record that the saved index is deleted."""
    if index.saved_bytes:
        index.unsaved_bytes += RECORD_COST_BYTES * (index.stored_count + len(index.history))
        index.saved_bytes = 0


def encode_index(index: KeyIndex, compacted: int) -> Iterator[bytes]:
    """Yield the pieces of an *index* that does not change. The store's last finished compaction was at *compacted*."""
    history = index.history
    totals = index.revision, index.live_count, index.live_bytes, index.stored_count, index.stored_bytes
    yield _HEAD.pack(FORMAT, compacted, len(index.block_lists), history.first, history.end, *totals)
    for block_list in index.block_lists:
        rows = [(bytes(block.numbers), block.live_count, block.churned_at) for block in block_list.rows]
        yield marshal.dumps((block_list.starts, block_list.blocks, rows))
    for chunk in history.chunks[: _chunks_count(history.first, history.end)]:  # the store may have added more
        yield bytes(chunk)


def decode_index(pieces: Iterator[bytes]) -> tuple[KeyIndex, int]:
    """Return the arguments of encode_index(). Raises ValueError for another format; *pieces* may raise it, too."""
    head = next(pieces)
    if len(head) != _HEAD.size or _numbers(head)[0] != FORMAT:
        raise ValueError("another version of actcd has written it")
    index = KeyIndex()
    _, compacted, lists_count, first, end, *totals = _HEAD.unpack(head)
    index.revision, index.live_count, index.live_bytes, index.stored_count, index.stored_bytes = totals
    index.replace_lists(0, 1, [_block_list(next(pieces), index.owner) for _ in range(lists_count)])
    index.history = Replacements([_numbers(piece) for piece in pieces], first, end)
    index.saved_bytes = index.size_bytes
    return index, compacted


def _block_list(piece: bytes, owner: object) -> BlockList:
    starts, blocks, rows = marshal.loads(piece)  # noqa: S302 - its checksum is verified
    row_blocks = [RowBlock(_numbers(data), live_count, churned_at, owner) for data, live_count, churned_at in rows]
    return BlockList.counted(Block(starts), blocks, row_blocks, owner)


def _numbers(data: bytes) -> vec[i64]:
    return vec[i64](memoryview(data).cast("q"))


def _chunks_count(first: int, end: int) -> int:
    return (end + CHUNK_ENTRIES - 1) // CHUNK_ENTRIES - first // CHUNK_ENTRIES
