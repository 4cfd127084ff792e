"""Compaction: which revisions it removes, and their removal in small steps.

A revision is removed if there is a newer one of its key at or below the compact revision. A tombstone below the compact
revision is removed, too. A tombstone exactly at the compact revision stays until the next compaction, so that a watcher
that starts there receives it.

Only the revisions between the previous and the new compact revision are scanned; each removes its predecessor. Nothing
that is readable at or above the compact revision is ever removed, so the steps need not be atomic together. The marks
in bucket meta are etcd's: scheduledCompactRev before the removal, finishedCompactRev after it.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

from actcd.core.errors import Compacted, FutureRevision
from actcd.core.mvcc.key_encoding import (
    DEAD,
    RECORDS,
    TOMBSTONE,
    Bucket,
    history_key,
    history_prefix,
    record_key,
    record_key_of_history,
    record_revision,
    record_start,
    revision_at,
)
from actcd.core.mvcc.record import key_of, succession
from actcd.core.steps import Meter, next_rows

if TYPE_CHECKING:
    from actcd.core.mvcc.backend import Find, Reader
    from actcd.core.mvcc.index.predecessors import Predecessors
    from actcd.core.mvcc.write_buffer import WriteBuffer

NEVER = -1
"""The compact revision of a store that was never compacted."""
SCHEDULED = Bucket.META.prefix + b"scheduledCompactRev"
FINISHED = Bucket.META.prefix + b"finishedCompactRev"


class Compaction:
    """The compact revision, and the state of the removal. Belongs to the store's thread."""

    __slots__ = (
        "_cursor",
        "_finished",
        "_is_resumed",
        "_staging",
        "_targets",
        "removed_count",
        "revision",
        "scanned_count",
    )

    def __init__(self, staging: WriteBuffer) -> None:
        """Read the marks, and continue a removal that was interrupted by a crash."""
        self._staging = staging
        self.scanned_count = self.removed_count = 0
        """Number of revisions scanned and removed since the start."""
        scheduled = read_mark(staging, SCHEDULED)
        self._finished = read_mark(staging, FINISHED)
        self.revision = max(scheduled, self._finished)
        self._targets: deque[int] = deque([scheduled] if scheduled > self._finished else [])
        self._cursor = record_start(max(self._finished, 0))
        self._is_resumed = self.running
        """Whether records after the cursor may have been removed before the start."""

    @property
    def running(self) -> bool:
        """Return whether step() has anything left to remove."""
        return bool(self._targets)

    def begin(self, revision: int, store_revision: int) -> None:
        """Set the compact revision and stage its mark; see Store.begin_compaction()."""
        if revision <= self.revision:
            raise Compacted
        if revision > store_revision:
            raise FutureRevision
        self.revision = revision
        self._targets.append(revision)
        self._staging.change(SCHEDULED, _mark(revision))

    def step(self, limit: int) -> bool:
        """Remove at most *limit* revisions, and no more than a step can. Return True when nothing is left.

        The removals are staged, and written with the next batch. The space of a removed record is freed then or later,
        never before.
        """
        if not self._targets:
            return True
        staging = self._staging
        target = self._targets[0]
        removed: list[bytes] = []
        superseded = _Superseded(staging.key_index.predecessors, staging.finder(), self._finished, target)
        meter = Meter()
        end = record_start(target + 1)
        stop = self._after_removed(end) if self._is_resumed else end
        for at, kv in staging.scan(self._cursor, stop):
            doomed = superseded.by(at, kv)
            if removed and len(removed) + len(doomed) > 2 * limit:  # there are two rows for each revision
                break
            removed += doomed
            self.removed_count += len(doomed) // 2
            self.scanned_count += 1
            self._cursor = at + b"\x00"
            meter.spend(1 + len(doomed) // 2, len(kv))
            if meter.ends_step():
                break
        else:
            self._cursor = stop
        for key in removed:
            if key.startswith(RECORDS):
                staging.remove_record(key)
            else:
                staging.change(key, None)
        if self._cursor == end:
            self._finish()
        return not self._targets

    def _after_removed(self, end: bytes) -> bytes:
        """Return the end of a step's number of removed records, or *end*. A scan skips them without a pause."""
        scan = self._staging.scan_keys(DEAD + self._cursor[1:], DEAD + end[1:])
        marks = next_rows(scan)
        return RECORDS + marks[-1][1:] + b"\x00" if next(scan, None) else end

    def _finish(self) -> None:
        self._finished, self._is_resumed = self._targets.popleft(), False
        self._cursor = record_start(self._finished)
        self._staging.key_index.forget(self._finished)
        self._staging.change(FINISHED, _mark(self._finished))


class _Superseded:
    """Finds the revisions that a compaction at *target* removes, given all records of a scan in order.

    The predecessor of a revision is looked up at most once for each key. After that, it is the previous record of the
    scan.
    """

    __slots__ = ("_find", "_finished", "_newest", "_predecessors", "_target")

    def __init__(self, predecessors: Predecessors, find: Find, finished: int, target: int) -> None:
        self._predecessors = predecessors
        self._find = find
        self._finished = finished
        self._target = target
        self._newest: dict[bytes, bytes] = {}
        """For each key, the record key of its latest change if that is a put."""

    def by(self, at: bytes, kv: bytes) -> list[bytes]:
        """Return the rows to remove because of the record *at*: the previous put, and a tombstone's own record."""
        main, sub, tombstone = record_revision(at)
        key = key_of(kv)
        doomed: list[bytes] = []
        before = self._newest.get(key, b"")
        self._newest[key] = b"" if tombstone else at
        # Earlier revisions were already removed by the last compaction, and LevelDB is slow at searching ranges with
        # many deleted rows.
        if not before and main > self._finished and (tombstone or _may_follow(kv, key)):
            before = self._predecessor(key, main, sub)
        if before:
            before_main, before_sub = revision_at(before, 1)
            doomed = [history_key(key, before_main, before_sub), before]
        if tombstone and main < self._target:
            doomed += [history_key(key, main, sub), at]
        return doomed

    def _predecessor(self, key: bytes, main: int, sub: int) -> bytes:
        """Return the record key of the put that a change has replaced; empty if it is removed."""
        replaced_main, replaced_sub = self._predecessors.find(main, sub)
        if replaced_main:
            return record_key(replaced_main, replaced_sub)
        found = self._find(history_prefix(key), history_key(key, main, sub))
        return b"" if found is None or found[1] == TOMBSTONE else record_key_of_history(found[0])


def _may_follow(kv: bytes, key: bytes) -> bool:
    """Return whether the put *kv* may have a predecessor.

    etcd's restore marks a raised revision by a put of the empty key. It has no contents, and so no version.
    """
    return not kv or succession(kv, key)[1] > 1


def _mark(revision: int) -> bytes:
    return record_key(revision, 0)[len(RECORDS) :]


def read_mark(reader: Reader, key: bytes) -> int:
    mark = reader.get(key)
    return NEVER if mark is None else int.from_bytes(mark[:8], "big")
