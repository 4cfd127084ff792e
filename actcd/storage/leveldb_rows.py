"""The store's rows, and their copy in LevelDB.

LevelDB is read at the opening, and afterwards only written. Each batch carries a checksum of all rows. It reveals what
LevelDB's own checksums do not: an iterator that has skipped a block, or a merge that has lost rows.

After any failure, LevelDB is closed, because it accepts no further writes, and its log may end with a part of a batch.
The next use opens it again, and writes from memory whatever it has lost. Readers notice none of that.

LevelDB's log is not synced with each batch, because the raft log contains the data.
"""

from __future__ import annotations

from contextlib import contextmanager, suppress
from threading import RLock
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.key_encoding import LAYOUT
from actcd.files.datasync import sync_path
from actcd.files.errors import DISK_FULL_ERRNOS
from actcd.storage.leveldb_errors import disk_full, expect_intact_tables, store_errors
from actcd.storage.leveldb_files import RECORD_HEADER_BYTES, files_bytes, logs_in
from actcd.storage.leveldb_opening import has_room_to_open, open_database
from actcd.storage.rows import NO_ROWS, rows_of
from actcd.storage.schema import DamagedStore

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from actcd.files.held_folder import HeldFolder
    from actcd.storage import plyvel
    from actcd.storage.rows import Changes, Rows

CHECKSUM_KEY: Final = LAYOUT + b"checksum"
"""Its row is only in LevelDB. A database that has had no batch since its creation or conversion lacks it."""
GARBAGE_BYTES_MIN = 1 << 20
"""The garbage that LevelDB may always have, so that a tiny database is not merged after each batch."""
BOOKKEEPING_BYTES_MAX = 4 << 20
"""Growth of its files MANIFEST and LOG after which LevelDB is opened again, because only that shortens them."""
_BELOW_ALL_KEYS: Final = b"\x00"
_ABOVE_ALL_KEYS: Final = b"\xff" * 8


