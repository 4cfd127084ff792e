"""Rows that are applied but not written yet, in dictionaries that can also be read in key order."""

from __future__ import annotations

from bisect import bisect_left, insort
from itertools import islice
from typing import Final

_RECENT_MAX: Final = 1024
"""Keys in the short list of the order, which is copied whenever a read follows a change."""


class StagedRows:
    """Change rows directly in the dictionary. None marks a deleted row. Never remove a key from it."""

    __slots__ = ("_order", "rows")

    def __init__(self, rows: dict[bytes, bytes | None]) -> None:
        self.rows = rows
        self._order: list[list[bytes]] = [[], []]
        """The keys in two sorted lists: most of them, and the recent ones. New keys are added when the order is needed.
        The lists are replaced, never changed, because copies and other threads share them."""

    def copy(self) -> StagedRows:
        copied = StagedRows(self.rows.copy())
        copied._order = self._order
        return copied

    def between(self, start: bytes, stop: bytes) -> list[bytes]:
        """Return the keys of [start, stop) in order."""
        old, recent = self._sorted()
        keys = old[bisect_left(old, start) : bisect_left(old, stop)]
        if _has_between(recent, start, stop):
            keys += recent[bisect_left(recent, start) : bisect_left(recent, stop)]
            keys.sort()
        return keys

    def has_between(self, start: bytes, stop: bytes) -> bool:
        """Return whether a key is in [start, stop)."""
        old, recent = self._sorted()
        return _has_between(old, start, stop) or _has_between(recent, start, stop)

    def values_of(self, keys: list[bytes]) -> list[bytes | None]:
        """Return the rows of staged *keys*."""
        rows = self.rows
        return [rows[key] for key in keys]

    def _sorted(self) -> tuple[list[bytes], list[bytes]]:
        old, recent = self._order
        new_count = len(self.rows) - len(old) - len(recent)
        if new_count:
            new_keys = islice(reversed(self.rows), new_count)  # a dictionary has its newest keys at the end
            if len(recent) + new_count > _RECENT_MAX:
                old, recent = sorted([*old, *recent, *new_keys]), []
            else:
                recent = recent.copy()
                for key in new_keys:
                    insort(recent, key)
            self._order = [old, recent]
        return old, recent


def _has_between(keys: list[bytes], start: bytes, stop: bytes) -> bool:
    first = bisect_left(keys, start)
    return first < len(keys) and keys[first] < stop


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
