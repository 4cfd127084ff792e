"""The store on disk: LevelDB for all small rows, and the record log for the contents of keys with prefix ``r``.

LevelDB's own log is not synced in the hot path, because the raft log contains the data. After a power loss,
storage/leveldb_repair.py cuts it to a clean prefix before it is opened.

No LevelDB snapshot is ever used. While one is open, a compaction of LevelDB 1.22 and 1.23 can write a deletion and the
deleted value to two different tables. If a later compaction drops only the deletion, the value is back. An iterator
also shows the database at one point in time, and keeps files instead of old versions.

LevelDB's iterators skip unreadable blocks, and report the error only with the next key that they find. The last row of
the database follows all others, so that there is always a next key. Iterators also step over each deleted row until a
merge drops it. So another row ends the live rows, and the history is merged when a compaction has deleted much of it.
"""

from __future__ import annotations

import os
from collections import deque
from contextlib import suppress
from itertools import islice
from threading import Lock
from typing import TYPE_CHECKING, Any, Final

from actcd.core.mvcc.key_encoding import CURRENT, DEAD, HISTORY, LAYOUT, RECORDS, after, record_start
from actcd.core.mvcc.open_snapshots import OpenSnapshots
from actcd.core.mvcc.record import POINTER_TAG
from actcd.core.mvcc.revived_rows import needs_check
from actcd.storage import plyvel
from actcd.storage.force_compaction import compaction_markers
from actcd.storage.hard_links import HardLinks
from actcd.storage.leveldb_reader import RECORDS_PREFIX, LevelDbReader, LevelDbSnapshot
from actcd.storage.leveldb_repair import cut_torn_logs
from actcd.storage.listing import Listing
from actcd.storage.pace import Pace
from actcd.storage.records.cleaning import GARBAGE_SHARE_MIN, choose, rewrite
from actcd.storage.records.log import RecordLog
from actcd.storage.records.manifest import MANIFEST, MANIFEST_END, decode_row
from actcd.storage.records.places import place_of_key
from actcd.storage.records.segment import DamagedRecord
from actcd.storage.schema import StorageError, check_layout
from actcd.storage.split_keys import delete_split_keys
from actcd.wal.datasync import sync_path
from actcd.wal.errors import DISK_FULL_ERRNOS
from actcd.wal.filesystem import DISK

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator
    from pathlib import Path

    from actcd.core.mvcc.backend import Reader
    from actcd.storage.records.log import FrameBatch
    from actcd.storage.records.segment import RecordSegment

WRITE_BUFFER_SIZE_BYTES: Final = 16 << 20
"""Also limits the size of the log that has to be read when the store is opened after a crash."""
BLOCK_CACHE_SIZE_BYTES: Final = 32 << 20
BLOOM_FILTER_BITS_PER_KEY: Final = 10
"""One false positive in a hundred, so that most puts of new keys read no table."""
OPEN_FILES_MAX: Final = 512
RECORDS_FOLDER: Final = "records"

_MERGED_MAX_BYTES: Final = 26 << 20
"""Maximum size of a merge below LevelDB's level 0: a table and the ten to twelve overlapping ones of the next level."""

_FIRST_KEY: Final = b""
_LAST_KEY: Final = b"\xff"
"""Key of the row that ends every scan."""
_LIVE_END_KEY: Final = after(CURRENT)
"""Key of the row that ends scans of live rows."""
_BEHIND_LAST_KEY: Final = b"\xff" * 8
_REMOVED_PER_BATCH: Final = 1000
_UNMERGED_MIN: Final = 50_000
"""Fewer deleted history rows never cause a merge. An iterator steps over this many in 8 ms."""
_MERGED_BYTES_PER_ROW: Final = 200
"""Maximum work of such a merge for each deleted row."""
_REPLAYED_BYTES_MAX: Final = 2 << 20
"""A longer log of LevelDB is written to a table at the stop, and while it grows slowly, because a start needs 30 to
50 ms for each MiB of it."""
_SLOW_GROWTH_BYTES: Final = 512 << 10
_SLOW_GROWTH_CALLS: Final = 5
"""The log grows slowly if it gains less than this size in this many calls of collect_garbage(), which take a second.
Smaller tables would slow down a bulk load."""
_SPARE_BYTES_MIN: Final = 1 << 30
"""Free space needed to shorten the log, because LevelDB accepts no writes after it has failed to write a table."""
_ROLL_TIMEOUT_S: Final = 2.0
"""Timeout of a defragmentation's wait for pending writes to the last record file. These normally take 0.1 s."""