class LevelDbRows:
    """Any thread may use it. Its methods raise OSError or StorageError, and can then be called again."""

    def __init__(self, folder: HeldFolder, make_room: Callable[[], None], *, durable: bool) -> None:
        """Call open() first. *make_room* is called when LevelDB has found the disk full."""
        self.rows = NO_ROWS
        """The state after the last write. It is replaced, never changed."""
        self.files_bytes = 0
        """The size of LevelDB's logs and tables, as last measured."""
        self._folder = folder
        self._directory = folder.path
        self._make_room = make_room
        self._durable = durable
        self._database: plyvel.DB | None = None
        self._using = RLock()
        """Lets one thread at a time use LevelDB, which can crash at a write during a requested merge (1.22, 1.23)."""
        self._has_rows_in_log = self._is_merged = False
        self._bookkeeping_bytes_max = 0

    def open(self, *, is_again: bool = False) -> plyvel.DB:
        """Open LevelDB, and return it for the first reads."""
        with store_errors(self._directory):
            self._database = open_database(self._folder, durable=self._durable, is_again=is_again)
        self._has_rows_in_log = False
        # A new MANIFEST lists two keys of each table, and keys may be large.
        self._bookkeeping_bytes_max = 2 * self._bookkeeping_bytes() + BOOKKEEPING_BYTES_MAX
        self._measure()
        return self._database

    def read(self) -> None:
        """Read all rows into memory."""
        with self._in_use() as database:
            rows = _read(database)
            if database.get(CHECKSUM_KEY, verify_checksums=True) not in {None, _checksum_of(rows)}:
                expect_intact_tables(self._directory)
                raise DamagedStore(
                    f"the store in {self._directory} is damaged: its rows do not match their checksum. Remove this "
                    "member from the cluster and add it again, or restore a snapshot"
                )
            self.rows = rows

    def write(self, changes: Changes) -> None:
        """Apply all *changes*, or none."""
        with self._in_use() as database:
            self._write(database, changes, self.rows.changed(changes))

    def _write(self, database: plyvel.DB, changes: Changes, result: Rows) -> None:
        batch = database.write_batch()
        for key, value in changes.items():
            if value is None:
                batch.delete(key)
            else:
                batch.put(key, value)
        batch.put(CHECKSUM_KEY, _checksum_of(result))
        batch.write()
        self.rows = result
        self._has_rows_in_log, self._is_merged = True, False
        self.files_bytes += batch.approximate_size() + RECORD_HEADER_BYTES

    def sync(self) -> None:
        """Make all writes durable, and the names of all files in the folder.

        A synced write of LevelDB would cover only its current log. If it has just begun a new one, the previous one is
        needed until its rows are in a table.
        """
        if self._durable:
            with self._in_use():
                logs = logs_in(self._directory)
                for log in logs:
                    with suppress(FileNotFoundError):  # its rows are in a table now, which LevelDB has synced
                        sync_path(log)
                if not logs:  # another program has deleted it
                    self.empty_log()
                sync_path(self._directory)

    def empty_log(self) -> None:
        """Move the rows from LevelDB's log to a table."""
        with self._in_use() as database:
            if self._has_rows_in_log:
                write_table(database, self._directory)
                self._has_rows_in_log = False
                self._measure()

    def merge(self) -> None:
        """Rewrite all tables without their deleted and replaced rows."""
        with self._in_use() as database:
            expect_intact_tables(self._directory)  # LevelDB would not verify all that it reads from their mappings
            self.empty_log()
            # LevelDB rewrites its lowest level only where a newer table overlaps it. These deletions span all keys.
            self.write({_BELOW_ALL_KEYS: None, _ABOVE_ALL_KEYS: None})
            database.compact_range(start=_BELOW_ALL_KEYS, stop=_ABOVE_ALL_KEYS)
            _raise_failure(database)
            self._has_rows_in_log, self._is_merged = False, True
            self._measure()

    def has_garbage(self, share: float) -> bool:
        """Return whether more than this *share* of the files is garbage that a merge would free."""
        self._measure()
        return not self._is_merged and (1 - share) * (self.files_bytes - GARBAGE_BYTES_MIN) > self.rows.size_bytes

    def shorten_bookkeeping(self) -> None:
        if self._bookkeeping_bytes() > self._bookkeeping_bytes_max and has_room_to_open(self._directory):
            with self._using:
                self.close()
                self.write({})  # opens it now, while there is room

    def close(self, *, empties_log: bool = False) -> None:
        """Close LevelDB until the next use."""
        with self._using:
            database, self._database = self._database, None
            if database is not None:
                if empties_log and self._has_rows_in_log:  # after a failure, the next opening reads the log
                    database.compact_range(start=_ABOVE_ALL_KEYS, stop=_ABOVE_ALL_KEYS)
                database.close()

    @contextmanager
    def _in_use(self) -> Iterator[plyvel.DB]:
        with self._using:
            self._folder.expect_in_place()
            try:
                with store_errors(self._directory):
                    yield self._open_again() if self._database is None else self._database
            except Exception as error:
                self.close()
                if isinstance(error, OSError) and error.errno in DISK_FULL_ERRNOS:
                    self._make_room()
                raise

    def _open_again(self) -> plyvel.DB:
        database, rows = self.open(is_again=True), self.rows
        if database.get(CHECKSUM_KEY, verify_checksums=True) != _checksum_of(rows):
            stored, current = dict(_read(database).scan(b"")), dict(rows.scan(b""))
            changes: dict[bytes, bytes | None] = dict.fromkeys(stored.keys() - current.keys())
            changes.update(current.items() - stored.items())
            self._write(database, changes, rows)
        return database

    def _measure(self) -> None:
        self.files_bytes = files_bytes(self._directory, "*.log", "*.ldb")

    def _bookkeeping_bytes(self) -> int:
        return files_bytes(self._directory, "MANIFEST-*", "LOG")


def write_table(database: plyvel.DB, directory: Path) -> None:
    """Let LevelDB write its log to a synced table, as it does before any requested merge."""
    newest = logs_in(directory)[-1:]
    database.compact_range(start=_ABOVE_ALL_KEYS, stop=_ABOVE_ALL_KEYS)
    _raise_failure(database)
    if logs_in(directory)[-1:] == newest:  # LevelDB does not report that it could create no log, and wrote no table
        raise disk_full(directory)


def _raise_failure(database: plyvel.DB) -> None:
    """LevelDB reports the failure of a merge only to the next write."""
    database.write_batch().write()


def _read(database: plyvel.DB) -> Rows:
    return rows_of(database.iterator(verify_checksums=True)).changed({CHECKSUM_KEY: None})


def _checksum_of(rows: Rows) -> bytes:
    return rows.checksum.to_bytes(8)
