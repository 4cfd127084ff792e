"""A write transaction: the changes of one entry, which have the same main revision.

This is the hottest code of the store. A put of a new key stages its record and its live row. A put of an existing key
also stages a history row for the replaced version.
"""

from __future__ import annotations

from itertools import chain, islice
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.event import EVENT_BYTES_AT_A_TIME, EVENTS_AT_A_TIME, Event, EventType, RevisionEvents
from actcd.core.mvcc.key_encoding import (
    CURRENT,
    TOMBSTONE,
    attached_key,
    bounds,
    encode_revision,
    history_key,
    history_prefix,
    record_key,
)
from actcd.core.mvcc.packed_events import PackedEvents
from actcd.core.mvcc.record import (
    encode_deleted,
    encode_key_only,
    encode_kv,
    mod_revision_of,
    revision_of_row,
    succession,
)
from actcd.core.mvcc.varint import varint
from actcd.core.mvcc.view import View
from actcd.core.tuples import make_tuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.mvcc.key_index import KeyIndex
    from actcd.core.mvcc.store import LeaseAttachments, Store


KEYS_PER_GENERATION = 1 << 16
"""A large deletion begins a new generation of staged rows after this many keys. Its dictionaries grow within 5 ms."""

_KEPT_PER_DELETED_MAX: Final = 8
"""With more live keys between them, deleted ones hardly delay scans, and compacting their range would take long."""
_PUT = EventType.PUT
_DELETE = EventType.DELETE


