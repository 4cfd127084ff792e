"""Read access to the store at one revision: current and historic ranges, history for watchers, buckets.

A View from Store.view() belongs to the store's thread, and costs nothing to create: it reads the current store, and
ignores everything newer than its revision. pin() returns one that does not change, which another thread may read for
any length of time. Ranges return records (core/mvcc/record.py) in the form of responses, to avoid decoding them.

Scans are generator functions, never generator expressions, which become complete lists when they are compiled.
"""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Final

from actcd.core.errors import Compacted, FutureRevision
from actcd.core.mvcc.event import EVENT_BYTES_AT_A_TIME, EVENTS_AT_A_TIME, Event, EventType, ManyEvents, RevisionEvents
from actcd.core.mvcc.key_encoding import (
    CURRENT,
    FROM_KEY,
    RECORDS,
    REVISION_SIZE_BYTES,
    TOMBSTONE,
    after,
    attached_parts,
    bounds,
    history_bounds,
    history_prefix,
    history_revision,
    record_key,
    record_key_of_history,
    record_revision,
    record_start,
    revision_suffix,
    unescape,
)
from actcd.core.mvcc.record import POINTER_TAG, decode_kv, encode_deleted, key_of, revision_of_row
from actcd.core.mvcc.varint import varint
from actcd.core.pieces import in_pieces
from actcd.override import override

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.core.mvcc.key_encoding import Bucket
    from actcd.core.mvcc.read_limit import ReadLimit
    from actcd.core.mvcc.write_buffer import LayeredReader


_NO_VERSION: Final = (None, b"")
_SKIPPED: Final = (b"", b"")
_LAST_REVISION: Final = (1 << 63) - 1
_RESOLVED_AT_A_TIME: Final = 256

HISTORY_SIZE_BYTES_MAX = 8 << 20
"""Maximum size of one read of the history, except for a single revision that is larger."""


