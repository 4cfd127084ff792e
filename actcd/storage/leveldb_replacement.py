"""Frees LevelDB's files without a merge, which a full disk has no room for.

A merge that fails leaves its unfinished tables behind, and LevelDB deletes nothing until it is opened again.

A database can also be replaced by a small one, which is built in a folder beside it. Its files have higher numbers, and
join those of the old one. Its MANIFEST is moved last, and then counts (storage/leveldb_repair.py). So after a crash,
the folder has one of the two databases, and LevelDB deletes the files of the other.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.files.datasync import sync_path
from actcd.files.errors import naming
from actcd.files.status import files_in
from actcd.files.streams import read_file
from actcd.storage.hard_links import FOLDER_NAME
from actcd.storage.leveldb_files import logs_in, manifest_of, named_tables

if TYPE_CHECKING:
    from pathlib import Path


def unfinished_bytes(directory: Path) -> int:
    """Return the size of the tables that delete_unfinished() would delete. The database may be open."""
    size_bytes = 0
    for table in _unfinished_tables(directory):
        with suppress(FileNotFoundError):
            size_bytes += table.stat().st_size
    return size_bytes


def delete_unfinished(directory: Path) -> None:
    """Delete the tables that no MANIFEST has ever named. The database must be closed."""
    for table in _unfinished_tables(directory):
        (directory / FOLDER_NAME / table.name).unlink(missing_ok=True)
        table.unlink()


def _unfinished_tables(directory: Path) -> list[Path]:
    named = {number for manifest in files_in(directory, "MANIFEST-*") for number in named_tables(manifest)}
    return [path for path in _tables_in(directory) if int(path.stem) not in named]


def begin_replacement(directory: Path, folder: Path) -> None:
    """Create an empty database in *folder* that can replace the closed one in *directory*."""
    names = [path.stem.removeprefix("MANIFEST-") for path in files_in(directory, "*")]
    number = max(int(name) for name in names if name.isdecimal()) + 1
    manifest = folder / f"MANIFEST-{number:06d}"
    with naming(folder):
        manifest.write_bytes(manifest_of(range(number + 1, number + 1), 0))
        (folder / "CURRENT").write_text(f"{manifest.name}\n")


def finish_replacement(directory: Path, folder: Path) -> None:
    """Move the database from *folder* to *directory*. Both are closed, and all its rows are in synced tables."""
    for table in _tables_in(folder):
        table.rename(directory / table.name)
    (directory / logs_in(folder)[-1].name).touch()
    sync_path(directory)
    manifest = read_file(folder / "CURRENT").decode().strip()
    (folder / manifest).rename(directory / manifest)
    sync_path(directory)


def _tables_in(directory: Path) -> list[Path]:
    return [path for path in files_in(directory, "*.ldb") if path.stem.isdecimal()]
