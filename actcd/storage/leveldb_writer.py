"""Writing the store on disk: batches of rows for LevelDB, and of frames for the record log.

A batch that finds the disk full raises OSError, and can be written again. LevelDB accepts no writes after one of its
own has failed, until it is opened again. So the free space is checked first, which fails only if another program takes
it at that moment.
"""

from __future__ import annotations

import errno
import os
from contextlib import nullcontext, suppress
from threading import Lock, RLock
from typing import TYPE_CHECKING, Any, Final

from actcd.core.mvcc.backend import JobCancelled
from actcd.core.mvcc.key_encoding import DEAD
from actcd.core.mvcc.open_snapshots import OpenSnapshots
from actcd.files.datasync import sync_path
from actcd.files.errors import DISK_FULL_ERRNOS
from actcd.files.filesystem import DISK
from actcd.storage import plyvel
from actcd.storage.gate import Gate
from actcd.storage.leveldb_files import logs_in
from actcd.storage.leveldb_reader import RECORDS_PREFIX, LevelDbReader
from actcd.storage.records.places import place_of_key

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

    from actcd.files.held_folder import HeldFolder
    from actcd.storage.records.log import FrameBatch
    from actcd.storage.records.segment import RecordSegment

BEHIND_LAST_KEY: Final = b"\xff" * 8

LARGE_BATCH_BYTES: Final = 4 << 20
"""Before a larger batch, LevelDB's memory is written to a table. Otherwise open iterators would step over each of the
batch's rows."""
_TABLE_BYTES_MAX: Final = 64 << 20
"""Free space needed to write LevelDB's memory to a table, because LevelDB accepts no writes after it has failed to
write a table."""
SPARE_BYTES_MIN: Final = 1 << 30
"""With this much free space, LevelDB is not expected to fail at writing a table, after which it accepts no writes."""
_COPIES_OF_A_ROW: Final = 2
"""A row is in LevelDB's log and in its first table at the same time."""
_SLACK_BYTES: Final = 64 << 10
"""Space for partly used blocks and for the MANIFEST."""


class LevelDbBatch:
    """Rows for LevelDB, and frames for the record log."""

    def __init__(self, backend: LevelDbWriter, rows: Any) -> None:
        self.written = False
        self.frames: list[FrameBatch] = []
        """The frames that are not written yet."""
        self.removed: list[tuple[int, int]] = []
        """The places of removed records."""
        self._backend = backend
        self.rows: Any = rows
        self._put_row: Any = rows.put

    def put(self, key: bytes, value: bytes) -> None:
        """Set *key*."""
        if key[0] == RECORDS_PREFIX:
            self.put_record(key, value)
        else:
            self._put_row(key, value)

    def put_record(self, at: bytes, kv: bytes) -> bytes:
        """Set the record key *at*, and return the live row that refers to it."""
        return self._backend.log.add(self.frames, at, kv)

    def delete(self, key: bytes) -> None:
        """Delete *key*."""
        if key[0] == RECORDS_PREFIX and (place := place_of_key(key))[0] >= self._backend.log_start:
            self._put_row(DEAD + key[1:], b"")
            self.removed.append(place)
        else:
            self.rows.delete(key)

    def write(self, *, sync: bool = False) -> None:
        """Write the changes: all of them or, after an error or a crash, none."""
        if not self.written:
            self._backend.write_batch(self)
            self.written = True
            self.release()
        if sync:
            self._backend.sync()

    def move(self, rows: Any) -> None:
        """Continue in the empty batch *rows* of a database that was opened again."""
        rows.append(self.rows)
        self.rows, self._put_row = rows, rows.put

    def release(self) -> None:
        """Drop LevelDB's batch, which keeps its memory and its database."""
        self.rows = self._put_row = None


