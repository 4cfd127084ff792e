"""Converts a store of layout 2, which described its keys by rows of LevelDB, and marked each removed record by a row.

The record files stay as they are. LevelDB is replaced in one step (storage/conversion/replacement.py) by a small
database with the new manifest and the buckets. Until then, the old store is whole, and the next opening begins again.
"""

from __future__ import annotations

from itertools import batched, islice
from struct import Struct
from typing import TYPE_CHECKING, Final

from librt.vecs import vec
from mypy_extensions import i64

from actcd.core.alarms.needed_space import MARGIN_BYTES
from actcd.core.mvcc.key_encoding import LAYOUT, RECORDS, after, place_of_key
from actcd.core.progress import ReportProgress, counted
from actcd.core.sizes import human_size
from actcd.files.errors import DISK_FULL_ERRNOS
from actcd.storage.conversion import first_layout
from actcd.storage.conversion.replacement import replace_database
from actcd.storage.conversion.scans import LAST_KEY, get, scan
from actcd.storage.leveldb_files import files_bytes
from actcd.storage.records.garbage import NO_GARBAGE
from actcd.storage.records.manifest import MANIFEST, MANIFEST_END, ManifestRow
from actcd.storage.rows import NO_ROWS
from actcd.storage.schema import LAYOUT_VERSION, VERSION_KEY, StorageError

if TYPE_CHECKING:
    from actcd.storage import plyvel
    from actcd.storage.records.log import RecordLog
    from actcd.storage.rows import Rows

_DROPPED: Final = (LAYOUT + b"block", LAYOUT + b"doubted", LAYOUT + b"record", first_layout.CHECK_MARK)
"""Prefixes of the rows that describe the old store."""
_REMOVED: Final = b"1"
"""Prefix of the marks, whose keys end like those of their records."""
_DERIVED: Final = b"a"
"""The rows from here on describe keys."""
_MANIFEST_ROW: Final = Struct(">QIII")
_MARKS_AT_A_TIME: Final = 100_000
_MERGED_BYTES_MAX: Final = 128 << 20
"""Allowance for a background merge of the old LevelDB, in the free space that the error of a full disk advises."""


def prepare(database: plyvel.DB) -> tuple[Rows, list[ManifestRow]]:
    """Return what the checks of a start read: the rows, and the files without their removed records."""
    if get(database, LAST_KEY) is None:
        database.put(LAST_KEY, b"")
    first_layout.prepare(database)
    rows = _kept_rows(database)
    if not first_layout.has_applied_index(database):  # one record shows that the store is unfinished, and not empty
        rows.update(islice(scan(database, RECORDS, after(RECORDS)), 1))
    files = [_MANIFEST_ROW.unpack(row) for _, row in scan(database, MANIFEST, MANIFEST_END)]
    return NO_ROWS.changed(rows), [ManifestRow(first, number, end, NO_GARBAGE) for first, number, end, _ in files]


def _kept_rows(database: plyvel.DB) -> dict[bytes, bytes]:
    rows = {key: value for key, value in scan(database, b"", _REMOVED) if not key.startswith(_DROPPED)}
    return rows | dict(scan(database, after(_REMOVED), _DERIVED))


def convert(database: plyvel.DB, log: RecordLog, progress: ReportProgress) -> None:
    """Close and convert the prepared *database*. Its *log* must be tidy. Raises StorageError or OSError."""
    directory, copied_bytes = log.folder.parent, first_layout.records_bytes(database, log, progress)
    advised_bytes = copied_bytes + min(files_bytes(directory, "*.ldb"), _MERGED_BYTES_MAX) + MARGIN_BYTES
    rows = _kept_rows(database) | {VERSION_KEY: b"%d" % LAYOUT_VERSION}
    _set_bits(database, log, progress)
    try:
        copies = first_layout.copy_records(database, log, copied_bytes, progress) if copied_bytes else []
        for segment in (*copies, *log.segments):
            rows.update(segment.row().encode())
        database.close()
        replace_database(directory, rows.items())
    except OSError as error:
        if error.errno not in DISK_FULL_ERRNOS:
            raise
        raise StorageError(
            f"the store in {directory} has the layout of an earlier release, and the disk with {directory.parent} has "
            f"no space to convert it. No data was lost. Make {human_size(advised_bytes)} free there, and try again"
        ) from error


def _set_bits(database: plyvel.DB, log: RecordLog, progress: ReportProgress) -> None:
    """Mark the removed records in their files. A mark may have outlasted its record, and is then ignored."""
    reader = log.reader
    all_marks = counted(scan(database, _REMOVED, after(_REMOVED)), progress, "removed records converted")
    for marks in batched(all_marks, _MARKS_AT_A_TIME, strict=False):
        changes = vec[i64]([number for mark, _ in marks for number in place_of_key(mark)])
        for number, positions in reader.positions_of(changes).items():
            segment = reader.segments[number]
            segment.dead = segment.garbage_with(segment.dead, positions)
