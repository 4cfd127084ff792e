"""Check that the data derived from the records is consistent with them.

HashKV, with which members are compared, covers only the records. But reads are served from derived data: histories,
live rows, attachments to leases. So two members with equal hashes have the same data only if each of them also passes
this check. It compares keys, revisions and leases, but not values, which would need a lookup each. It reads the whole
pinned view, in steps.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.mvcc.key_encoding import (
    ATTACHED,
    CURRENT,
    HISTORY,
    RECORDS,
    REVISION_SIZE_BYTES,
    TOMBSTONE,
    after,
    attached_key,
    history_revision,
    record_revision,
    record_start,
    unescape,
)
from actcd.core.mvcc.record import key_of, mod_revision_of, revision_of_row, succession
from actcd.core.steps import Meter, finish, next_rows

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.core.mvcc.backend import Reader
    from actcd.core.mvcc.view import View
    from actcd.core.mvcc.write_buffer import LayeredReader
    from actcd.core.steps import Steps

_ROWS_PER_KEY = 4
"""Checking a key takes about as long as reading this many rows."""


def check_integrity(view: View) -> str:
    """Like check_integrity_steps(), without a pause."""
    return finish(check_integrity_steps(view))


def check_integrity_steps(view: View) -> Steps[str]:
    """Return the first inconsistency in the derived data of *view*, or "". The text contains no keys."""
    meter = Meter()
    reader = view.reader
    # Records and histories are in different orders, so their sums are compared instead of the items.
    difference = 0
    for at in reader.scan_keys(record_start(0), after(RECORDS)):
        difference += weight(*record_revision(at))
        meter.spend(1)
        if meter.ends_step():
            yield
    leased_count = 0
    for key, row, history in iter_keys(reader):
        meter.spend(_ROWS_PER_KEY + len(history), 0 if row is None else reader.records_bytes([row]))
        if meter.ends_step():
            yield
        for change in history:
            difference -= weight(*change)
        newest = history[-1] if history else _NEVER
        if row is None:
            if not newest[2]:
                return "it does not serve all of its records"
            continue
        main, sub = revision_of_row(row)
        if sub < 0:  # from the first layout, which has it in the history
            sub = newest[1]
        if newest[2] and (main, sub) <= newest[:2]:
            return "it serves a key without a record"
        if (main, sub) < newest[:2]:
            return f"it does not serve the put at revision {newest[0]}"
        if newest[:2] != (main, sub):
            difference -= weight(main, sub, tombstone=False)
        lease = _lease_at(reader, key, row, main)
        if lease is None:
            return f"it does not serve the put at revision {main}"
        if lease:
            leased_count += 1
            if reader.get(attached_key(lease, key)) is None:
                return f"lease {lease:x} lacks a key"
    if difference:
        return "it does not serve all of its records"
    attached = reader.scan_keys(ATTACHED, after(ATTACHED))
    while some := next_rows(attached):
        leased_count -= len(some)
        yield
    return "a lease has a key that is not attached to it" if leased_count else ""


_Change = tuple[int, int, bool]
"""Main revision, sub revision, and whether it is a tombstone."""
_NEVER: _Change = (0, 0, False)


def iter_keys(reader: Reader) -> Iterator[tuple[bytes, bytes | None, list[_Change]]]:
    """Yield each key that has a live row or a history, with both."""
    histories = _histories(reader)
    other, history = next(histories, (None, []))
    for at, row in reader.scan(CURRENT, after(CURRENT)):
        key = at[1:]
        while other is not None and other < key:
            yield other, None, history
            other, history = next(histories, (None, []))
        if other == key:
            yield key, row, history
            other, history = next(histories, (None, []))
        else:
            yield key, row, []
    while other is not None:
        yield other, None, history
        other, history = next(histories, (None, []))


def _histories(reader: Reader) -> Iterator[tuple[bytes | None, list[_Change]]]:
    prefix, history = b"", list[_Change]()
    for at, mark in reader.scan(HISTORY, after(HISTORY)):
        if at[:-REVISION_SIZE_BYTES] != prefix:
            if history:
                yield unescape(prefix[1:]), history
            prefix, history = at[:-REVISION_SIZE_BYTES], []
        history.append((*history_revision(at), mark == TOMBSTONE))
    if history:
        yield unescape(prefix[1:]), history


def weight(main: int, sub: int, tombstone: bool) -> int:
    """Return a number that represents a change. Sums of these numbers are compared instead of sets."""
    return (main << 33 | sub << 1 | tombstone) ** 2


def _lease_at(reader: LayeredReader, key: bytes, row: bytes, main: int) -> int | None:
    """Return the lease (0: none) in the record of a live *row*, or None if the record is not *key* at *main*."""
    kv = reader.live_kv(row)
    if not kv:  # etcd's tools mark a raised revision like this
        return 0
    return succession(kv, key)[2] if key_of(kv) == key and mod_revision_of(kv) == main else None
