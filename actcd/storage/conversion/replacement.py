"""Replaces a large LevelDB by a small one. Deleting its rows would take as much space again, and a merge.

The new database is built in a folder beside the old one. Its files have higher numbers, and join those of the old one.
Its MANIFEST is moved last, and then counts (storage/leveldb_repair.py). So after a crash, the folder has one of the two
databases, and LevelDB deletes the files of the other.
"""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from actcd.core.mvcc.backend import batches
from actcd.files.datasync import sync_path
from actcd.files.errors import naming
from actcd.files.status import files_in
from actcd.files.streams import read_file
from actcd.files.unfinished import unfinished_folder
from actcd.storage.leveldb_errors import store_errors
from actcd.storage.leveldb_files import empty_manifest, logs_in, tables_in
from actcd.storage.leveldb_opening import database_at, delete_unfinished
from actcd.storage.leveldb_rows import write_table

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path


def replace_database(directory: Path, rows: Iterable[tuple[bytes, bytes]]) -> None:
    """Durably replace the closed database in *directory* by one with these *rows*. Raises OSError or StorageError."""
    delete_unfinished(directory)
    with unfinished_folder(directory) as folder:
        _begin(directory, folder)
        with store_errors(folder), closing(database_at(str(folder))) as database:
            for some in batches(rows):
                with database.write_batch() as batch:
                    for key, value in some:
                        batch.put(key, value)
            write_table(database, folder)
        _finish(directory, folder)


def _begin(directory: Path, folder: Path) -> None:
    """Create an empty database in *folder* that can replace the one in *directory*."""
    names = [path.stem.removeprefix("MANIFEST-") for path in files_in(directory, "*")]
    number = max(int(name) for name in names if name.isdecimal()) + 1
    manifest = folder / f"MANIFEST-{number:06d}"
    with naming(folder):
        manifest.write_bytes(empty_manifest(number + 1))
        (folder / "CURRENT").write_text(f"{manifest.name}\n")


def _finish(directory: Path, folder: Path) -> None:
    """Move the closed database from *folder* to *directory*. All its rows are in synced tables."""
    for table in tables_in(folder):
        table.rename(directory / table.name)
    (directory / logs_in(folder)[-1].name).touch()
    sync_path(directory)
    manifest = read_file(folder / "CURRENT").decode().strip()
    (folder / manifest).rename(directory / manifest)
    sync_path(directory)
