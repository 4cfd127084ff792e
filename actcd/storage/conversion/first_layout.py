"""Copies the records of a store of layout 1, which had them as rows of LevelDB, to record files.

Releases up to 0.9.0 marked such a store as layout 2, and added later records to the record log. The old rows of such a
*mixed* store are copied in the same way. The files count once storage/conversion/second_layout.py has named them.

Layout 1 was written beside open LevelDB snapshots. A merge of LevelDB 1.22 and 1.23 can then write a deletion and the
deleted value to two tables, and if a later merge drops only the deletion, the value is back. The layout stored each
version in its record, in the history of its key and, if it was live, under the key. LevelDB never loses a value, so a
version that is missing in one of these places was deleted.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.backend import batches
from actcd.core.mvcc.data_size import size_of_record
from actcd.core.mvcc.key_encoding import APPLIED_INDEX, LAYOUT, RECORDS, TOMBSTONE, after, place_of_key, record_start
from actcd.core.mvcc.record import key_of
from actcd.core.progress import ReportProgress, counted
from actcd.files.filesystem import DISK
from actcd.storage.conversion.scans import get, scan
from actcd.storage.leveldb_errors import disk_full
from actcd.storage.leveldb_opening import opening_bytes
from actcd.storage.records.index import BYTES_PER_FRAME
from actcd.storage.records.log import RecordLog
from actcd.storage.schema import VERSION_KEY

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.storage import plyvel
    from actcd.storage.records.log import FrameBatch
    from actcd.storage.records.segment import RecordSegment

CHECK_MARK: Final[bytes] = LAYOUT + b"unchecked"
"""Written by releases up to 0.9.0 with the number 2, and deleted when they had removed the rows that had come back."""
_REBUILD_MARK: Final = LAYOUT + b"doubted"
"""With this row, the live rows and the histories may be incomplete."""
_LIVE: Final = b"c"
_HISTORY: Final = b"k"
_FIRST_KEY: Final = re.compile(rb"^ \d+:\d+\['(.*?)' @ \d+ : 1 \.\. ", re.MULTILINE)
"""A table that starts with a value, in LevelDB's list of tables."""
_ESCAPED: Final = re.compile(rb"\\x([0189a-f][0-9a-f]|7f)")
"""The list escapes the bytes that are not printable ASCII."""


def _is_unchecked(database: plyvel.DB) -> bool:
    """Return whether the store may have deleted rows that have come back."""
    return get(database, VERSION_KEY) == b"1" or get(database, CHECK_MARK) is not None


def has_applied_index(database: plyvel.DB) -> bool:
    return any(get(database, APPLIED_INDEX) or b"")


def prepare(database: plyvel.DB) -> None:
    """Delete each deleted key again whose old value starts a table.

    A merge of only the table before it would drop the first deletion. LevelDB merges a new one with both tables.
    """
    if _is_unchecked(database):
        for shown in _FIRST_KEY.findall(database.get_property(b"leveldb.sstables")):
            # Backslashes are not escaped, so the key may also be the text itself.
            for key in {shown, _ESCAPED.sub(lambda found: bytes([int(found[1], 16)]), shown)}:
                if get(database, key) is None:
                    database.delete(key)


def records_bytes(database: plyvel.DB, log: RecordLog, progress: ReportProgress) -> int:
    """Return the space that the copies need; 0 if no record is a row."""
    records = counted(_old_records(database, log), progress, "records measured")
    return sum(size_of_record(place_of_key(at)[1], len(kv)) + BYTES_PER_FRAME for at, kv in records)


def _old_records(database: plyvel.DB, log: RecordLog) -> Iterator[tuple[bytes, bytes]]:
    """Yield the records that are rows. A row that is not older than the record log was deleted, and has come back.

    Each batch has an iterator of its own. A lasting one would keep all tables that LevelDB merges meanwhile.
    """
    segments = log.segments
    start, stop = RECORDS, record_start(segments[0].first) if segments else after(RECORDS)
    while some := next(batches(scan(database, start, stop))):
        yield from some
        start = some[-1][0] + b"\x00"


def copy_records(database: plyvel.DB, log: RecordLog, size_bytes: int, progress: ReportProgress) -> list[RecordSegment]:
    """Write the old records, which need *size_bytes*, to new files, and return these. Raises OSError."""
    directory = log.folder.parent
    if DISK.free_bytes(directory) < size_bytes + opening_bytes(directory):
        raise disk_full(directory)
    records = counted(_old_records(database, log), progress, "records converted")
    has_derived_rows = get(database, _REBUILD_MARK) is None and has_applied_index(database)
    if has_derived_rows and _is_unchecked(database):
        records = ((at, kv) for at, kv in records if not _was_deleted(database, at, kv))
    # The files are synced even for a member that never syncs, because they replace its only copy of old data.
    copies = RecordLog(log.folder, [], durable=True, last_number=log.next_number())
    try:
        for some in batches(records):
            frames: list[FrameBatch] = []
            for at, kv in some:
                copies.add(frames, at, kv)
            for each in frames:
                copies.write(each)
    except OSError:
        log.tidy()  # deletes the new files
        raise
    copies.finish_last()
    return copies.segments


def _was_deleted(database: plyvel.DB, at: bytes, kv: bytes) -> bool:
    key, (main, place) = key_of(kv), place_of_key(at)
    history = _HISTORY + key.replace(b"\x00", b"\x00\xff") + b"\x00\x00"
    if get(database, history + main.to_bytes(8) + (place >> 1).to_bytes(4)) is None:
        return True
    if get(database, _LIVE + key) is not None:
        return False
    newest = next(database.iterator(prefix=history, reverse=True, include_key=False, verify_checksums=True))
    return bool(newest != TOMBSTONE)  # its deletion was compacted, and so was its whole history
