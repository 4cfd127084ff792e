"""Check LevelDB's files before it opens them, and cut its logs to a clean prefix after a power loss.

Logs are not synced, so the end of each may be missing, zero or garbage. LevelDB refuses some of these ends with
paranoid checks, and replays the next log over the others. Instead, this module cuts the logs at the first invalid
record or gap in the sequence numbers. The result is the state after some earlier entry, and the raft log contains the
rest.

LevelDB writes a change to its MANIFEST before it syncs the names of the new tables. If one of these is lost, the change
is cut off, too. The files that it has replaced still exist then.

If a full disk cuts a change short, a running merge may append further ones, and LevelDB then refuses the MANIFEST.
These are cut off, too: after the error, LevelDB has accepted no write and deleted no file.

At each start, LevelDB writes a new MANIFEST, names it in CURRENT, and deletes the replaced files before that is synced.
So a complete later MANIFEST counts, whatever CURRENT says. The first MANIFEST of a database is not synced at all. It
names no data, so the database is created again.

LevelDB needs memory for each table that its MANIFEST has ever named. A long one is therefore replaced by its result.
"""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from io import BytesIO
from typing import TYPE_CHECKING, BinaryIO, Final, NamedTuple

from actcd.files.datasync import full_sync, sync_path
from actcd.files.errors import naming
from actcd.files.replace import replacing
from actcd.files.status import exists, files_in
from actcd.files.streams import read_file
from actcd.storage.leveldb_files import BATCH_HEADER, LiveFiles, as_log, intact_records, live_files, logs_in
from actcd.storage.schema import DamagedStore, StorageError

if TYPE_CHECKING:
    from pathlib import Path

MANIFEST_BYTES_MAX = 16 << 20
"""A longer MANIFEST is condensed. Earlier versions of actcd let it grow for as long as they ran."""
_FIRST_MANIFEST: Final = "MANIFEST-000001"


class Cut(NamedTuple):
    """The part that was removed from a log."""

    path: Path
    kept_bytes: int
    dropped_bytes: int


def repair(directory: Path) -> None:
    """Undo what a power loss or a full disk has torn. Raises StorageError if a file is otherwise missing or short.

    LevelDB would create a new database without CURRENT, and delete the tables that a short MANIFEST does not name.
    """
    current = directory / "CURRENT"
    if not exists(current):
        if _has_data(directory):
            raise damaged(current, "is missing")
        return
    name = read_file(current)
    if not (name.startswith(b"MANIFEST-") and name[9:-1].isdigit() and name.endswith(b"\n")):
        raise damaged(current, "does not name a MANIFEST")
    named = directory / name[:-1].decode()
    if named.name == _FIRST_MANIFEST and not _has_data(directory):
        current.unlink()
        return
    manifest = _successor(named) or named
    files, is_torn = _checked_files(manifest)
    # After a kill, a later MANIFEST may be only in the page cache, and its sync may have failed.
    if is_torn or manifest != named or manifest.stat().st_size > MANIFEST_BYTES_MAX:
        sync_path(directory)  # after a kill, the names of its tables may be only in the page cache
        replace_file(manifest, BytesIO(as_log(files.record())))
    if manifest != named:
        replace_file(current, BytesIO(f"{manifest.name}\n".encode()))
    cut_torn_logs(directory, files.log_number)


def replace_file(path: Path, content: BinaryIO) -> None:
    """Replace one of LevelDB's files atomically and durably."""
    with replacing(path, part=path.with_name("000000.dbtmp")) as file:  # LevelDB deletes that name after a crash
        shutil.copyfileobj(content, file)


def _successor(manifest: Path) -> Path | None:
    """Return a later MANIFEST that is complete, and whose files all exist."""
    for path in files_in(manifest.parent, "MANIFEST-*"):
        if path.name[9:].isdecimal() and int(path.name[9:]) > int(manifest.name[9:]):
            with suppress(StorageError):
                files, _ = _checked_files(path)
                if exists(path.with_name(f"{files.log_number:06d}.log")):  # an incomplete one names no log
                    return path
    return None


def _checked_files(manifest: Path) -> tuple[LiveFiles, bool]:
    """Return the files of *manifest*, and whether its end is torn, and so left out. Raises StorageError."""
    directory = manifest.parent
    try:
        earlier, files, intact_bytes = live_files(manifest)
    except FileNotFoundError:
        raise damaged(manifest, "is missing") from None
    except LookupError:
        raise damaged(manifest, "was not written by LevelDB") from None
    logs = [int(path.stem) for path in logs_in(directory)]
    fault = _table_fault(directory, files)
    if fault is not None:
        files = earlier
        if files.log_number not in logs or _table_fault(directory, files) is not None:
            raise fault
    if files.log_number not in logs and files.log_number < max(logs, default=0) and _has_data(directory):
        raise damaged(manifest, "has lost its end, or the log that it names is missing")
    return files, fault is not None or intact_bytes < manifest.stat().st_size


def cut_torn_logs(directory: Path, first_number: int = 0) -> list[Cut]:
    """Cut the logs from *first_number* on to a prefix of complete batches. Return the removed parts, oldest first.

    Nothing after an empty log is kept, because it may have lost any number of batches.
    """
    cuts: list[Cut] = []
    sequence = 0
    is_whole = True
    for path in logs_in(directory):
        if int(path.stem) >= first_number:
            log = read_file(path)
            kept, sequence = _intact_prefix(log, sequence) if is_whole else (0, 0)
            is_whole = 0 < kept == len(log)
            if kept < len(log):
                cuts.append(Cut(path, kept, len(log) - kept))
    for cut in reversed(cuts):  # so that a crash in between cannot hide the gap
        _truncate(cut.path, cut.kept_bytes)
    return cuts


def _intact_prefix(log: bytes, sequence: int) -> tuple[int, int]:
    """Return the end of the batches that continue at *sequence* (0: anywhere), and the next sequence number."""
    kept = 0
    for batch, end in intact_records(log):
        if len(batch) < BATCH_HEADER.size:
            break
        first, count = BATCH_HEADER.unpack_from(batch)
        if sequence and first != sequence:
            break
        kept, sequence = end, first + count
    return kept, sequence


def _has_data(directory: Path) -> bool:
    paths = (*files_in(directory, "*.ldb"), *logs_in(directory), *files_in(directory / "records", "*.records"))
    return any(path.stat().st_size for path in paths)


def _table_fault(directory: Path, files: LiveFiles) -> StorageError | None:
    for number, size_bytes in files.table_sizes.items():
        path = directory / f"{number:06d}.ldb"
        try:
            found_bytes = path.stat().st_size
        except FileNotFoundError:
            return damaged(path, "is missing")
        if found_bytes != size_bytes:
            return damaged(path, f"has {found_bytes} bytes instead of {size_bytes}")
    return None


def damaged(path: Path, fault: str) -> StorageError:
    return DamagedStore(
        f"the store in {path.parent} is damaged: {path.name} {fault}. Put the file back, remove this member from the "
        "cluster and add it again, or restore a snapshot. If this is the only copy, keep it: `actcd snapshot save "
        "--data-dir` may still be able to read all keys"
    )


def _truncate(path: Path, size: int) -> None:
    descriptor = os.open(path, os.O_WRONLY)
    try:
        with naming(path):
            os.ftruncate(descriptor, size)
            full_sync(descriptor)
    finally:
        os.close(descriptor)
