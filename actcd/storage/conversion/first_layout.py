"""Copies the records of a store of layout 1, which had them as rows of LevelDB, to record files.

Releases up to 0.9.0 marked such a store as layout 2, and added later records to the record log. The old rows of such a
*mixed* store are copied in the same way. The files count once storage/conversion/second_layout.py has named them.

Layout 1 was written beside open LevelDB snapshots, so deleted rows may have come back (storage/leveldb.py). It stored
each version in its record, in the history of its key and, if it was live, under the key. LevelDB never loses a value,
so a version that is missing in one of these places was deleted.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.backend import batches
from actcd.core.mvcc.data_size import size_of_record
from actcd.core.mvcc.key_encoding import LAYOUT, RECORDS, TOMBSTONE, after, place_of_key, record_start
from actcd.core.mvcc.record import key_of
from actcd.files.filesystem import DISK
from actcd.storage.leveldb_opening import opening_bytes
from actcd.storage.leveldb_writer import disk_full
from actcd.storage.records.index import BYTES_PER_FRAME
from actcd.storage.records.log import RecordLog
from actcd.storage.schema import VERSION_KEY, is_unfinished

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from actcd.storage.leveldb import LevelDbBackend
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


def _is_unchecked(backend: LevelDbBackend) -> bool:
    """Return whether the store may have deleted rows that have come back."""
    return backend.get(VERSION_KEY) == b"1" or backend.get(CHECK_MARK) is not None


def prepare(backend: LevelDbBackend) -> None:
    """Delete each deleted key again whose old value starts a table.

    A merge of only the table before it would drop the first deletion. LevelDB merges a new one with both tables.
    """
    if _is_unchecked(backend):
        database = backend.database
        for shown in _FIRST_KEY.findall(database.get_property(b"leveldb.sstables")):
            # Backslashes are not escaped, so the key may also be the text itself.
            for key in {shown, _ESCAPED.sub(lambda found: bytes([int(found[1], 16)]), shown)}:
                if database.get(key, verify_checksums=True) is None:
                    database.delete(key)


def records_bytes(backend: LevelDbBackend) -> int:
    """Return the space that the copies need; 0 if no record is a row."""
    return sum(size_of_record(place_of_key(at)[1], len(kv)) + BYTES_PER_FRAME for at, kv in _old_records(backend))


def _old_records(backend: LevelDbBackend) -> Iterator[tuple[bytes, bytes]]:
    """Yield the records that are rows. A row that is not older than the record log was deleted, and has come back.

    Each batch has an iterator of its own. A lasting one would keep all tables that LevelDB merges meanwhile.
    """
    segments = backend.log.segments
    start, stop = RECORDS, record_start(segments[0].first) if segments else after(RECORDS)
    while some := next(batches(backend.scan_rows(start, stop))):
        yield from some
        start = some[-1][0] + b"\x00"


def copy_records(backend: LevelDbBackend, directory: Path, size_bytes: int) -> list[RecordSegment]:
    """Write the old records, which need *size_bytes*, to new files, and return these. Raises OSError."""
    if DISK.free_bytes(directory) < size_bytes + opening_bytes(directory):
        raise disk_full(directory)
    records = _old_records(backend)
    has_derived_rows = backend.get(_REBUILD_MARK) is None and not is_unfinished(backend)
    if has_derived_rows and _is_unchecked(backend):
        records = ((at, kv) for at, kv in records if not _was_deleted(backend, at, kv))
    # The files are synced even for a member that never syncs, because they replace its only copy of old data.
    log = RecordLog(backend.log.folder, [], durable=True, last_number=backend.log.next_number())
    try:
        for some in batches(records):
            frames: list[FrameBatch] = []
            for at, kv in some:
                log.add(frames, at, kv)
            for each in frames:
                log.write(each)
    except OSError:
        backend.log.tidy()  # deletes the new files
        raise
    log.finish_last()
    return log.segments


def _was_deleted(backend: LevelDbBackend, at: bytes, kv: bytes) -> bool:
    key, (main, place) = key_of(kv), place_of_key(at)
    history = _HISTORY + key.replace(b"\x00", b"\x00\xff") + b"\x00\x00"
    if backend.get(history + main.to_bytes(8) + (place >> 1).to_bytes(4)) is None:
        return True
    if backend.get(_LIVE + key) is not None:
        return False
    newest = next(backend.database.iterator(prefix=history, reverse=True, include_key=False, verify_checksums=True))
    return bool(newest != TOMBSTONE)  # its deletion was compacted, and so was its whole history
