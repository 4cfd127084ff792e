"""A range at a recent revision: the live state with the changes since then undone.

Clients that read a long list in pages use the revision of the first page for all of them. Undoing a few changes is much
faster than scanning all histories of the range for each page.
"""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

from actcd.core.mvcc.key_encoding import CURRENT, RECORDS, after, bounds, record_key, record_start
from actcd.core.mvcc.record import POINTER_TAG, key_of
from actcd.core.mvcc.view import covers
from actcd.core.mvcc.write_buffer import merge_buffer

if TYPE_CHECKING:
    from actcd.core.mvcc.view import View

KEYS_PER_CHANGE = 2
"""Undoing a change takes about as long as scanning the history of this many keys."""


class UndoView:
    """The range [key, range_end) of *view* at an older revision.

    *changed* are the keys that have changed since then.
    """

    def __init__(self, view: View, key: bytes, range_end: bytes, revision: int, changed: list[bytes]) -> None:
        self._view = view
        self._bounds = bounds(CURRENT, key, range_end)
        self._keys = [CURRENT + name for name in changed]
        self._rows_before = [_row_at(view, name, revision) for name in changed]

    def range(self, limit: int) -> list[bytes]:
        """Return the records in key order, at most *limit* unless that is 0."""
        view = self._view
        merged = merge_buffer(view.reader.scan(*self._bounds), self._keys, self._rows_before, reverse=False)
        rows = [row for _, row in (islice(merged, limit) if limit > 0 else merged)]
        view.spend(len(rows), 0)
        return view.resolve(rows)

    def count(self, live_count: int) -> int:
        """Return the number of keys at the old revision, given the current number *live_count*."""
        reader = self._view.reader
        there_before = sum(1 for row in self._rows_before if row is not None)
        there_now = sum(1 for at in self._keys if reader.get(at) is not None)
        return live_count + there_before - there_now


def undo_view(view: View, key: bytes, range_end: bytes, revision: int, live_count: int) -> UndoView | None:
    """Return the range at *revision*, or None if scanning its histories is faster than undoing the changes.

    *live_count* is the current number of keys in the range.
    """
    changes_max = live_count // KEYS_PER_CHANGE
    if view.revision - revision > changes_max:
        return None
    changes = view.reader.scan_values(record_start(revision + 1), after(RECORDS))
    names: list[bytes] = []
    for kv in islice(changes, changes_max + 1):
        view.spend(1, len(kv))
        names.append(key_of(kv))
    if len(names) > changes_max:
        return None
    changed = sorted({name for name in names if covers(key, range_end, name)})
    return UndoView(view, key, range_end, revision, changed)


def _row_at(view: View, key: bytes, revision: int) -> bytes | None:
    """Return the live row that *key* had at *revision*. Most of these rows are not resolved to records."""
    change = view.last_change(key, revision)
    if change is None:
        return None
    main, sub, tombstone = change
    return None if tombstone else POINTER_TAG + record_key(main, sub)
