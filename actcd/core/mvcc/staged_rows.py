"""Rows that are applied but not written yet, in dictionaries that can also be read in key order."""

from __future__ import annotations

from bisect import bisect_left, insort
from itertools import islice
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

_RECENT_MAX: Final = 1024
"""Keys in the short list of the order, which is copied whenever a read follows a change."""


class StagedRows:
    """Change rows directly in the dictionary. None marks a deleted row. Never remove a key from it."""

    __slots__ = ("_is_closed", "_order", "rows")

    def __init__(self, rows: dict[bytes, bytes | None]) -> None:
        self.rows = rows
        self._is_closed = False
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

    def close(self) -> None:
        """Sort the keys, after which no row may change. A scan then begins at once, however many rows it covers."""
        self._order, self._is_closed = [sorted(self.rows), []], True

    def over(
        self, older: Iterator[tuple[bytes, bytes]], start: bytes, stop: bytes, reverse: bool
    ) -> Iterator[tuple[bytes, bytes]]:
        """Return the scan *older* of [start, stop) with the changes that are staged here now."""
        keys, first, end = self._span(start, stop)
        if first >= end:
            return older
        rows = self.rows if self._is_closed else {key: self.rows[key] for key in keys}
        return _merged(older, rows, keys, end - 1, first - 1) if reverse else _merged(older, rows, keys, first, end)

    def first_present(self, start: bytes, stop: bytes) -> bytes:
        """Return the first key of [start, stop) that is not deleted, or else *stop*."""
        keys, first, end = self._span(start, stop)
        for at in range(first, end):
            if self.rows[keys[at]] is not None:
                return keys[at]
        return stop

    def _span(self, start: bytes, stop: bytes) -> tuple[list[bytes], int, int]:
        """Return sorted keys, and the two positions between which those of [start, stop) are."""
        keys = self._order[0] if self._is_closed else self.between(start, stop)
        return keys, bisect_left(keys, start), bisect_left(keys, stop)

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


def _merged(
    older: Iterator[tuple[bytes, bytes]], rows: dict[bytes, bytes | None], keys: list[bytes], at: int, end: int
) -> Iterator[tuple[bytes, bytes]]:
    """Yield *older*, changed by the *rows* of the *keys* from the position *at* to *end*, in either direction."""
    step = 1 if at < end else -1
    for item in older:
        key = item[0]
        is_replaced = False
        while at != end and (keys[at] <= key if step > 0 else keys[at] >= key):
            is_replaced, value = keys[at] == key, rows[keys[at]]
            if value is not None:
                yield keys[at], value
            at += step
        if not is_replaced:
            yield item
    while at != end:
        value = rows[keys[at]]
        if value is not None:
            yield keys[at], value
        at += step


class Generation:
    """The rows of one batch, grouped by their key's prefix."""

    __slots__ = ("current", "history", "others", "records", "size_bytes", "snapshots_count")

    def __init__(self, snapshots_count: int = 0) -> None:
        self.snapshots_count = snapshots_count
        """The number of snapshots that the backend had made before. Only later ones can share these rows."""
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

    def close(self) -> None:
        for staged in (self.records, self.current, self.history, self.others):
            staged.close()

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
