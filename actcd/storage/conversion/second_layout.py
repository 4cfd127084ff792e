"""Converts a store of layout 2, which described its keys by rows of LevelDB, and marked each removed record by a row.

The record files stay as they are. LevelDB is replaced in one step (storage/leveldb_replacement.py) by a small database
with the new manifest and the buckets. Until that step, the old store is whole, and the next opening begins again.
"""

from __future__ import annotations

from itertools import batched
from struct import Struct
from typing import TYPE_CHECKING, Final

from librt.vecs import vec
from mypy_extensions import i64

from actcd.core.alarms.needed_space import MARGIN_BYTES
from actcd.core.mvcc.key_encoding import LAYOUT, after, place_of_key
from actcd.core.sizes import human_size
from actcd.files.errors import DISK_FULL_ERRNOS
from actcd.storage.conversion import first_layout
from actcd.storage.records.garbage import NO_GARBAGE
from actcd.storage.records.manifest import MANIFEST, MANIFEST_END, ManifestRow
from actcd.storage.schema import LAYOUT_VERSION, VERSION_KEY, StorageError, is_unfinished

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.storage.leveldb import LevelDbBackend

_DROPPED: Final = (LAYOUT + b"block", LAYOUT + b"doubted", LAYOUT + b"record", first_layout.CHECK_MARK)
"""Prefixes of the rows that describe the old store."""
_REMOVED: Final = b"1"
"""Prefix of the marks, whose keys end like those of their records."""
_DERIVED: Final = b"a"
"""The rows from here on describe keys."""
_LIVE_END: Final = b"d"
_MANIFEST_ROW: Final = Struct(">QIII")
_MARKS_AT_A_TIME: Final = 100_000


def prepare(backend: LevelDbBackend) -> list[ManifestRow]:
    """Let the checks of a start read a store of an earlier layout. Return its files, without their removed records."""
    first_layout.prepare(backend)
    if is_unfinished(backend):  # this row makes an empty store seem so; the disk of another may have no room to write
        backend.write([(_LIVE_END, None)])
    files = [_MANIFEST_ROW.unpack(row) for _, row in backend.scan_rows(MANIFEST, MANIFEST_END)]
    return [ManifestRow(first, number, end, NO_GARBAGE) for first, number, end, _ in files]


def convert(backend: LevelDbBackend, directory: Path) -> None:
    """Convert the prepared store in *directory*, whose record log must be tidy. Raises StorageError or OSError."""
    copied_bytes = first_layout.records_bytes(backend)
    advised_bytes = copied_bytes + backend.rewriting_bytes() + MARGIN_BYTES  # LevelDB may merge tables meanwhile
    rows = {key: value for key, value in backend.scan_rows(b"", _REMOVED) if not key.startswith(_DROPPED)}
    rows.update(backend.scan_rows(after(_REMOVED), _DERIVED))
    rows[VERSION_KEY] = b"%d" % LAYOUT_VERSION
    _set_bits(backend)
    try:
        copies = first_layout.copy_records(backend, directory, copied_bytes) if copied_bytes else []
        for segment in (*copies, *backend.log.segments):
            rows.update(segment.row().encode())
        backend.replace_rows(rows.items())
    except OSError as error:
        if error.errno not in DISK_FULL_ERRNOS:
            raise
        raise StorageError(
            f"the store in {directory} has the layout of an earlier release, and the disk with {directory.parent} has "
            f"no space to convert it. No data was lost. Make {human_size(advised_bytes)} free there, and try again"
        ) from error


def _set_bits(backend: LevelDbBackend) -> None:
    """Mark the removed records in their files. A mark may have outlasted its record, and is then ignored."""
    reader = backend.log.reader
    for marks in batched(backend.scan_keys(_REMOVED, after(_REMOVED)), _MARKS_AT_A_TIME, strict=False):
        changes = vec[i64]([number for mark in marks for number in place_of_key(mark)])
        for number, positions in reader.positions_of(changes).items():
            segment = reader.segments[number]
            segment.dead = segment.garbage_with(segment.dead, positions)
