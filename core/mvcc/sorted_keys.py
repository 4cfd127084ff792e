"""A sorted set of keys in lists of limited length, for millions of live keys in memory.

A single search both finds and inserts a key. A range is counted by the lengths of the lists between its ends.
"""

from __future__ import annotations

import ctypes
from bisect import bisect_left
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

LIST_SIZE_MAX: Final = 1024
"""Longer lists are split. Inserting a key moves half of a list on average, but finding the list takes longer if there
are more of them."""


class SortedKeys:
    """A sorted set of keys."""

    __slots__ = ("_count", "_lasts", "_lists")

    def __init__(self) -> None:
        self._lists: list[list[bytes]] = []
        """None of the lists is empty."""
        self._lasts: list[bytes] = []
        """The last key of each list."""
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def __contains__(self, key: bytes) -> bool:
        at = bisect_left(self._lasts, key)
        if at == len(self._lists):
            return False
        keys = self._lists[at]
        return keys[bisect_left(keys, key)] == key

    def add(self, key: bytes) -> bool:
        """Add *key*. Return False if it was present."""
        lasts = self._lasts
        at = bisect_left(lasts, key)
        if at == len(lasts):
            if not at:
                self._lists.append([key])
                lasts.append(key)
                self._count = 1
                return True
            at -= 1
            keys = self._lists[at]
            keys.append(key)
            lasts[at] = key
        else:
            keys = self._lists[at]
            place = bisect_left(keys, key)
            if keys[place] == key:
                return False
            keys.insert(place, key)
        self._count += 1
        if len(keys) > LIST_SIZE_MAX:
            # If keys are added in ascending order, keep full lists instead of halves.
            half = LIST_SIZE_MAX if keys[-1] is key else LIST_SIZE_MAX // 2
            self._lists.insert(at + 1, _untracked(keys[half:]))
            del keys[half:]
            lasts.insert(at, keys[-1])
        return True

    def extend(self, keys: Sequence[bytes]) -> None:
        """Add *keys*, which are sorted and greater than all present ones."""
        fitting = 0
        if self._lists:
            last = self._lists[-1]
            fitting = min(LIST_SIZE_MAX - len(last), len(keys))
            last += keys[:fitting]
            self._lasts[-1] = last[-1]
        for begin in range(fitting, len(keys), LIST_SIZE_MAX):
            some = list(keys[begin : begin + LIST_SIZE_MAX])
            self._lists.append(_untracked(some))
            self._lasts.append(some[-1])
        self._count += len(keys)

    def remove(self, key: bytes) -> None:
        """Remove *key*, which must be present."""
        at = bisect_left(self._lasts, key)
        keys = self._lists[at]
        place = bisect_left(keys, key)
        assert keys[place] == key, key
        del keys[place]
        self._count -= 1
        if not keys:
            del self._lists[at]
            del self._lasts[at]
        elif place == len(keys):
            self._lasts[at] = keys[-1]

    def count(self, start: bytes, stop: bytes | None) -> int:
        """Return the number of keys in [start, stop), or from *start* on if *stop* is None."""
        first, first_place = self._place(start)
        last, last_place = (len(self._lists), 0) if stop is None else self._place(stop)
        if first >= last:
            return max(0, last_place - first_place) if first == last else 0
        return sum([len(keys) for keys in self._lists[first:last]]) - first_place + last_place

    def first(self, start: bytes, count: int) -> list[bytes]:
        """Return the first *count* keys from *start* on."""
        at, place = self._place(start)
        found: list[bytes] = []
        while len(found) < count and at < len(self._lists):
            found += self._lists[at][place : place + count - len(found)]
            at += 1
            place = 0
        return found

    def _place(self, key: bytes) -> tuple[int, int]:
        """Return the number of the list to which *key* belongs, and its position in the list."""
        at = bisect_left(self._lasts, key)
        return at, bisect_left(self._lists[at], key) if at < len(self._lists) else 0


def _untracked(keys: list[bytes]) -> list[bytes]:
    """Hide *keys*, which cannot be part of a cycle, from the garbage collector.

    A collection would stop all threads for 50 ms per million keys.
    """
    ctypes.pythonapi.PyObject_GC_UnTrack(ctypes.py_object(keys))
    return keys
