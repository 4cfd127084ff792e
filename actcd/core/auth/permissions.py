"""Permissions of roles, and the merged key ranges that a user may access.

A range is [key, range_end) as in a RangeRequest: an empty range_end means the single key, one zero byte means all keys
from *key* on. Adjacent and overlapping permissions count as one range, which must contain a requested range completely.
Rules: section Auth of the etcd v3 API.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.auth.reversed_ranges import GrantTree
from actcd.core.mvcc.key_encoding import FROM_KEY

if TYPE_CHECKING:
    from collections.abc import Iterable

# authpb.Permission.Type. Stored on disk and part of the wire format: never renumber.
READ = 0
WRITE = 1
READWRITE = 2


class Permission(NamedTuple):
    """One permission of a role. As in etcd, unknown types are preserved, and permit nothing."""

    type: int
    key: bytes
    range_end: bytes = b""

    def grants(self, access: int) -> bool:
        """Whether the permission includes *access*, READ or WRITE."""
        return self.type in {access, READWRITE}


EVERYTHING = Permission(READWRITE, b"", FROM_KEY)
"""The permission that is shown for the root role."""


def is_valid_range(key: bytes, range_end: bytes) -> bool:
    """Whether a permission can be granted for this range: it has a key and is not empty."""
    return bool(key) and (not range_end or range_end == FROM_KEY or key < range_end)


class KeyRanges:
    """A set of keys as disjoint, sorted intervals. Immutable."""

    __slots__ = ("_ends", "_grants", "_starts", "_tree")

    def __init__(self, ranges: Iterable[tuple[bytes, bytes]]) -> None:
        """Merge *ranges*, given as (key, range_end) in the order of the user's roles and their permissions."""
        self._grants = tuple(ranges)
        self._tree: GrantTree | None = None
        """Created for the first reversed range."""
        self._starts: list[bytes] = []
        self._ends: list[bytes | None] = []
        """Exclusive ends. None means unbounded, which is possible only for the last interval."""
        for start, end in sorted(filter(None, map(_interval, self._grants)), key=_by_start):
            self._add(start, end)

    def _add(self, start: bytes, end: bytes | None) -> None:
        if self._starts:
            last = self._ends[-1]
            if last is None:
                return
            if start <= last:
                if end is None or end > last:
                    self._ends[-1] = end
                return
        self._starts.append(start)
        self._ends.append(end)

    def ranges(self) -> list[tuple[bytes, bytes]]:
        """Return the intervals in order, each as key and range_end."""
        return [(start, end or FROM_KEY) for start, end in zip(self._starts, self._ends, strict=True)]

    def end_of(self, key: bytes) -> bytes | None:
        """Return the end of the interval that contains *key*; None if it is unbounded or does not exist."""
        return self._ends[bisect_right(self._starts, key) - 1] if self.covers(key, b"") else None

    def covers(self, key: bytes, range_end: bytes) -> bool:
        """Return whether the set contains all keys of [key, range_end).

        For a reversed range, return what etcd returns.
        """
        if FROM_KEY != range_end <= key and range_end:
            tree = self._tree
            if tree is None:
                tree = self._tree = GrantTree(self._grants)
            return tree.permits(key, range_end)
        at = bisect_right(self._starts, key) - 1
        if at < 0:
            return False
        end = self._ends[at]
        if range_end == FROM_KEY:
            return end is None
        return end is None or (key < end and range_end <= end)


def _by_start(interval: tuple[bytes, bytes | None]) -> bytes:
    return interval[0]


def _interval(range_: tuple[bytes, bytes]) -> tuple[bytes, bytes | None] | None:
    """Return start and exclusive end of a range, or None if it is empty."""
    key, range_end = range_
    if not range_end:
        return key, key + b"\x00"
    if range_end == FROM_KEY:
        return key, None
    return (key, range_end) if key < range_end else None
