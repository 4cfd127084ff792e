"""Reads a range of keys at one revision, a step at a time.

An index has the count and the keys (core/mvcc/index/past_keys.py), so the cost of a page depends on the page alone.
Records are in the form of responses (core/mvcc/record.py). The iterators here charge the meter for each list that they
yield, and the caller pauses between two lists.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core import steps
from actcd.core.mvcc.index.past_keys import keys_at
from actcd.core.mvcc.index.sorted_keys import SortedKeys
from actcd.core.mvcc.key_encoding import CURRENT, FROM_KEY, bounds
from actcd.core.mvcc.record import key_of, revision_of_row, untagged
from actcd.core.steps import next_pairs, next_rows, size_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.core.mvcc.backend import Find
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Meter, Steps

LOOKED_UP_MAX = 64
"""Up to this many keys are looked up one by one. That finds recent rows in memory, whereas a scan steps over all old
versions that LevelDB has not merged yet, of which the keys of a lock have thousands."""


class RangeReader:
    """The range [key, range_end) of a view. Create it with read_range(), and begin to read before the next pause."""

    __slots__ = ("_key", "_keys", "_meter", "_range_end", "count", "revision", "view")

    def __init__(self, view: View, key: bytes, range_end: bytes, revision: int, keys: SortedKeys, meter: Meter) -> None:
        self.view = view
        self.revision = revision
        self._key = key
        self._range_end = range_end
        self._keys = keys
        self._meter = meter
        self.count = keys.count_range(key, range_end)

    def records(self, limit: int = 0) -> Iterator[list[bytes]]:
        """Yield the records in key order, at most *limit* unless that is 0."""
        left = min(limit or self.count, self.count)
        if left <= LOOKED_UP_MAX or self.revision != self.view.reader.revision:
            for names in self.names(left):
                yield from self.records_of(names)
            return
        # The count ends the scan, which would otherwise continue through deleted keys after the last live one.
        scan = self.view.reader.scan_values(*bounds(CURRENT, self._key, self._range_end))
        key = self._key
        while left and (rows := next_rows(scan, _step_count(self._keys, key, left))):
            left -= len(rows)
            for records in self._resolved(rows):
                if left:
                    key = key_of(untagged(records[-1])) + b"\x00"
                yield records

    def names(self, limit: int = 0) -> Iterator[list[bytes]]:
        """Yield the keys in order, at most *limit* unless that is 0."""
        left, key = min(limit or self.count, self.count), self._key
        keys = self._keys
        while left:
            names = keys.first(key, _step_count(keys, key, left))
            left, key = left - len(names), names[-1] + b"\x00"
            if left and keys is self._keys:  # writes may change the live index during the pause
                keys = keys.copy()
            yield names

    def records_of(self, names: list[bytes]) -> Iterator[list[bytes]]:
        """Yield the records of some sorted keys of the range."""
        reader = self.view.reader
        scanned: dict[bytes, bytes] = {}
        if len(names) > LOOKED_UP_MAX:  # any number of newer keys may lie between them
            scanned = dict(next_pairs(reader.scan(CURRENT + names[0], CURRENT + names[-1] + b"\x00"), 2 * len(names)))
        rows: list[bytes] = []
        find: Find | None = None
        for name in names:
            row = scanned.get(CURRENT + name) or reader.get_current(CURRENT + name)
            if row is None or revision_of_row(row)[0] > self.revision:
                find = find or reader.finder()
                row = self.view.replaced_row(name, self.revision, find)
            if row is not None:
                rows.append(row)
        return self._resolved(rows)

    def _resolved(self, rows: list[bytes]) -> Iterator[list[bytes]]:
        if len(rows) > 1 and self.view.reader.records_bytes(rows) > steps.BYTES_PER_STEP:
            yield from self._resolved(rows[: len(rows) // 2])
            yield from self._resolved(rows[len(rows) // 2 :])
            return
        while rows:
            records = self.view.reader.resolve(rows, may_stop=True)
            rows = rows[len(records) :]
            self._meter.spend(steps.ROWS_PER_STEP if rows else len(records), size_of(records))  # a stop ends the step
            yield records


def read_range(view: View, key: bytes, range_end: bytes, revision: int, meter: Meter) -> Steps[RangeReader]:
    """Return the reader of a range at *revision* (0 or less: that of the view). Raises FutureRevision or Compacted."""
    revision = view.checked(revision)
    if range_end:
        keys = yield from keys_at(view, key, None if range_end == FROM_KEY else range_end, revision, meter)
    else:
        keys = SortedKeys()
        if view.row(key, revision) is not None:
            keys.add(key)
    return RangeReader(view, key, range_end, revision, keys, meter)


def _step_count(keys: SortedKeys, start: bytes, left: int) -> int:
    """Return how many of the *left* keys from *start* on one step reads."""
    return left if left <= 1 else keys.count_within(start, min(left, steps.ROWS_PER_STEP), steps.BYTES_PER_STEP)
