"""Derive live rows, histories and attachments to leases from the records.

etcd's database contains only records, so this is necessary for a store that was imported from one. It is also done at
the next start if the derived rows of a store are wrong or incomplete. Keys: core/mvcc/key_encoding.py.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.gil import allow_switch
from actcd.core.mvcc.key_encoding import (
    CURRENT,
    LAYOUT,
    RECORDS,
    TOMBSTONE,
    after,
    attached_key,
    history_key,
    record_revision,
    record_start,
)
from actcd.core.mvcc.record import key_of, revision_of_row, succession

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from actcd.core.mvcc.backend import Backend, Reader

BATCH_SIZE_BYTES = 1 << 20
"""Size of a write, which is large enough to make the overhead of a batch negligible."""

_SEEN_SLOTS: Final = 8 << 20
REBUILD_MARK = LAYOUT + b"doubted"
"""A row with this key marks the derived rows as invalid, so that the next start derives them again."""


def rebuild(backend: Backend) -> None:
    """Write the derived rows of *backend*, which must not contain any yet."""
    derivation = Derivation(backend)
    for records in batches(backend.scan(record_start(0), after(RECORDS))):
        derivation.add(records)
    derivation.finish()


def batches(items: Iterable[tuple[bytes, bytes]]) -> Iterator[list[tuple[bytes, bytes]]]:
    """Yield *items* in lists for one write each."""
    batch: list[tuple[bytes, bytes]] = []
    size_bytes = 0
    for item in items:
        batch.append(item)
        size_bytes += len(item[0]) + len(item[1])
        if size_bytes > BATCH_SIZE_BYTES:
            yield batch
            batch = []
            size_bytes = 0
    yield batch


def needs_rebuild(reader: Reader) -> bool:
    """Return whether REBUILD_MARK was set, and rebuild_in_place() has not finished since."""
    return reader.get(REBUILD_MARK) is not None


def rebuild_in_place(backend: Backend) -> None:
    """Durably replace the derived rows by new ones. This takes long."""
    backend.drop_derived_rows()
    rebuild(backend)
    backend.sync()
    backend.write([(REBUILD_MARK, None)], sync=True)


class Derivation:
    """Derives rows from the records, which must be passed in order."""

    def __init__(self, backend: Backend) -> None:
        self.key_count = 0
        """Number of live keys, without the empty one, which only marks a raised revision."""
        self._backend = backend
        self._leased: dict[bytes, int] = {}
        """Live keys that have a lease."""
        self._seen = bytearray(_SEEN_SLOTS)
        """A mark at the hash of each key so far. After a compaction, most keys have one record, and need no lookup."""

    def add(self, records: list[tuple[bytes, bytes]]) -> None:
        """Write the rows of the next *records*, which the backend contains."""
        rows: dict[bytes, bytes | None] = {}
        for at, kv in records:
            allow_switch()
            self._derive(at, kv, rows)
        self._backend.write([(key, rows[key]) for key in sorted(rows)])  # LevelDB inserts sorted rows faster

    def finish(self) -> None:
        """Attach the live keys to their leases."""
        for batch in batches(self._attachments()):
            self._backend.write(batch)

    def _attachments(self) -> Iterator[tuple[bytes, bytes]]:
        for key, lease in self._leased.items():
            yield attached_key(lease, key), b""

    def _derive(self, at: bytes, kv: bytes, rows: dict[bytes, bytes | None]) -> None:
        main, sub, tombstone = record_revision(at)
        key = key_of(kv)
        _, version, lease = (b"", 0, 0) if tombstone or not kv else succession(kv, key)
        live_key = CURRENT + key
        slot = hash(live_key) % _SEEN_SLOTS
        before: bytes | None = None
        if self._seen[slot] and version != 1:
            before = rows[live_key] if live_key in rows else self._backend.get(live_key)
        if before is not None:
            rows[history_key(key, *revision_of_row(before))] = b""
        if key:
            self.key_count += (0 if tombstone else 1) - (0 if before is None else 1)
        self._seen[slot] = 1
        if tombstone:
            rows[history_key(key, main, sub)] = TOMBSTONE
        rows[live_key] = None if tombstone else self._backend.live_row(at)
        self._leased.pop(key, None)
        if lease:
            self._leased[key] = lease