class LevelDbWriter(LevelDbReader):
    """Writes the store in *folder*."""

    def __init__(
        self, database: plyvel.DB, folder: HeldFolder, make_room: Callable[[], None], *, durable: bool
    ) -> None:
        super().__init__(database)
        self.has_failed = False
        """Whether a write of LevelDB has found the disk full, so that it has to be opened again."""
        self.openings_count = 1
        self._writes_count = 0
        """Number of completed writes that may have changed rows. Guarded by _writing."""
        self.open_snapshots = OpenSnapshots()
        self._durable = durable
        self._folder = folder
        self._directory = folder.path
        self._failed_logs: set[Path] = set()
        """LevelDB's logs whose sync has failed. Guarded by _syncing."""
        self._syncing = Lock()
        """Lets one thread at a time sync a log, because the system may report an error to only one of them."""
        self._make_room = make_room
        self._gate = Gate()
        """Guards `_source` and its iterators against being closed or replaced while a worker uses them."""
        self._is_cancelled = False
        self._writing = RLock()
        """Guards writes to LevelDB, the record log's list of files, and their frames and garbage, so that the files and
        their manifest change together. It also guards the fields that are marked "Guarded by _writing"."""
        self._unwritten: set[LevelDbBatch] = set()
        """Batches that move to the new database if LevelDB is opened again."""
        self._unlisted: set[RecordSegment] = set()
        """Record files with frames that the manifest does not cover, because the rest of their batch is unwritten.
        Guarded by _writing."""
        self._dying: set[int] = set()
        """Numbers of the record files that have lost records since the last collection of garbage.
        Guarded by _writing."""
        self._unmerged_count = 0
        """Number of history rows that were deleted since the history was last merged. Guarded by _writing."""

    def batch(self) -> LevelDbBatch:
        """Return an empty batch."""
        batch = LevelDbBatch(self, self._source.write_batch())
        self._unwritten.add(batch)
        return batch

    def write(self, changes: Iterable[tuple[bytes, bytes | None]], *, sync: bool = False) -> None:
        """Write *changes* as one batch. Raises OSError if the disk is full."""
        self.check_cancelled()
        with self._gate:
            batch = LevelDbBatch(self, self._source.write_batch())
            for key, value in changes:
                if value is None:
                    batch.delete(key)
                else:
                    batch.put(key, value)
            batch.write(sync=sync)

    def write_batch(self, batch: LevelDbBatch) -> None:
        """Write the records first, so that after a power loss no row refers to a missing one."""
        is_large = batch.rows.approximate_size() > LARGE_BATCH_BYTES
        if is_large and self.open_snapshots.count and self._has_room(_TABLE_BYTES_MAX):
            self._write_tables()
        with self._gate, self._writing:
            rows = batch.rows
            frames_bytes = sum([len(each.frames) for each in batch.frames])
            self._expect_room(frames_bytes + _COPIES_OF_A_ROW * rows.approximate_size())
            while batch.frames:
                self._unlisted.add(self._write_frames(batch.frames[0]))
                del batch.frames[0]
            died = self.log.reader.garbage_of(batch.removed)
            for segment in self._unlisted | died.keys():
                for key, value in segment.row(died.get(segment)).encode().items():
                    rows.put(key, value)
            self._write_rows(rows)
            for segment, garbage in died.items():
                segment.dead = segment.dead.plus(garbage)
                self._dying.add(segment.number)
            self._unmerged_count += len(batch.removed)
            self._unlisted.clear()
            self._unwritten.discard(batch)

    def sync(self) -> None:
        """See Backend. Syncs all logs, and the names of all files.

        A synced write of LevelDB covers only its current log. If it has just started a new one, the previous log is
        needed until its contents are in a table, and nothing has synced it.
        """
        if self._durable:
            if not self._sync_logs():
                newest = logs_in(self._directory)[-1:]
                self._write_tables()  # from LevelDB's memory
                self._check_merges()
                if logs_in(self._directory)[-1:] == newest:  # LevelDB does not report that it could create no log
                    raise disk_full(self._directory)
            sync_path(self._directory)

    def _sync_logs(self) -> bool:
        """Return False if no sync can make the logs' rows durable.

        That is so after a failed sync, if another program has deleted the log, and behind an empty one.
        """
        with self._syncing:
            logs = logs_in(self._directory)
            self._failed_logs.intersection_update(logs)
            if self._failed_logs or not logs or any(_is_empty(log) for log in logs[:-1]):
                return False
            for log in logs:
                self._failed_logs.add(log)
                with suppress(FileNotFoundError):  # its contents are in a table now, which LevelDB has synced
                    sync_path(log)
                self._failed_logs.remove(log)
            return True

    def cancel_jobs(self) -> None:
        """Make long work raise JobCancelled."""
        self._is_cancelled = True

    def check_cancelled(self) -> None:
        """Raise JobCancelled after cancel_jobs()."""
        if self._is_cancelled:
            raise JobCancelled

    def _expect_room(self, size_bytes: int) -> None:
        """Raise OSError unless a batch fits. A start turns the logs into a table, so their size has to stay free."""
        if not self._has_room(size_bytes + _TABLE_BYTES_MAX):
            logs_bytes = sum([_size_bytes(log) for log in logs_in(self._directory)])
            if not self._has_room(size_bytes + logs_bytes):
                self._make_room()
            if logs_bytes and not self._has_room(size_bytes + logs_bytes) and self._has_room(logs_bytes):
                self._write_tables()
        if self.has_failed or not self._has_room(size_bytes):
            raise disk_full(self._directory)

    def _has_room(self, size_bytes: int) -> bool:
        """Precedes each write, merge and reopening. Raises OSError if the folder was replaced."""
        self._folder.expect_in_place()
        return DISK.free_bytes(self._directory) >= size_bytes + _SLACK_BYTES

    def _write_frames(self, frames: FrameBatch) -> RecordSegment:
        try:
            return self.log.write(frames)
        except OSError as error:
            if error.errno not in DISK_FULL_ERRNOS:
                raise
            self._make_room()
            return self.log.write(frames)

    def _write_rows(self, rows: Any) -> None:
        self._submit(rows)
        self._writes_count += 1

    def _check_merges(self) -> None:
        """Raise the error of a failed merge, which LevelDB reports only to the next write."""
        with self._writing:
            self._submit(self._source.write_batch())

    def _submit(self, rows: Any) -> None:
        if self.has_failed:  # the log may end with a part of a batch, after which nothing could be read
            raise disk_full(self._directory)
        try:
            rows.write()
        except plyvel.IOError as error:
            if not is_disk_full(error):
                raise
            self.has_failed = True
            self._make_room()
            raise disk_full(self._directory) from error

    def _write_tables(self) -> None:
        """Make LevelDB write its log to a table, and delete replaced files that were still in use before."""
        self._merge(BEHIND_LAST_KEY, BEHIND_LAST_KEY)

    def _merge(self, start: bytes, stop: bytes) -> None:
        """Make LevelDB write its log to a table, and merge the tables of a range. Only the next write reports errors.

        LevelDB 1.22 and 1.23 crash if they fail to write another log to a table during such a merge (their commit
        eb31d19 corrects it). So on a disk with little space, writes and other merges wait.
        """
        with self._gate, nullcontext() if self._has_room(SPARE_BYTES_MIN) else self._writing:
            self._source.compact_range(start=start, stop=stop)


def is_disk_full(error: Exception) -> bool:
    """Return whether an *error* of LevelDB, which has only a text, is that of a full disk."""
    return any(os.strerror(number) in str(error) for number in DISK_FULL_ERRNOS)


def disk_full(directory: Path) -> OSError:
    return OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(directory))


def _size_bytes(log: Path) -> int:
    try:
        return log.stat().st_size
    except FileNotFoundError:
        return 0


def _is_empty(log: Path) -> bool:
    try:
        return not log.stat().st_size
    except FileNotFoundError:
        return False
