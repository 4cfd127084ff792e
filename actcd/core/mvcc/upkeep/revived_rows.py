"""Find deleted rows that LevelDB has brought back in a store of the first layout.

With an open snapshot, LevelDB 1.22 and 1.23 can lose a deletion and keep the deleted value (storage/leveldb.py). They
never lose a value. The first layout stored each version three times: as a record, in the history of its key and, if it
was live, under the key. So if a version is missing in one of these places, it was deleted, and the other places contain
it again. This runs once, when a store of this layout is opened for the first time by a newer version. Its rows are rows
of LevelDB.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.mvcc.key_encoding import (
    ATTACHED,
    CURRENT,
    HISTORY,
    LAYOUT,
    RECORDS,
    after,
    attached_parts,
    history_key,
    history_prefix,
    record_key_of_history,
    record_revision,
)
from actcd.core.mvcc.record import decode_kv, key_of, revision_of_row, untagged
from actcd.core.mvcc.upkeep.integrity_check import NO_CHANGE, iter_keys, weight
from actcd.core.mvcc.upkeep.rebuild import REBUILD_MARK, needs_rebuild
from actcd.core.steps import Meter

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.core.mvcc.backend import Backend, Reader

CHECK_MARK = LAYOUT + b"unchecked"
"""Exists until a store of the first layout has been checked."""


def mark_for_check(backend: Backend) -> None:
    """Record that the rows have not been checked yet."""
    backend.write([(CHECK_MARK, b"")], sync=True)


def needs_check(reader: Reader) -> bool:
    """Return whether mark_for_check() was called, and remove_revived() has not ended since."""
    return reader.get(CHECK_MARK) is not None


def remove_revived(backend: Backend) -> int:
    """Delete the revived rows of *backend*, and return their number.

    If there are any, the store is also marked, so that the remaining rows are derived again. This takes some
    microseconds per key.
    """
    # An interrupted rebuild has left records without derived rows, which were not deleted.
    revived = set() if needs_rebuild(backend) else _find_revived(backend)
    changes: dict[bytes, bytes | None] = dict.fromkeys([*revived, CHECK_MARK])
    if revived:
        changes[REBUILD_MARK] = b""
    backend.write(changes.items(), sync=True)
    return len(revived)


def _find_revived(backend: Reader) -> set[bytes]:
    revived: set[bytes] = set()
    difference = sum(weight(*record_revision(at)) for at in backend.scan_keys(RECORDS, after(RECORDS)))
    for found in iter_keys(backend, Meter()):
        if found is None:
            continue
        key, row, newest, history_weight = found
        difference -= history_weight
        if row is None and not newest.is_tombstone:
            # The deletion of this key was compacted, and so was its whole history.
            revived.update(backend.scan_keys(history_prefix(key), after(history_prefix(key))))
        elif row is not None and (newest == NO_CHANGE or newest.is_tombstone or newest.main != revision_of_row(row)[0]):
            revived.add(CURRENT + key)
    if difference:
        revived.update(_unpaired(backend))
    revived.update([record_key_of(backend, at) for at in revived if at.startswith(HISTORY)])
    # The rebuild that follows any finding also replaces the attachments.
    return revived or set(_stale_attachments(backend))


def _stale_attachments(backend: Reader) -> Iterator[bytes]:
    for at in backend.scan_keys(ATTACHED, after(ATTACHED)):
        lease, key = attached_parts(at)
        row = backend.get(CURRENT + key)
        if row is None or decode_kv(untagged(backend.resolve([row])[0])).lease != lease:
            yield at


def record_key_of(reader: Reader, history: bytes) -> bytes:
    """Return the key of the record that a history row refers to."""
    tombstone = reader.get(history)
    return record_key_of_history(history) + (tombstone or b"")


def _unpaired(reader: Reader) -> set[bytes]:
    """Return the records without a history row, and the history rows without a record."""
    unpaired: set[bytes] = set()
    for at, kv in reader.scan(RECORDS, after(RECORDS)):
        main, sub, _ = record_revision(at)
        if reader.get(history_key(key_of(kv), main, sub)) is None:
            unpaired.add(at)
    for at in reader.scan_keys(HISTORY, after(HISTORY)):
        if reader.get(record_key_of(reader, at)) is None:
            unpaired.add(at)
    return unpaired
