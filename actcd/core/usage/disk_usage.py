"""Adds up keys and bytes by prefix, in one pass over versions in the order of their keys.

Each prefix is complete when the next one begins, so only the largest ones are kept, and the result is still exact. The
size of a version is that of its encoded KeyValue. Independent of the source of the versions.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from heapq import heappush, heappushpop
from operator import itemgetter
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator

Version = tuple[bytes, int]
"""A key, and the size of one of its versions: negative for a tombstone. With 0, its earlier ones do not count."""

NAME_BYTES_MAX: Final = 1024
"""Prefixes end within this many bytes, and the names of keys are cut there."""
LARGEST_MAX: Final = 1000
"""Maximum number of prefixes, and of keys, in a result."""
SEPARATOR: Final = b"/"
KEY_OF: Final = itemgetter(0)


class Usage(NamedTuple):
    """The space of a prefix or of one key."""

    name: bytes
    depth: int
    """Number of levels below the prefix of the question; 0 for keys."""
    keys: int
    """Number of live keys."""
    live_bytes: int
    history_bytes: int
    """Replaced versions and tombstones, which a compaction removes."""

    @property
    def total_bytes(self) -> int:
        return self.live_bytes + self.history_bytes


class DiskUsage(NamedTuple):
    """The result of a count."""

    total: Usage
    prefixes: list[Usage]
    """The largest ones as a tree: each is followed by those below it, the largest first."""
    keys: list[Usage]
    """The largest ones, including their history."""


def next_level(key: bytes, prefix_size: int, separator: bytes = SEPARATOR) -> int:
    """Return the size of the next longer prefix of *key*, or 0. No level is empty, so ``/a/`` is a first one."""
    at = key.find(separator, prefix_size + 1, NAME_BYTES_MAX)
    return 0 if at < 0 else at + len(separator)


def merged(sources: list[Iterator[list[Version]]]) -> Iterator[list[Version]]:
    """Merge sorted *sources* of lists that are not empty. Of equal keys, those of earlier sources come first.

    It sorts a list at a time, which is several times as fast as a heap.
    """
    heads = [next(source, []) for source in sources]
    while any(heads):
        last_key, ending = min([(head[-1][0], number) for number, head in enumerate(heads) if head])
        versions: list[Version] = []
        for number, head in enumerate(heads):
            cut = (
                bisect_right(head, last_key, key=KEY_OF)
                if number <= ending
                else bisect_left(head, last_key, key=KEY_OF)
            )
            versions += head[:cut]
            heads[number] = head[cut:] or next(sources[number], [])
        versions.sort(key=KEY_OF)
        yield versions


class _Sum:
    """A prefix that has not ended."""

    __slots__ = ("history_bytes", "keys", "live_bytes", "prefix")

    def __init__(self, prefix: bytes) -> None:
        self.prefix = prefix
        self.keys = self.live_bytes = self.history_bytes = 0

    def usage(self, depth: int) -> Usage:
        return Usage(self.prefix, depth, self.keys, self.live_bytes, self.history_bytes)


class _Largest:
    """The largest of many. Of equal ones it prefers the upper and the earlier, so a prefix comes with its parent."""

    def __init__(self, count_max: int) -> None:
        self._count_max = count_max
        self._heap: list[tuple[int, int, int, Usage]] = []
        self._added_count = 0
        self.bytes_min = 0 if count_max else 1 << 61
        """Smaller ones need not be added."""

    def add(self, usage: Usage) -> None:
        self._added_count += 1
        entry = usage.total_bytes, -usage.depth, -self._added_count, usage
        if len(self._heap) < self._count_max:
            heappush(self._heap, entry)
        else:
            self.bytes_min = heappushpop(self._heap, entry)[0]

    def in_order(self) -> list[Usage]:
        return [entry[3] for entry in sorted(self._heap, reverse=True)]


class UsageCounter:
    """Counts the keys below *prefix*, and keeps the largest prefixes up to *depth* levels below it."""

    def __init__(
        self, prefix: bytes, depth: int = 0, prefixes_max: int = 0, keys_max: int = 0, separator: bytes = SEPARATOR
    ) -> None:
        self._depth = depth
        self._separator = separator
        self._open = [_Sum(prefix)]
        """The prefixes of the current key, the shortest first."""
        self._prefixes = _Largest(prefixes_max)
        self._keys = _Largest(keys_max)
        self._key = b""
        self._key_bytes = self._last_bytes = 0
        """The size of all versions of the current key, and of its last one."""
        self.keys_count = self.live_bytes = 0
        """The live keys so far."""

    def add(self, versions: list[Version]) -> None:
        """Count the next *versions*. The latest one of a key is its last."""
        for key, size_bytes in versions:
            if key != self._key:
                self._end_key()
                self._key = key
            self._key_bytes = self._key_bytes + abs(size_bytes) if size_bytes else 0
            self._last_bytes = size_bytes

    def result(self) -> DiskUsage:
        self._end_key()
        while len(self._open) > 1:
            self._end_prefix()
        return DiskUsage(self._open[0].usage(0), _as_tree(self._prefixes.in_order()), self._keys.in_order())

    def _end_key(self) -> None:
        key, total_bytes, self._key_bytes = self._key, self._key_bytes, 0
        if not total_bytes:
            return
        is_live = self._last_bytes > 0
        live_bytes = self._last_bytes if is_live else 0
        opened = self._open
        while not key.startswith(opened[-1].prefix):
            self._end_prefix()
        while len(opened) <= self._depth and (size := next_level(key, len(opened[-1].prefix), self._separator)):
            opened.append(_Sum(key[:size]))
        deepest = opened[-1]
        deepest.keys += is_live
        deepest.live_bytes += live_bytes
        deepest.history_bytes += total_bytes - live_bytes
        self.keys_count += is_live
        self.live_bytes += live_bytes
        if total_bytes > self._keys.bytes_min:
            self._keys.add(Usage(key[:NAME_BYTES_MAX], 0, int(is_live), live_bytes, total_bytes - live_bytes))

    def _end_prefix(self) -> None:
        ended = self._open.pop()
        parent = self._open[-1]
        parent.keys += ended.keys
        parent.live_bytes += ended.live_bytes
        parent.history_bytes += ended.history_bytes
        if ended.live_bytes + ended.history_bytes >= self._prefixes.bytes_min:
            self._prefixes.add(ended.usage(len(self._open)))


def _as_tree(largest_first: list[Usage]) -> list[Usage]:
    """Sort each prefix directly after its parent."""
    ranks = {usage.name: rank for rank, usage in enumerate(largest_first)}
    paths: dict[bytes, list[int]] = {}
    path: list[int] = []
    for usage in sorted(largest_first):
        paths[usage.name] = path = [*path[: usage.depth - 1], ranks[usage.name]]
    return sorted(largest_first, key=lambda usage: paths[usage.name])


def main_prefixes(usage: DiskUsage) -> list[Usage]:
    """Return the prefixes that divide the store, the largest first: in Kubernetes, those below ``/registry/``.

    A prefix with nine tenths of the store gives way to those below it, if the three largest have a quarter of it.
    """
    found = [each for each in usage.prefixes if each.depth == 1]
    while found and 10 * found[0].total_bytes >= 9 * usage.total.total_bytes:
        most = found[0]
        below = [each for each in usage.prefixes if each.depth == most.depth + 1 and each.name.startswith(most.name)]
        if 4 * sum([each.total_bytes for each in below[:3]]) < most.total_bytes:
            break
        found = sorted(below + found[1:], key=lambda each: -each.total_bytes)
    return found
