"""Makes LevelDB read its tables by system calls, instead of mapping them into memory.

LevelDB verifies a table's index and filter only when it opens the table. If the kernel reads their mapped pages from a
failing disk again, rows vanish without an error, and the next merge drops them for good. An unreadable page ends the
process with SIGBUS. Without a mapping, LevelDB keeps the verified bytes in memory, and reports unreadable blocks.

LevelDB has no setting for this, but maps at most 1,000 files in a process. So a database with that many empty tables
stays open. Its files are deleted at once.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from actcd.files.unfinished import unfinished_folder
from actcd.storage import plyvel
from actcd.storage.leveldb_files import manifest_of
from actcd.storage.leveldb_tables import empty_table

MAPPINGS_MAX: Final = 1000
MEMORY_FOLDER: Final = Path("/dev/shm")  # noqa: S108 - only the parent of a private folder

_holders: Final[list[plyvel.DB]] = []


def use_up_mappings(fallback: Path) -> bool:
    """Take all of LevelDB's mappings, once for each process. Call it before a store is opened.

    Return False if neither the system's temporary folders nor *fallback* can hold the files.
    """
    for parent in (MEMORY_FOLDER, Path(os.environ.get("TMPDIR") or "/tmp"), fallback):  # noqa: S108
        if not _holders:
            with suppress(OSError, plyvel.Error), unfinished_folder(parent) as folder:
                _holders.append(_open_empty_tables(folder))
    return bool(_holders)


def _open_empty_tables(folder: Path) -> plyvel.DB:
    table, numbers = folder / "table", range(2, 2 + MAPPINGS_MAX)
    (folder / "MANIFEST-000001").write_bytes(manifest_of(numbers, table.write_bytes(empty_table())))
    (folder / "CURRENT").write_bytes(b"MANIFEST-000001\n")
    for number in numbers:
        os.link(table, f"{folder}/{number:06d}.ldb")
    database = plyvel.DB(str(folder), max_open_files=4 * MAPPINGS_MAX)  # its cache has shards that fill unevenly
    with database.raw_iterator() as rows:
        rows.seek_to_first()  # opens each table
    os.truncate(table, 0)  # otherwise each mapping would count as a page of resident memory
    return database