class WriteTxn:
    """Changes at revision + 1. Reads include the changes made so far."""

    __slots__ = (
        "_count",
        "_divided_at",
        "_encoded_main",
        "_events",
        "_leases",
        "_main",
        "_packed",
        "_packed_until_bytes",
        "_staging",
        "_store",
    )

    def __init__(self, store: Store, leases: LeaseAttachments) -> None:
        self._store = store
        self._leases = leases
        self._staging = store.staging
        self._main = store.revision + 1
        self._encoded_main = varint(self._main)
        self._count = 0
        """Number of changes, which is the next sub revision."""
        self._events: list[Event] = []
        self._packed: PackedEvents | None = None
        """The events before those in _events."""
        self._packed_until_bytes = store.read_bytes
        self._divided_at = 0

    @property
    def revision(self) -> int:
        """The revision for reads: one higher as soon as a key has changed."""
        return self._main if self._count else self._main - 1

    @property
    def compact_revision(self) -> int:
        """The oldest revision that can be read."""
        return self._store.compact_revision

    @property
    def key_index(self) -> KeyIndex | None:
        """The index of all live keys, including the changes so far; None until it is complete."""
        return self._store.complete_key_index

    def view(self) -> View:
        """Return a view that includes the changes so far. Valid until the next change."""
        store = self._store
        return View(self._staging, self.revision, store.compact_revision, store.applied_index, store.applied_term)

    def count(self, key: bytes, range_end: bytes) -> int:
        """Return the number of live keys in [key, range_end), including the changes so far."""
        return self._store.count(key, range_end)

    def get(self, key: bytes) -> bytes | None:
        """Return the encoded KeyValue of *key*, or None."""
        row = self._staging.get_current(CURRENT + key)
        if row is None:
            return None
        kv = self._staging.live_kv(row)
        self._store.read_bytes += len(kv)
        return kv

    def range(self, key: bytes, range_end: bytes, revision: int = 0, limit: int = 0) -> list[bytes]:
        """Return records like View.range(), including the changes so far."""
        return self.view().range(key, range_end, revision, limit)

    def put(self, key: bytes, value: bytes, lease: int = 0) -> bytes | None:
        """Set *key*, and return the KeyValue that it replaces, or None.

        A lease of 0 detaches the key from its lease.
        """
        staging = self._staging
        live_key = CURRENT + key
        row = staging.take_current(live_key)
        before: bytes | None = None
        create_revision = self._encoded_main
        version = 1
        old_lease = 0
        if row is not None:
            before = staging.live_kv(row)
            create_revision, version, old_lease = succession(before, key)
            version += 1
            self._store.read_bytes += len(before)
            self._store.key_index.changed(key)
            self._keep_version(key, row)
        kv = encode_kv(key, create_revision, self._encoded_main, version, value, lease)
        self._store.largest_bytes = max(self._store.largest_bytes, len(kv))
        at = record_key(self._main, self._count)
        staging.revision = self._main
        staging.put_current(live_key, staging.put_record(at, kv))
        if lease != old_lease:
            self._move(key, old_lease, lease)
        prev_kv = self._before_main(key, before) if self._count and before is not None else before
        self._events.append(make_tuple(Event, (_PUT, key, kv, prev_kv)))
        self._count += 1
        return before

    def delete_range(self, key: bytes, range_end: bytes, deleted: Callable[[bytes], object] | None = None) -> int:
        """Delete the keys of [key, range_end), and return their number. *deleted* gets each KeyValue, in key order."""
        staging = self._staging
        if not range_end:
            row = staging.get_current(CURRENT + key)
            if row is None:
                return 0
            self._delete(key, row, deleted)
            return 1
        count = self.count(key, range_end)
        if count:
            # The limit ends the scan, which would otherwise continue through deleted keys after the last live one.
            for at, live_row in islice(staging.scan(*bounds(CURRENT, key, range_end)), count):
                self._delete(at[1:], live_row, deleted)
        return count

    def end(self) -> RevisionEvents | None:
        """Finish the transaction. If anything has changed, increase the store's revision and return the changes."""
        if not self._count:
            return None
        self._store.revision = self._main
        if self._packed is None:
            return make_tuple(RevisionEvents, (self._main, self._events))
        packed, key_index = self._packed, self.key_index
        packed.add(self._events)
        if self._divided_at:
            first, end = packed.key_min, packed.key_max + b"\x00"
            if key_index is None or key_index.count(first, end) <= _KEPT_PER_DELETED_MAX * self._count:
                self._store.emptied.append((CURRENT + first, CURRENT + end))
        return RevisionEvents(self._main, packed)

    def _delete(self, key: bytes, row: bytes, deleted: Callable[[bytes], object] | None) -> None:
        store, staging = self._store, self._staging
        unpacked_bytes = store.read_bytes - self._packed_until_bytes
        if len(self._events) >= EVENTS_AT_A_TIME or unpacked_bytes > EVENT_BYTES_AT_A_TIME:
            self._pack()
        main, sub = self._main, self._count
        before = staging.live_kv(row)
        store.read_bytes += len(before)
        self._keep_version(key, row)
        staging.revision = main
        staging.put_record(record_key(main, sub) + TOMBSTONE, encode_key_only(key))
        staging.put_history(history_key(key, main, sub), TOMBSTONE)
        staging.put_current(CURRENT + key, None)
        store.key_index.deleted(key)
        _, _, lease = succession(before, key)
        if lease:
            self._move(key, lease, 0)
        kv = encode_deleted(key, self._encoded_main)
        prev_kv = self._before_main(key, before) if sub else before
        self._events.append(make_tuple(Event, (_DELETE, key, kv, prev_kv)))
        self._count += 1
        if deleted is not None:
            deleted(before)

    def _pack(self) -> None:
        """Keep the containers of a large deletion small, because growing or freeing one keeps the GIL."""
        if self._packed is None:
            self._packed = PackedEvents()
        self._packed.add(self._events)
        self._events, self._packed_until_bytes = [], self._store.read_bytes
        if self._count - self._divided_at >= KEYS_PER_GENERATION:
            self._divided_at = self._count
            self._staging.divide()

    def _keep_version(self, key: bytes, row: bytes) -> None:
        """Add the version that a live *row* refers to, and which is being replaced, to the history of *key*."""
        main, sub = revision_of_row(row)
        if sub >= 0:  # the first layout added each version to the history when it was written
            replaced = encode_revision(main, sub)
            self._staging.put_history(history_prefix(key) + replaced, b"")
            self._store.compaction.predecessors.add(encode_revision(self._main, self._count), replaced)

    def _move(self, key: bytes, old_lease: int, lease: int) -> None:
        if old_lease:
            self._staging.change(attached_key(old_lease, key), None)
            self._leases.detach(old_lease, key)
        if lease:
            self._staging.change(attached_key(lease, key), b"")
            self._leases.attach(lease, key)

    def _before_main(self, key: bytes, before: bytes) -> bytes | None:
        """Return the KeyValue before this transaction. *before* may already be one of its changes."""
        if mod_revision_of(before) != self._main:
            return before
        return next(event.prev_kv for event in chain(self._packed or (), self._events) if event.key == key)
