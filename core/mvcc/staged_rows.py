"""Rows that are applied but not written yet, in dictionaries that can also be read in key order."""

from __future__ import annotations

from bisect import bisect_left, insort
from itertools import islice
from typing import Final

_COMPARISONS_PER_INSERT: Final = 100
"""Cost of inserting one key. Sorting all keys again takes about one comparison for each old one."""


class StagedRows:
    """Change rows directly in the dictionary. None marks a deleted row. Never remove a key from it."""

    __slots__ = ("_order", "rows")

    def __init__(self, rows: dict[bytes, bytes | None]) -> None:
        self.rows = rows
        self._order: list[bytes] = []
        """The sorted keys. Recent ones are added when the order is needed. The list is replaced, never changed."""

    def copy(self) -> StagedRows:
        copied = StagedRows(self.rows.copy())
        copied._order = self._order
        return copied

    def between(self, start: bytes, stop: bytes) -> list[bytes]:
        """Return the keys of [start, stop) in order."""
        order = self._sorted()
        return order[bisect_left(order, start) : bisect_left(order, stop)]

    def has_between(self, start: bytes, stop: bytes) -> bool:
        """Return whether a key is in [start, stop)."""
        order = self._sorted()
        first = bisect_left(order, start)
        return first < len(order) and order[first] < stop

    def values_of(self, keys: list[bytes]) -> list[bytes | None]:
        """Return the rows of staged *keys*."""
        rows = self.rows
        return [rows[key] for key in keys]

    def _sorted(self) -> list[bytes]:
        rows, order = self.rows, self._order
        new_count = len(rows) - len(order)
        if new_count:
            new_keys = islice(reversed(rows), new_count)  # a dictionary has its newest keys at the end
            order = order.copy()
            if new_count * _COMPARISONS_PER_INSERT > len(order):
                order.extend(new_keys)
                order.sort()
            else:
                for key in new_keys:
                    insort(order, key)
            self._order = order
        return order


class Generation:
    """The rows of one batch, grouped by their key's prefix."""

    __slots__ = ("current", "history", "others", "records", "size_bytes")

    def __init__(self) -> None:
        self.records = StagedRows({})
        self.current = StagedRows({})
        self.history = StagedRows({})
        self.others = StagedRows({})
        self.size_bytes = 0
        """Approximate size of the records."""

    def __len__(self) -> int:
        return len(self.records.rows) + len(self.current.rows) + len(self.history.rows) + len(self.others.rows)

    def space(self, key: bytes) -> StagedRows:
        """Return the group that *key* belongs to."""
        prefix = key[0]
        if prefix == _CURRENT:
            return self.current
        if prefix == _RECORDS:
            return self.records
        return self.history if prefix == _HISTORY else self.others

    def copy(self) -> Generation:
        """Return a copy, which stays as it is while this generation continues to change."""
        copied = Generation()
        copied.records = self.records.copy()
        copied.current = self.current.copy()
        copied.history = self.history.copy()
        copied.others = self.others.copy()
        return copied


_CURRENT: Final = ord("c")
_RECORDS: Final = ord("r")
_HISTORY: Final = ord("k")