class LevelDbBatch:
    """Rows for LevelDB, and frames for the record log."""

    def __init__(self, backend: LevelDbBackend, rows: Any) -> None:
        self.written = False
        self._backend = backend
        self._rows = rows
        self._put_row = rows.put
        self._frames: list[FrameBatch] = []
        self._removed: list[int] = []
        """Main revisions of removed records."""

    def put(self, key: bytes, value: bytes) -> None:
        """Set *key*."""
        if key[0] == RECORDS_PREFIX:
            self.put_record(key, value)
        else:
            self._put_row(key, value)

    def put_record(self, at: bytes, kv: bytes) -> bytes:
        """Set the record key *at*, and return the live row that refers to it."""
        return self._backend.log.add(self._frames, at, kv)

    def delete(self, key: bytes) -> None:
        """Delete *key*."""
        if key[0] == RECORDS_PREFIX and (main := place_of_key(key)[0]) >= self._backend.log_start:
            self._put_row(DEAD + key[1:], b"")
            self._removed.append(main)
        else:
            self._rows.delete(key)

    def write(self, *, sync: bool = False) -> None:
        """Write the changes: all of them or, after an error or a crash, none."""
        self._backend.write_batch(self._frames, self._removed, self._rows)
        if sync:
            self._backend.sync()
        self.written = True