class View:
    """The store at *revision*, as of *applied_index*."""

    __slots__ = ("_limit", "applied_index", "applied_term", "compact_revision", "reader", "revision")

    def __init__(
        self, reader: LayeredReader, revision: int, compact_revision: int, applied_index: int, applied_term: int
    ) -> None:
        self.reader = reader
        self.revision = revision
        self.compact_revision = compact_revision
        self.applied_index = applied_index
        self.applied_term = applied_term
        self._limit: ReadLimit | None = None

    def is_current(self, revision: int) -> bool:
        """Return whether a read at *revision* (0 or less: that of the view) can use the live rows.

        Raises FutureRevision or Compacted if the revision is not readable.
        """
        if revision <= 0 or revision == self.revision:
            return self.reader.revision == self.revision  # False if the store has changed since
        if revision > self.revision:
            raise FutureRevision
        if revision < self.compact_revision:
            raise Compacted
        return False

    def pin(self) -> View:
        """Return the same view for one other thread, or for later use.

        Its keys do not change when entries are applied or compacted.

        Everything without revisions, which is all data except for keys, is as in the current store.
        """
        return View(self.reader.pin(), self.revision, self.compact_revision, self.applied_index, self.applied_term)

    def limited(self, limit: ReadLimit) -> View:
        """Return the same view for one read. Its gets, ranges and counts raise ReadTooLong at the *limit*."""
        view = View(self.reader, self.revision, self.compact_revision, self.applied_index, self.applied_term)
        view._limit = limit
        return view

    def spend(self, rows_count: int, size_bytes: int) -> None:
        """Count work against the limit, if there is one."""
        if self._limit is not None:
            self._limit.spend(rows_count, size_bytes)

    def get(self, key: bytes, revision: int = 0) -> bytes | None:
        """Return the encoded KeyValue of *key*, or None."""
        current = self.is_current(revision)
        row = self.reader.get(CURRENT + key)
        if row is not None and (current or revision_of_row(row)[0] <= (revision if revision > 0 else self.revision)):
            kv: bytes | None = self.reader.live_kv(row)
        else:
            kv = None if current else self._get_at(key, revision if revision > 0 else self.revision)
        self.spend(1, len(kv or b""))
        return kv

    def range(self, key: bytes, range_end: bytes, revision: int = 0, limit: int = 0) -> list[bytes]:
        """Return the records of [key, range_end) in key order, at most *limit* unless that is 0."""
        reader = self.reader
        if not self.is_current(revision):
            found = self._rows_at(key, range_end, revision)
            return self.resolve(list(islice(found, limit) if limit > 0 else found))
        if not range_end:
            row = reader.get(CURRENT + key)
            return [] if row is None else self.resolve([row])
        found = reader.scan_values(*bounds(CURRENT, key, range_end))
        rows = list(islice(found, limit) if limit > 0 else found)
        self.spend(len(rows), 0)
        return self.resolve(rows)

    def resolve(self, rows: list[bytes]) -> list[bytes]:
        """Return the records that live *rows* refer to."""
        if self._limit is not None:
            self._limit.spend(0, self.reader.records_bytes(rows))
        if len(rows) <= _RESOLVED_AT_A_TIME:
            return self.reader.resolve(rows)
        records: list[bytes] = []
        for some in in_pieces(rows, _RESOLVED_AT_A_TIME):
            records += self.reader.resolve(some)
        return records

    def walk(self, key: bytes, range_end: bytes, revision: int = 0) -> Iterator[bytes]:
        """Yield the records of [key, range_end) one by one, for callers that stop at a size limit."""
        if not self.is_current(revision):
            return self._resolved(self._rows_at(key, range_end, revision))
        if not range_end:
            return iter(self.range(key, b""))
        return self._resolved(self.reader.scan_values(*bounds(CURRENT, key, range_end)))

    def count(self, key: bytes, range_end: bytes, revision: int = 0) -> int:
        """Return the number of keys in [key, range_end) by scanning them."""
        if not self.is_current(revision):
            return sum(1 for _ in self._rows_at(key, range_end, revision))
        count = 0
        for _ in self.reader.scan_keys(*bounds(CURRENT, key, range_end)):
            self.spend(1, 0)
            count += 1
        return count

    def history(
        self,
        start_revision: int,
        revisions_max: int,
        *,
        prev_kv: bool = False,
        size_bytes_max: int = HISTORY_SIZE_BYTES_MAX,
    ) -> list[RevisionEvents]:
        """Return all changes from *start_revision* on, oldest first, in whole revisions.

        At most *revisions_max* revisions are returned, and none after the KeyValues exceed *size_bytes_max*. They
        have at most EVENTS_AT_A_TIME events. A larger revision comes alone, and its events are read later. Raises
        Compacted. Events have prev_kv only on request: the KeyValue at mod_revision - 1, or None if the key was created
        or this revision is compacted.
        """
        if start_revision < self.compact_revision:
            raise Compacted
        history: list[RevisionEvents] = []
        events: list[Event] = []
        last = 0
        size_bytes = count = 0
        for at, kv in self.reader.scan(record_start(max(start_revision, 0)), after(RECORDS)):
            if not kv:  # etcd's tools mark a raised revision like this; it is not a change
                continue
            main, _, tombstone = record_revision(at)
            if main > self.revision:
                break
            if main != last:
                if len(history) == revisions_max or size_bytes > size_bytes_max:
                    break
                events = []
                history.append(RevisionEvents(main, events))
                last = main
            count += 1
            if count > EVENTS_AT_A_TIME or size_bytes > size_bytes_max + EVENT_BYTES_AT_A_TIME:
                return history[:-1] or [RevisionEvents(main, _StoredEvents(self.pin(), main, prev_kv=prev_kv))]
            event = self.event(kv, main, tombstone=tombstone, prev_kv=prev_kv)
            events.append(event)
            size_bytes += len(kv) + len(event.prev_kv or b"")
        return history

    def event(self, kv: bytes, main: int, *, tombstone: bool, prev_kv: bool) -> Event:
        """Return the event of a record of the revision *main*, as in history()."""
        key = key_of(kv)
        before = None
        if prev_kv and main - 1 >= self.compact_revision and (tombstone or not _is_create(kv, main)):
            before = self._get_at(key, main - 1)
        if tombstone:
            return Event(EventType.DELETE, key, encode_deleted(key, varint(main)), before)
        return Event(EventType.PUT, key, kv, before)

    def revisions(self, start_revision: int = 0) -> Iterator[tuple[bytes, bytes]]:
        """Return the keys and values of etcd's bucket "key" from *start_revision* on, in order."""
        return _unprefixed(self.reader.scan(record_start(start_revision), after(RECORDS)))

    def revision_parts(self, first: int = 0, last: int = _LAST_REVISION) -> Iterator[list[bytes]]:
        """Like revisions(), but return parts (core/mvcc/record_parts.py), from *first* to *last*."""
        return self.reader.record_parts(record_start(first), record_start(last + 1), [])

    def revision_part_sizes(self, first: int = 0, last: int = _LAST_REVISION) -> Iterator[list[int]]:
        """Return the sizes of revision_parts(), which is much faster."""
        return self.reader.record_part_sizes(record_start(first), record_start(last + 1), [])

    def bucket_get(self, bucket: Bucket, key: bytes) -> bytes | None:
        """Return the value of *key* in *bucket*, or None."""
        return self.reader.get(bucket.prefix + key)

    def bucket_items(self, bucket: Bucket) -> Iterator[tuple[bytes, bytes]]:
        """Return keys and values of *bucket* in order."""
        prefix = bucket.prefix
        return _unprefixed(self.reader.scan(prefix, after(prefix)))

    def attached(self) -> Iterator[tuple[int, bytes]]:
        """Return (lease id, key) of every live key that has a lease."""
        return map(attached_parts, self.reader.scan_keys(b"a", b"b"))

    def versions_at(self, key: bytes, range_end: bytes, revision: int) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys of [key, range_end) that were live at *revision*, in order, with their live rows then.

        For each stored row that is skipped, it yields an empty one, so that the caller can pause.
        """
        replaced = self._replaced_at(key, range_end, revision)
        other, other_row = next(replaced, _NO_VERSION)
        for at, row in self.reader.scan(*bounds(CURRENT, key, range_end)):
            name, older_row = at[1:], b""
            while other is not None and other <= name:
                if other == name and other_row:
                    older_row = other_row
                else:
                    yield other, other_row
                other, other_row = next(replaced, _NO_VERSION)
            yield name, row if revision_of_row(row)[0] <= revision else older_row
        while other is not None:
            yield other, other_row
            other, other_row = next(replaced, _NO_VERSION)

    def last_change(self, key: bytes, revision: int) -> tuple[int, int, bool] | None:
        """Return the latest stored change of *key* up to *revision*: main, sub, and whether it is a tombstone."""
        row = self.reader.get(CURRENT + key)
        if row is not None:
            main, sub = revision_of_row(row)
            if main <= revision and sub >= 0:
                return main, sub, False
        found = self._newest(history_prefix(key), revision + 1)
        if found is None:
            return None
        at, mark = found
        return *history_revision(at), mark == TOMBSTONE

    def _replaced_at(self, key: bytes, range_end: bytes, revision: int) -> Iterator[tuple[bytes | None, bytes]]:
        """Yield each key that has a history at *revision*, with its latest row there; empty for a tombstone.

        Other rows of the history yield _SKIPPED.
        """
        below = revision_suffix(revision + 1)
        newest = b""
        row = b""
        for at, mark in self.reader.scan(*history_bounds(key, range_end)):
            if newest and at[:-REVISION_SIZE_BYTES] != newest[:-REVISION_SIZE_BYTES]:
                yield unescape(newest[1:-REVISION_SIZE_BYTES]), row
                newest = b""
            else:
                yield _SKIPPED
            if at[-REVISION_SIZE_BYTES:] < below:
                newest = at
                row = b"" if mark == TOMBSTONE else POINTER_TAG + record_key_of_history(at)
        if newest:
            yield unescape(newest[1:-REVISION_SIZE_BYTES]), row

    def _rows_at(self, key: bytes, range_end: bytes, revision: int) -> Iterator[bytes]:
        for _, row in self.versions_at(key, range_end, revision if revision > 0 else self.revision):
            self.spend(1, 0)
            if row:
                yield row

    def _resolved(self, rows: Iterator[bytes]) -> Iterator[bytes]:
        for row in rows:  # one by one, because a value may have several megabytes
            yield self.reader.resolve([row])[0]

    def _get_at(self, key: bytes, revision: int) -> bytes | None:
        """Return the KeyValue of *key* at *revision*, which may still be the live one."""
        change = self.last_change(key, revision)
        if change is None or change[2]:
            return None
        return self.reader.live_kv(POINTER_TAG + record_key(change[0], change[1]))

    def _newest(self, prefix: bytes, below: int) -> tuple[bytes, bytes] | None:
        """Return the latest history row under *prefix* whose main revision is lower than *below*."""
        return self.reader.finder()(prefix, prefix + revision_suffix(below))


class _StoredEvents(ManyEvents):
    """The events of one revision in a pinned view."""

    def __init__(self, view: View, main: int, *, prev_kv: bool) -> None:
        self._view = view
        self._main = main
        self._prev_kv = prev_kv

    @override
    def pieces(self) -> Iterator[list[Event]]:
        view, main = self._view, self._main
        piece: list[Event] = []
        size_bytes = 0
        for at, kv in view.reader.scan(record_start(main), record_start(main + 1)):
            if len(piece) == EVENTS_AT_A_TIME or size_bytes > EVENT_BYTES_AT_A_TIME:
                yield piece
                piece, size_bytes = [], 0
            event = view.event(kv, main, tombstone=record_revision(at)[2], prev_kv=self._prev_kv)
            piece.append(event)
            size_bytes += len(kv) + len(event.prev_kv or b"")
        yield piece


def covers(key: bytes, range_end: bytes, tested: bytes) -> bool:
    """Return whether [key, range_end) contains *tested*, including the special meanings of range_end."""
    if not range_end:
        return tested == key
    return tested >= key and (range_end == FROM_KEY or tested < range_end)


def _unprefixed(items: Iterator[tuple[bytes, bytes]]) -> Iterator[tuple[bytes, bytes]]:
    for key, value in items:
        yield key[1:], value


def _is_create(kv: bytes, main: int) -> bool:
    return decode_kv(kv).create_revision == main
