"""The keys that a range had at an earlier revision, as an index that counts and lists them.

It is a copy of a later index in which the creations and deletions between the two are undone. If there are more such
changes than the range has keys, the range is scanned instead. The result is kept for a while, so that each further page
of a list costs only as much as the page.

Each row of the result is empty, or was live at that revision or later. So it is the right one unless it is newer.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final
from zlib import crc32

from actcd.core.mvcc.index.sorted_keys import SortedKeys
from actcd.core.mvcc.key_encoding import FROM_KEY, record_start
from actcd.core.mvcc.record import key_of, succession
from actcd.core.mvcc.record_parts import is_tombstone
from actcd.core.steps import next_pairs, size_of

if TYPE_CHECKING:
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Meter, Steps

SIZE_BYTES_MAX = 64 << 20
"""Limit of the kept indexes. Each counts in full, because writes end its sharing of blocks with the live one."""
LARGEST_COUNT_MIN: Final = 4
"""The limit is at least this many times the largest index, so that each of a few clients can list millions of keys."""
KEPT_BYTES_MIN = 256 << 10
"""Smaller indexes count with this size, which limits their number."""
IDLE_AGES_MAX: Final = 10
"""An unused index is dropped after this many calls of age(), because it keeps old key blocks in memory."""
UNDONE_MIN = 1000
"""Up to this many changes are undone even for a range with few keys, because a scan of its history may take long."""


class _Kept:
    __slots__ = ("idle_count", "key", "keys", "revision", "size_bytes", "stop")

    def __init__(self, revision: int, key: bytes, stop: bytes | None, keys: SortedKeys) -> None:
        self.revision = revision
        self.key = key
        self.stop = stop
        self.keys = keys
        self.size_bytes = max(keys.size_bytes(), KEPT_BYTES_MIN)
        self.idle_count = 0


class PastKeys:
    """The recently used results of keys_at(). They never change, so all views of a store share them, on any threads.

    The list is replaced, never changed. An addition may be lost in a race, and is then computed again.
    """

    def __init__(self) -> None:
        self._kept: list[_Kept] = []
        self._dropped_count = 0

    @property
    def size_bytes(self) -> int:
        return _size_bytes(self._kept)

    def nearest(self, revision: int, key: bytes, stop: bytes | None) -> _Kept | None:
        """Return the index of [key, stop) with the lowest revision from *revision* on, or None."""
        found: _Kept | None = None
        for kept in self._kept:
            is_nearer = revision <= kept.revision and (found is None or kept.revision < found.revision)
            if is_nearer and kept.key <= key and (kept.stop is None or (stop and stop <= kept.stop)):
                found = kept
        return found

    def add(self, revision: int, key: bytes, stop: bytes | None, keys: SortedKeys) -> None:
        """Keep an index, and drop arbitrary others to make room.

        Lists take turns with their pages, so the index that has been unused the longest is the next one that is needed.
        """
        kept = [*self._kept, _Kept(revision, key, stop, keys)]
        while _size_bytes(kept) > max(SIZE_BYTES_MAX, LARGEST_COUNT_MIN * max([each.size_bytes for each in kept])):
            self._dropped_count += 1
            del kept[crc32(b"%d" % self._dropped_count) % (len(kept) - 1)]
        self._kept = kept

    def age(self) -> None:
        """Drop the indexes that are no longer used. Call it about once a second."""
        for kept in self._kept:
            kept.idle_count += 1
        self._kept = [kept for kept in self._kept if kept.idle_count < IDLE_AGES_MAX]


def _size_bytes(kept: list[_Kept]) -> int:
    return sum([each.size_bytes for each in kept])


def keys_at(view: View, key: bytes, stop: bytes | None, revision: int, meter: Meter) -> Steps[SortedKeys]:
    """Return an index with the keys of [key, stop) at *revision*. It may be the live one, which writes change."""
    reader = view.reader
    live, newest, index = reader.live_keys, reader.revision, reader.key_index
    changes_count = 0 if revision == newest else index.churn.count_after(revision)
    if live is not None and not changes_count:
        return live
    later, later_revision = live, newest
    if kept := index.past_keys.nearest(revision, key, stop):
        if kept.revision == revision:
            kept.idle_count = 0
            return kept.keys
        if kept.revision < newest:  # the reader may lack changes of its newest revision
            later, later_revision = kept.keys, kept.revision
            changes_count -= index.churn.count_after(later_revision)
    if later is not None and changes_count <= later.count(key, stop) + UNDONE_MIN:
        keys = later.copy_range(key, stop)
        for first, last in index.churn.spans(revision, later_revision):
            for parts in view.reader.record_parts(record_start(first), record_start(last + 1), []):
                _undo(keys, parts, key, stop)
                meter.spend(len(parts) // 2, size_of(parts))
                if meter.ends_step():
                    yield
    else:
        keys = yield from _scanned(view, key, FROM_KEY if stop is None else stop, revision, meter)
    if revision < newest:  # otherwise a transaction may still be changing it
        index.past_keys.add(revision, key, stop, keys)
    return keys


def _undo(keys: SortedKeys, parts: list[bytes], key: bytes, stop: bytes | None) -> None:
    """Creations and deletions of a key alternate, so each reverses its presence, and their order does not matter."""
    for at in range(0, len(parts), 2):
        kv = parts[at + 1]
        name = key_of(kv)
        if kv and key <= name and (stop is None or name < stop):
            is_change = is_tombstone(parts[at]) or succession(kv, name)[1] == 1
            if is_change and not keys.add(name):
                keys.remove(name)


def _scanned(view: View, key: bytes, range_end: bytes, revision: int, meter: Meter) -> Steps[SortedKeys]:
    keys = SortedKeys(has_rows=True)
    is_newest = revision == view.reader.revision
    versions = view.live_rows(key, range_end) if is_newest else view.versions_at(key, range_end, revision)
    while some := next_pairs(versions):
        keys.extend([name for name, row in some if row], [row for _, row in some if row])
        meter.spend(len(some), size_of([name for name, _ in some]))
        if meter.ends_step():
            yield
    return keys