class LevelDbBackend(LevelDbReader):
    """The store in one directory. Create it with open_leveldb()."""

    def __init__(self, database: plyvel.DB, directory: Path, make_room: Callable[[], None], *, durable: bool) -> None:
        super().__init__(database)
        self._durable = durable
        self._directory = directory
        self._make_room = make_room
        self._files = Listing(directory)
        self._second_names = HardLinks(directory)
        self._second_names.clear()
        self.open_snapshots = OpenSnapshots()
        self._unmerged_count = 0
        """Number of history rows that were deleted since the history was last merged."""
        self._dying: set[int] = set()
        """Numbers of the record files that have lost records since the last collection of garbage."""
        self._log_sizes: deque[int] = deque(maxlen=_SLOW_GROWTH_CALLS + 1)
        """Sizes of LevelDB's log at the last collections of garbage."""
        self._writing = Lock()
        """Held during each write, so that the files of the record log and their manifest change together."""
        self._cleaning = Lock()
        """Held while record files are rewritten or deleted, which two threads may do. Acquired before _writing."""

    def open_log(self) -> None:
        """Open the record log. Raises OSError or DamagedRecord."""
        manifest = [decode_row(value) for value in self.scan_values(MANIFEST, MANIFEST_END)]
        self.log = RecordLog(self._directory / RECORDS_FOLDER, manifest, durable=self._durable)
        self._has_log = True
        self._has_old_records = next(self.scan_rows(RECORDS, after(RECORDS)), None) is not None

    def snapshot(self) -> Reader:
        """Return a snapshot of the store. Its contents use disk space until it is dropped."""
        rows = self._source.iterator(verify_checksums=True)
        return LevelDbSnapshot(rows, self.log_start, self.log.snapshot(), self.open_snapshots.add())

    def batch(self) -> LevelDbBatch:
        """Return an empty batch."""
        return LevelDbBatch(self, self._source.write_batch())

    def write(self, changes: Iterable[tuple[bytes, bytes | None]], *, sync: bool = False) -> None:
        """See Backend. Raises plyvel.IOError or OSError if the disk is full, even after space was made."""
        batch = self.batch()
        for key, value in changes:
            if value is None:
                batch.delete(key)
            else:
                batch.put(key, value)
        batch.write(sync=sync)

    def write_batch(self, frames: list[FrameBatch], removed: list[int], rows: Any) -> None:
        """Write one batch. The records are first, so that after a power loss no row refers to a missing one.

        *removed* has the main revision of each record that *rows* marks as deleted.
        """
        with self._writing:
            changed = {self._write_frames(each) for each in frames}
            for main in removed:
                segment = self.log.reader.segment_of(main)
                if segment is not None:
                    segment.dead_count += 1
                    changed.add(segment)
                    self._dying.add(segment.number)
            self._unmerged_count += len(removed)
            for segment in changed:
                rows.put(segment.row.key, segment.row.value)
            self._write_rows(rows)

    def _write_frames(self, frames: FrameBatch) -> RecordSegment:
        try:
            return self.log.write(frames)
        except OSError as error:
            if error.errno not in DISK_FULL_ERRNOS:
                raise
            self._make_room()
            return self.log.write(frames)

    def _write_rows(self, rows: Any) -> None:
        try:
            rows.write()
        except plyvel.IOError as error:
            if not any(os.strerror(number) in str(error) for number in DISK_FULL_ERRNOS):
                raise
            # LevelDB's log may contain a part of the batch, after which nothing could be read: start a new one.
            self._make_room()
            self._write_tables()
            rows.write()

    def _delete_rows(self, keys: Iterator[bytes], pace: Pace | None = None) -> None:
        while some := list(islice(keys, _REMOVED_PER_BATCH)):
            rows = self._source.write_batch()
            for key in some:
                rows.delete(key)
            self.write_batch([], [], rows)
            if pace is not None:
                pace.rest()

    def _row_keys(self, start: bytes, stop: bytes) -> Iterator[bytes]:
        """Return the keys of LevelDB's rows as they are now."""
        keys: Iterator[bytes] = self._source.iterator(
            start=start, stop=stop, include_value=False, fill_cache=False, verify_checksums=True
        )
        return keys

    def live_row(self, at: bytes) -> bytes:
        """Return the live row that refers to the record *at*."""
        return POINTER_TAG + at if place_of_key(at)[0] < self.log_start else self.log.reader.live_row(at)

    def clear(self) -> None:
        """Delete everything except for the description of the store."""
        with self._cleaning:
            self._delete_rows(self._row_keys(MANIFEST, MANIFEST_END))
            self.sync()
            self.log.clear()
            self.log.delete_obsolete()
            self._has_old_records = False
            self._delete_rows(self._row_keys(_FIRST_KEY, LAYOUT))
            self._delete_rows(self._row_keys(after(LAYOUT), _LIVE_END_KEY))
            self._delete_rows(self._row_keys(_LIVE_END_KEY + b"\x00", _LAST_KEY))

    def size_bytes(self) -> int:
        """Return the total size of all files, without those that have only second names."""
        return self._files.size_bytes() + self.log.size_bytes()

    def size_in_use_bytes(self) -> int:
        """See Backend. Data that is not in tables yet counts completely."""
        logs = self._files.size_bytes(".log")
        tables: int = self._source.approximate_size(_FIRST_KEY, _BEHIND_LAST_KEY)
        return min(tables + logs + self.log.size_in_use_bytes(), self.size_bytes())

    def rewriting_bytes(self) -> int:
        """Return how much of the store LevelDB may rewrite at any time."""
        # LevelDB merges a level when it is full, or after many unsuccessful reads.
        levels = [line.split() for line in self._source.get_property(b"leveldb.stats").decode().splitlines()[3:]]
        # the statistics are in whole MiB
        tables_bytes = {int(level[0]): int(level[2]) + 1 << 20 for level in levels if int(level[1])}
        level_0_bytes, level_1_bytes = tables_bytes.pop(0, 0), tables_bytes.get(1, 0)
        # tables of level 0 overlap with all of level 1
        merged_bytes = level_0_bytes + level_1_bytes if level_0_bytes else 0
        return max(merged_bytes, min(sum(tables_bytes.values()), _MERGED_MAX_BYTES))

    def compact(self, start: bytes | None = None, stop: bytes | None = None) -> None:
        """Merge the tables of a range, and delete the files that this replaces."""
        start, stop = start or _FIRST_KEY, stop or _BEHIND_LAST_KEY  # plyvel does not pass None on to LevelDB correctly
        self._write_tables()
        self._delete_rows(compaction_markers(self._source.approximate_size, start, stop))
        if start <= RECORDS < stop:
            self._finish_last_file()
            # The files with the most garbage first: on a full disk they make room for the others.
            for garbage_share in (1.0, GARBAGE_SHARE_MIN, 0.0):
                for _ in range(len(self.log.segments)):  # a compaction may add garbage all the time
                    if not self._clean(garbage_share):
                        break
        self._source.compact_range(start=start, stop=stop)
        self._write_tables()

    def _finish_last_file(self) -> None:
        """Complete the last record file if it has garbage, because only complete files are cleaned."""
        segments = self.log.segments
        if segments and segments[-1].dead_count and self.log.roll(_ROLL_TIMEOUT_S) == segments[-1].number:
            with self._writing:
                segments[-1].finish()

    def _clean(self, garbage_share: float, dying: Collection[int] = ()) -> bool:
        """Rewrite some record files without their deleted records. Return False if there was nothing to do."""
        with self._cleaning:
            run = choose(self.log.segments, garbage_share, dying)
            cleaned = bool(run) and self._rewrite(run)
            run.clear()  # files are deleted only after their last reference
            self.log.delete_obsolete()
            return cleaned

    def _rewrite(self, run: list[RecordSegment]) -> bool:
        """Replace the files of *run* by one. Return False if the disk has no room for it."""
        start, stop = DEAD + record_start(run[0].first)[1:], DEAD + record_start(run[-1].last + 1)[1:]
        with self._writing:  # the marks and their number are of one moment
            marks, used_marks = self._row_keys(start, stop), self._row_keys(start, stop)
            marks_count = sum([segment.dead_count for segment in run])
        try:
            made = rewrite(self.log, run, map(place_of_key, marks))
        except OSError as error:
            if error.errno not in DISK_FULL_ERRNOS:
                raise
            return False
        with self._writing:
            made.dead_count = sum([segment.dead_count for segment in run]) - marks_count
            rows = self._source.write_batch()
            for segment in run:
                rows.delete(segment.row.key)
            rows.put(made.row.key, made.row.value)
            self._write_rows(rows)
            self.log.replace(run, made)
        self.sync()
        self.log.retire(run)
        self._delete_rows(used_marks, Pace())
        return True

    def _write_tables(self) -> None:
        """Make LevelDB write its log to a table, and delete replaced files that were still in use before."""
        self._source.compact_range(start=_BEHIND_LAST_KEY, stop=_BEHIND_LAST_KEY)

    def purge_obsolete_files(self) -> None:
        """Free the blocks of files that LevelDB has deleted."""
        self._second_names.update()

    def collect_garbage(self) -> None:
        """Clean a part of the record log, drop deleted history rows, and keep LevelDB's log short."""
        with self._writing:
            dying, self._dying = self._dying, set()
        self._clean(GARBAGE_SHARE_MIN, dying)
        history_bytes = self._source.approximate_size(HISTORY, after(HISTORY))
        if self._unmerged_count >= max(_UNMERGED_MIN, history_bytes // _MERGED_BYTES_PER_ROW):
            self._unmerged_count = 0
            self.compact(HISTORY, after(HISTORY))
        self._shorten_log()

    def _shorten_log(self) -> None:
        sizes = self._log_sizes
        sizes.append(self._files.size_bytes(".log"))
        is_slow = len(sizes) == sizes.maxlen and max(sizes) - min(sizes) < _SLOW_GROWTH_BYTES
        if is_slow and sizes[-1] > _REPLAYED_BYTES_MAX and DISK.free_bytes(self._directory) > _SPARE_BYTES_MIN:
            self._write_tables()

    def close(self) -> None:
        """Close the database, which releases its lock, and delete the second names of its files."""
        if self._has_log:
            self.log.close()
            with suppress(OSError, plyvel.Error):  # then the next start reads the log
                if self._files.size_bytes(".log") > _REPLAYED_BYTES_MAX:
                    self._write_tables()
        self._source.close()
        self._second_names.clear()

    def sync(self) -> None:
        """See Backend. Syncs all log files, and the names of all files.

        A synced write of LevelDB covers only its current log. If it has just started a new one, the previous log is
        needed until its contents are in a table, and nothing has synced it.
        """
        if not self._durable:
            return
        for entry in os.scandir(self._directory):
            if entry.name.endswith(".log"):
                _sync(entry.path)
        _sync(str(self._directory))


def open_leveldb(
    directory: Path, make_room: Callable[[], None] = lambda: None, *, durable: bool = True
) -> LevelDbBackend:
    """Open the database in *directory*, or create it.

    The end of its log is repaired first if a power loss has torn it.

    *make_room* is called when a write fails because the disk is full, and may free reserved space. Without *durable*,
    nothing is synced, and a power loss may lose data.

    Raises StorageError with a text for the operator if the database cannot be opened.
    """
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    cut_torn_logs(directory)
    try:
        database = plyvel.DB(
            str(directory),
            create_if_missing=True,
            paranoid_checks=True,
            write_buffer_size=WRITE_BUFFER_SIZE_BYTES,
            lru_cache_size=BLOCK_CACHE_SIZE_BYTES,
            bloom_filter_bits=BLOOM_FILTER_BITS_PER_KEY,
            max_open_files=OPEN_FILES_MAX,
            compression=None,  # pointers do not compress, and trying it takes a third of the time of a bulk load
        )
    except plyvel.Error as error:
        reason = b" ".join(error.args).decode(errors="replace")
        raise StorageError(f"the store in {directory} cannot be opened: {reason}") from error
    backend = LevelDbBackend(database, directory, make_room, durable=durable)
    if durable:
        # When LevelDB opens, it writes the contents of its logs to synced tables, but does not sync their names or that
        # of the directory.
        for entry in os.scandir(directory):
            if entry.name.startswith("MANIFEST"):  # nor the list of tables of a new database
                _sync(entry.path)
        _sync(str(directory))
        _sync(str(directory.parent))
    try:
        check_layout(backend, str(directory))
        if needs_check(backend):
            delete_split_keys(database)
        backend.open_log()
        backend.sync()  # the name of the record log's folder
        if backend.get(_LAST_KEY) is None:
            backend.write([(_LIVE_END_KEY, b""), (_LAST_KEY, b"")])
    except StorageError:
        backend.close()
        raise
    except (plyvel.Error, DamagedRecord) as error:
        backend.close()
        advice = "" if isinstance(error, DamagedRecord) else "; restore it from a snapshot"
        raise StorageError(f"the store in {directory} is damaged: {error}{advice}") from error
    return backend


def _sync(path: str) -> None:
    with suppress(FileNotFoundError):  # its contents are in a table now, which LevelDB has synced
        sync_path(path)
