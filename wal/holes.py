"""Tells a hole in the synced part of a segment from a write that a crash has torn.

Both leave sectors of zeros. But a write with entries ends with its hard state, and is synced before the next write
begins. So if an entry, a hard state and any further record follow the zeros, that sync has covered the zeros, too.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.core.raft.entry_codec import decode_entry
from actcd.wal.errors import WalCorrupt
from actcd.wal.record import ENTRY, STATE, RecordReader

if TYPE_CHECKING:
    from actcd.wal.record import Record

_ENTRY_FRAME_BYTES_MIN: Final = 24


def was_synced(data: bytes, offset: int, *, commit: int, last_index: int) -> bool:
    """Return whether later records prove that the invalid one at *offset* of the segment *data* was synced.

    *commit* and *last_index* describe the log before it. Only entries that can continue that log count, because a
    client's value may contain a copy of another log.
    """
    reader = RecordReader("", data, None)
    reader.offset = offset
    while (record := reader.skip_to_entry()) is not None:
        index_max = last_index + 1 + (record.offset - offset) // _ENTRY_FRAME_BYTES_MIN
        with suppress(ValueError, WalCorrupt):
            if commit < decode_entry(record.data).index <= index_max and _has_next_write(reader, record):
                return True
    return False


def _has_next_write(reader: RecordReader, entry: Record) -> bool:
    """Return whether valid records lead from *entry* to the start of a later write. Raises WalCorrupt."""
    record: Record | None = entry
    while record is not None and record.kind == ENTRY:
        record = reader.next()
    return record is not None and record.kind == STATE and reader.next() is not None
