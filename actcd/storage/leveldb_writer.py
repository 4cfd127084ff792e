"""Writing the store on disk: batches of rows for LevelDB, and of frames for the record log.

A batch that finds the disk full raises OSError, and can be written again. LevelDB accepts no writes after one of its
own has failed, until it is opened again. So the free space is checked first, which fails only if another program takes
it at that moment.

While space is tight, a batch with many deletions also does a share of the merges that free their space. So deletions
cannot outrun these merges.
"""

from __future__ import annotations

import errno
import os
from contextlib import nullcontext, suppress
from threading import Lock, RLock
from time import sleep
from typing import TYPE_CHECKING, Any, Final

from actcd.core.mvcc.backend import JobCancelled
from actcd.core.mvcc.open_snapshots import OpenSnapshots
from actcd.core.mvcc.upkeep.rebuild import needs_rebuild
from actcd.files.datasync import sync_path
from actcd.files.errors import DISK_FULL_ERRNOS
from actcd.files.filesystem import DISK
from actcd.storage import plyvel
from actcd.storage.gate import Gate
from actcd.storage.leveldb_batch import LevelDbBatch
from actcd.storage.leveldb_files import logs_in
from actcd.storage.leveldb_levels import Levels
from actcd.storage.leveldb_reader import LevelDbReader
from actcd.storage.leveldb_scans import BEHIND_LAST_KEY
from actcd.storage.listing import TABLE_SUFFIX, Listing
from actcd.storage.merge_plan import MergePlan

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

    from actcd.files.held_folder import HeldFolder
    from actcd.storage.force_compaction import Merge
    from actcd.storage.leveldb_batch import Piece
    from actcd.storage.records.log import FrameBatch
    from actcd.storage.records.segment import RecordSegment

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
DELETED_BYTES_PER_MERGE = 2 << 20
"""While space is tight, batches do one due merge for this size of deletions."""
_TABLES_PER_WHOLE_BATCH: Final = 8
"""While space is tight, a batch is written in pieces if it exceeds this part of LevelDB's tables."""
_POLL_S: Final = 0.02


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
        self._files = Listing(folder.path)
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
        self._is_tight = False
        """Whether the files are near the quota, or near the size that the disk allows."""
        self._plan = MergePlan(self._tables_bytes)
        """Guarded by _writing."""
        self._deleted_bytes = 0
        """Size of the deletions for which batches have done no merge yet."""

    def empty_rows(self) -> Any:
        return self._source.write_batch()

    def batch(self) -> LevelDbBatch:
        """Return an empty batch."""
        batch = LevelDbBatch(self)
        self._unwritten.add(batch)
        return batch

    def write(self, changes: Iterable[tuple[bytes, bytes | None]], *, sync: bool = False) -> None:
        """Write *changes* as one batch. Raises OSError if the disk is full."""
        self.check_cancelled()
        with self._gate:
            batch = LevelDbBatch(self)
            for key, value in changes:
                if value is None:
                    batch.delete(key)
                else:
                    batch.put(key, value)
            batch.write(sync=sync)

    def write_batch(self, batch: LevelDbBatch) -> None:
        """Write *batch*, or its rest after an OSError."""
        with self._gate:
            if not batch.is_head_written:
                self._write_head(batch)
            while batch.pieces:
                self.check_cancelled()
                piece = batch.pieces[0]
                self._free_room(_COPIES_OF_A_ROW * piece.size_bytes)
                with self._writing:
                    self._expect_room(_COPIES_OF_A_ROW * piece.size_bytes)
                    self._write_piece(piece)
                batch.pieces.popleft().release()
            self._unwritten.discard(batch)

    def _write_head(self, batch: LevelDbBatch) -> None:
        """Write the records first, so that after a power loss no row refers to a missing one."""
        head, frames_bytes = batch.head, sum([len(each.frames) for each in batch.frames])
        is_whole = len(batch.pieces) <= 1 or self._takes_whole(frames_bytes, batch.derived_bytes)
        rows_bytes = head.size_bytes + (batch.derived_bytes if is_whole else 0)
        self._free_room(frames_bytes + _COPIES_OF_A_ROW * rows_bytes)
        if rows_bytes > LARGE_BATCH_BYTES and self.open_snapshots.count and self._has_room(_TABLE_BYTES_MAX):
            self._write_tables()
        with self._writing:
            self._expect_room(frames_bytes + _COPIES_OF_A_ROW * rows_bytes)
            while batch.frames:
                self._unlisted.add(self._write_frames(batch.frames[0]))
                del batch.frames[0]
            if is_whole:
                batch.join()
            elif not needs_rebuild(self):
                batch.mark()
            died = self.log.reader.garbage_of(batch.removed)
            for segment in self._unlisted | died.keys():
                for key, value in segment.row(died.get(segment)).encode().items():
                    head.put(key, value)
            self._write_piece(head)
            batch.is_head_written = True
            for segment, garbage in died.items():
                segment.dead = segment.dead.plus(garbage)
                self._dying.add(segment.number)
            self._unmerged_count += len(batch.removed)
            self._unlisted.clear()

    def _takes_whole(self, frames_bytes: int, derived_bytes: int) -> bool:
        """Return whether a batch with several pieces is written at once. A merge then copies its table again."""
        if self._is_tight and derived_bytes * _TABLES_PER_WHOLE_BATCH > self._tables_bytes(b"", BEHIND_LAST_KEY):
            return False
        return self._leaves_room(frames_bytes + (_COPIES_OF_A_ROW + 1) * derived_bytes)

    def _write_piece(self, piece: Piece) -> None:
        self._write_rows(piece.rows)
        self._plan.add(piece.deleted, piece.size_bytes)
        self._deleted_bytes += piece.deleted.size_bytes

    def _free_room(self, size_bytes: int) -> None:
        """Do the merges that precede a write of this size: its share, and those that leave room for further ones."""
        merges_count, self._deleted_bytes = divmod(self._deleted_bytes, DELETED_BYTES_PER_MERGE)
        while self._is_tight and merges_count and self._merge_due(lacks_space=False):
            merges_count -= 1
        if self._has_room(size_bytes + SPARE_BYTES_MIN) or self._leaves_room(size_bytes):
            return
        self._delete_replaced_tables()
        while not self._leaves_room(size_bytes) and self._merge_due(lacks_space=True):
            pass
        if not self._finds_room(size_bytes + self._merging_bytes()) and self._has_replaced_tables():
            raise disk_full(self._directory)  # they are freed soon, whereas a merge without room might never be done

    def _delete_replaced_tables(self) -> None:
        """LevelDB deletes the tables that an ended iterator has kept only when it writes the next one."""
        if not self.has_failed and self._has_replaced_tables() and self._finds_room(self._logs_bytes()):
            self._write_tables()

    def _has_replaced_tables(self) -> bool:
        return sum([name.endswith(TABLE_SUFFIX) for name in self._files.names()]) > self._levels().tables_count

    def _leaves_room(self, size_bytes: int) -> bool:
        """Return whether a merge surely fits after a write of this size. Each write makes the next merge larger."""
        return self._has_room(size_bytes + 2 * self._merging_bytes())

    def _merge_due(self, *, lacks_space: bool) -> bool:
        """Do the next merge that frees space. Return False if none is due, or if the disk has no room for it."""
        with self._writing:
            merge = self._plan.next(lacks_space=lacks_space)
        if merge is None:
            return False
        while self._levels().is_behind:  # each requested merge would rewrite these tables again
            self.check_cancelled()
            self._check_merges()
            sleep(_POLL_S)
        if not self._finds_room(self._merging_bytes()):
            return False
        with self._writing:
            self._plan.begin(merge)
        self._merge_marked(merge)
        return True

    def _merge_marked(self, merge: Merge) -> None:
        self.check_cancelled()
        rows = self._source.write_batch()
        for marker in merge.markers:
            rows.delete(marker)
        with self._writing:
            self._expect_room(rows.approximate_size())
            self._write_rows(rows)
        self._merge(merge.start, merge.stop)
        self._check_merges()

    def _tables_bytes(self, start: bytes, stop: bytes) -> int:
        size_bytes: int = self._source.approximate_size(start, stop)
        return size_bytes

    def _levels(self) -> Levels:
        return Levels.parse(self._source.get_property(b"leveldb.stats"))

    def _logs_bytes(self) -> int:
        return sum([_size_bytes(log) for log in logs_in(self._directory)])

    def _merging_bytes(self) -> int:
        """Return the free space that a requested merge needs. It first turns LevelDB's log into a table."""
        return self._levels().rewriting_bytes(self._logs_bytes())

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
            logs_bytes = self._logs_bytes()
            if not self._has_room(size_bytes + logs_bytes):
                self._make_room()
            if logs_bytes and not self._has_room(size_bytes + logs_bytes) and self._has_room(logs_bytes):
                self._write_tables()
        if self.has_failed or not self._has_room(size_bytes):
            raise disk_full(self._directory)

    def _finds_room(self, size_bytes: int) -> bool:
        """Like _has_room(), but release the reserve if that is needed."""
        if not self._has_room(size_bytes):
            self._make_room()
        return self._has_room(size_bytes)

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
