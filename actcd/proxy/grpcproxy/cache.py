"""Cache of range responses, for serializable reads of the same range.  Pure.

As in etcd's proxy, an entry is removed when a write through this proxy touches its range, when its revision is
compacted, or when the cache is full.  In contrast to etcd, it also ends after AGE_S_MAX, and no entry is older than a
write to its range that this proxy has acknowledged, whichever member the response came from.

The cache is for requests without a token only.  The caller must not serve requests with a token from it, nor add their
responses, because different users may read different keys.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.errors import Compacted
from actcd.core.mvcc.key_encoding import FROM_KEY
from actcd.proto.rpc_pb2 import RangeRequest

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

ENTRIES_MAX: Final = 2048
"""Entries in the cache (etcd's limit)."""

BYTES_MAX: Final = 64 << 20
"""Total size of the cached responses; the number of entries alone would not limit it."""

AGE_S_MAX: Final = 3.0
"""Seconds from a request until its response is no longer used.  Leases expire, and writes bypass the proxy."""

WRITES_REMEMBERED: Final = 1024
"""Recent writes that new responses are compared with, because a response may come from a member that lags behind."""

RANGE_BYTES_MAX: Final = 4096
"""Longer requests are not cached, and a write to a longer range is remembered as one to all keys."""

LATE_APPLY_S: Final = 60.0
"""A failed write may still be applied within this time.  Meanwhile, responses in its range are not cached."""

EVERYTHING: Final = (b"\0", FROM_KEY)
"""The range of all keys."""


class Entry(NamedTuple):
    """The response to one range request."""

    key: bytes
    end: bytes
    revision: int
    """Revision of the request; 0 for the latest, whose response is outdated by writes."""
    answer: bytes
    ends_s: float


class Reading(NamedTuple):
    """The start of a read whose response may be cached."""

    clears_count: int
    began_s: float


class WriteEnd(NamedTuple):
    """The outcome of a write to one range."""

    key: bytes
    end: bytes
    revision: int
    """Revision of the acknowledgement; 0 if the write failed."""
    may_apply_until_s: float
    """End of the time in which a failed write may still be applied; 0 if it succeeded."""


class RangeCache:
    """Responses by request; the least recently used one is evicted first.  *now_s* returns monotonic seconds."""

    def __init__(self, now_s: Callable[[], float], entries_max: int = ENTRIES_MAX, bytes_max: int = BYTES_MAX) -> None:
        self._now_s = now_s
        self._entries_max = entries_max
        self._bytes_max = bytes_max
        self._entries: OrderedDict[bytes, Entry] = OrderedDict()
        self._by_key: dict[bytes, set[bytes]] = {}
        """Cache keys of single-key requests, by that key."""
        self._ranges: set[bytes] = set()
        """Cache keys of requests for ranges at the latest revision."""
        self._bytes = 0
        self._compacted = -1
        self._compacted_ends_s = 0.0
        """When the entries from before that compaction have ended.  From then on, the members decide."""
        self._writes: deque[WriteEnd] = deque()
        """The latest writes, oldest first."""
        self._forgotten = WriteEnd(*EVERYTHING, 0, 0.0)
        """Summary of all earlier writes, for the range of all keys."""
        self._clears_count = 0

    def __len__(self) -> int:
        return len(self._entries)

    def find(self, request: RangeRequest) -> bytes | None:
        """Return the response to *request*, whether or not that is serializable.  Raises Compacted."""
        name, now_s = name_of(request), self._now_s()
        if 0 < request.revision < self._compacted and now_s < self._compacted_ends_s:
            self._drop(name)
            raise Compacted
        entry = self._entries.get(name)
        if entry is None or now_s >= entry.ends_s:
            self._drop(name)
            return None
        self._entries.move_to_end(name)
        return entry.answer

    def begin(self) -> Reading:
        """Return the argument of `add` for a request that is sent now."""
        return Reading(self._clears_count, self._now_s())

    def add(self, request: RangeRequest, answer: bytes, read_at: int, reading: Reading) -> None:
        """Cache *answer*, which a member returned at revision *read_at*, unless it may lack a write."""
        revision = max(request.revision, 0)
        if reading.clears_count != self._clears_count:
            return
        if (revision and revision <= self._compacted) or len(answer) > self._bytes_max:
            return
        if not revision and self._may_lack_write(read_at, request.key, request.range_end):
            return
        name = name_of(request)
        if len(name) > RANGE_BYTES_MAX:
            return
        self._drop(name)
        self._entries[name] = Entry(request.key, request.range_end, revision, answer, reading.began_s + AGE_S_MAX)
        self._bytes += len(answer)
        if not revision:
            if request.range_end:
                self._ranges.add(name)
            else:
                self._by_key.setdefault(request.key, set()).add(name)
        while len(self._entries) > self._entries_max or self._bytes > self._bytes_max:
            self._drop(next(iter(self._entries)))

    def written(self, key: bytes, end: bytes, revision: int | None) -> None:
        """Remove the entries that a write to [key, end) outdates.

        *revision* is that of its acknowledgement; None if it failed.
        """
        self.invalidate(key, end)
        if len(key) + len(end) > RANGE_BYTES_MAX:
            key, end = EVERYTHING
        may_apply_until_s = self._now_s() + LATE_APPLY_S if revision is None else 0.0
        self._writes.append(WriteEnd(key, end, revision or 0, may_apply_until_s))
        if len(self._writes) > WRITES_REMEMBERED:
            oldest, others = self._writes.popleft(), self._forgotten
            self._forgotten = others._replace(
                revision=max(others.revision, oldest.revision),
                may_apply_until_s=max(others.may_apply_until_s, oldest.may_apply_until_s),
            )

    def invalidate(self, key: bytes, end: bytes = b"") -> None:
        """Remove the entries that overlap [key, end)."""
        names: list[bytes] = [name for name in self._ranges if self._meets(name, key, end)]
        if end:
            names += [name for point, found in self._by_key.items() if overlap(point, b"", key, end) for name in found]
        else:
            names += self._by_key.get(key, ())
        self._drop_all(names)

    def compact(self, revision: int) -> None:
        """Reject reads below *revision* while they may be cached."""
        now_s = self._now_s()
        if revision > self._compacted or now_s >= self._compacted_ends_s:
            self._compacted, self._compacted_ends_s = revision, now_s + AGE_S_MAX

    def clear(self) -> None:
        """Remove all entries, as when permissions have changed."""
        self._clears_count += 1  # responses to reads in flight are not cached
        self._drop_all(list(self._entries))

    def forget_store(self) -> None:
        """Remove all entries and the compacted revision, because the store may have gone back.

        Neither the cluster's id nor its revision need show that, but it always ends the connections to the members.
        """
        self.clear()
        self._compacted = -1

    def _may_lack_write(self, read_at: int, key: bytes, end: bytes) -> bool:
        now_s = self._now_s()
        return any(
            (write.revision > read_at or write.may_apply_until_s > now_s) and overlap(key, end, write.key, write.end)
            for write in (self._forgotten, *self._writes)
        )

    def _meets(self, name: bytes, key: bytes, end: bytes) -> bool:
        entry = self._entries[name]
        return overlap(entry.key, entry.end, key, end)

    def _drop_all(self, names: Iterable[bytes]) -> None:
        for name in names:
            self._drop(name)

    def _drop(self, name: bytes) -> None:
        entry = self._entries.pop(name, None)
        if entry is None:
            return
        self._bytes -= len(entry.answer)
        self._ranges.discard(name)
        same = self._by_key.get(entry.key)
        if same is not None and not entry.end:
            same.discard(name)
            if not same:
                del self._by_key[entry.key]


def name_of(request: RangeRequest) -> bytes:
    """Return the cache key of *request*, which does not depend on whether it is serializable."""
    if not request.serializable:
        named = RangeRequest()
        named.CopyFrom(request)
        named.serializable = True
        return named.SerializeToString(deterministic=True)
    return request.SerializeToString(deterministic=True)


def overlap(key: bytes, end: bytes, other_key: bytes, other_end: bytes) -> bool:
    """Whether two ranges share a key.  An empty end means a single key, FROM_KEY all keys from the first one on."""
    return _before(key, other_key, other_end) and _before(other_key, key, end)


def _before(key: bytes, start: bytes, end: bytes) -> bool:
    """Whether *key* is below the end of the range [start, end)."""
    return key <= start if not end else end == FROM_KEY or key < end
