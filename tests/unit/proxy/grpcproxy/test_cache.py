"""The cache of ranges: its contents, and when they are invalidated."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.core.errors import Compacted
from actcd.proto.rpc_pb2 import RangeRequest
from actcd.proxy.grpcproxy.cache import AGE_S_MAX, LATE_APPLY_S, WRITES_REMEMBERED, RangeCache, overlap


def request(key: bytes = b"k", end: bytes = b"", **more: int | bool) -> RangeRequest:
    return RangeRequest(key=key, range_end=end, **more)


class Clock:
    """Monotonic seconds that a test sets."""

    now_s = 100.0

    def __call__(self) -> float:
        return self.now_s


def filled(*requests: RangeRequest, cache: RangeCache | None = None) -> RangeCache:
    """Return a cache with a response to each of *requests*, all read at revision 5."""
    cache = RangeCache(Clock()) if cache is None else cache
    for each in requests:
        cache.add(each, b"answer", 5, cache.begin())
    return cache


def test_a_new_connection_drops_the_entries_the_reads_in_flight_and_the_compaction() -> None:
    """The store may have gone back."""
    cache = filled(request(), request(revision=5))
    cache.compact(4)
    began = cache.begin()
    cache.forget_store()
    cache.add(request(), b"late", 5, began)
    assert [cache.find(request(revision=each)) for each in (0, 3, 5)] == [None] * 3


def test_a_linearizable_answer_serves_serializable_reads() -> None:
    """It is at least as new as they require (etcd's rule). The same range with another limit has another response."""
    cache = filled(request())
    assert cache.find(request(serializable=True)) == b"answer"
    assert cache.find(request(serializable=True, limit=1)) is None


@pytest.mark.parametrize(
    ("key", "end", "forgotten"),
    [
        (b"b", b"", True),
        (b"a", b"", False),
        (b"a", b"b", False),
        (b"a", b"c", True),
        (b"d", b"", False),
        (b"a", b"\0", True),
    ],
)
def test_writes_invalidate_overlapping_ranges(key: bytes, end: bytes, *, forgotten: bool) -> None:
    """A client that writes through this proxy reads no older value here, of the key or of a range around it."""
    cache = filled(request(b"b"), request(b"b", b"d"), request(b"b", b"d", revision=5))
    cache.invalidate(key, end)
    assert (cache.find(request(b"b", b"d")) is None) == forgotten
    assert (cache.find(request(b"b")) is None) == forgotten
    assert cache.find(request(b"b", b"d", revision=5)) is not None, "old revisions do not change"


def test_an_answer_older_than_an_acknowledged_write_is_not_kept() -> None:
    """It was in flight during the write, or comes from a member that lags. It would stay in the cache forever."""
    cache = filled(request())
    cache.written(b"k", b"", 7)
    assert cache.find(request()) is None
    for key, revision, kept in ((b"k", 6, False), (b"other", 6, True), (b"k", 7, True)):
        cache.add(request(key), b"%d" % revision, revision, cache.begin())
        assert cache.find(request(key)) == (b"%d" % revision if kept else None)
    for _ in range(WRITES_REMEMBERED):
        cache.written(b"x", b"", 8)
    cache.add(request(b"third"), b"may lack a write that is forgotten", 6, cache.begin())
    assert cache.find(request(b"third")) is None
    cache.add(request(b"third"), b"new", 7, cache.begin())
    assert cache.find(request(b"third")) == b"new"


def test_a_failed_write_may_still_be_applied() -> None:
    """A member goes on with a write whose client has left, so no answer shows for certain what the range will hold."""
    clock = Clock()
    cache = filled(request(), cache=RangeCache(clock))
    cache.written(b"k", b"", None)
    filled(request(), request(b"other"), cache=cache)
    assert (cache.find(request()), cache.find(request(b"other"))) == (None, b"answer")
    clock.now_s += LATE_APPLY_S + 1
    assert filled(request(), cache=cache).find(request()) == b"answer"
    for _ in range(WRITES_REMEMBERED + 1):
        cache.written(b"x", b"", None)
    filled(request(b"third"), cache=cache)
    assert cache.find(request(b"third")) is None
    clock.now_s += LATE_APPLY_S + 1
    assert filled(request(b"third"), cache=cache).find(request(b"third")) == b"answer"


def test_compacted_revisions_are_refused() -> None:
    """A member rejects them, too. Responses to such requests are not cached."""
    cache = filled(request(revision=4))
    cache.compact(5)
    with pytest.raises(Compacted):
        cache.find(request(revision=4))
    cache.add(request(revision=5), b"x", 9, cache.begin())
    assert len(cache) == 0


def test_clearing_also_drops_responses_in_flight() -> None:
    """After a change of permissions, no earlier response may be returned."""
    cache = filled(request())
    rules = cache.begin()
    cache.clear()
    cache.add(request(), b"late", 9, rules)
    assert (len(cache), cache.find(request())) == (0, None)


def test_the_least_used_leave_first() -> None:
    """Number and size are limited, so that clients cannot fill the memory by reading everything."""
    cache = filled(request(b"a"), request(b"b"), cache=RangeCache(Clock(), entries_max=2))
    cache.find(request(b"a"))
    filled(request(b"c"), cache=cache)
    assert [cache.find(request(key)) is not None for key in (b"a", b"b", b"c")] == [True, False, True]
    small = RangeCache(Clock(), bytes_max=10)
    for key, size_bytes in ((b"a", 6), (b"b", 6), (b"c", 11)):
        small.add(request(key), bytes(size_bytes), 1, small.begin())
    assert [small.find(request(key)) is not None for key in (b"a", b"b", b"c")] == [False, True, False]


ends = st.one_of(st.just(b""), st.just(b"\0"), st.binary(min_size=1, max_size=2))


@given(st.binary(max_size=2), ends, st.binary(max_size=2), ends)
def test_ranges_overlap_if_a_key_lies_in_both(key: bytes, end: bytes, other: bytes, other_end: bytes) -> None:
    """The result equals the definition for ranges that contain at least their own first key."""

    def holds(start: bytes, stop: bytes, each: bytes) -> bool:
        return each == start if not stop else start <= each and (stop == b"\0" or each < stop)

    if holds(key, end, key) and holds(other, other_end, other):
        shared = holds(key, end, other) or holds(other, other_end, key)
        assert overlap(key, end, other, other_end) == shared


def test_long_keys_are_not_kept():
    cache, key = RangeCache(lambda: 0.0), b"k" * 1_000_000
    cache.add(RangeRequest(key=key), b"answer", 1, cache.begin())
    assert not len(cache)
    cache.written(key, b"", 5)
    assert all(len(write.key) < 10 for write in cache._writes)
    cache.add(RangeRequest(key=b"k", range_end=b"l"), b"older than the write", 4, cache.begin())
    assert not len(cache)


@pytest.mark.parametrize("revision", [0, 4])
def test_an_entry_ends_a_fixed_time_after_its_request_was_sent(revision) -> None:
    """Neither a slow response nor hits prolong it."""
    clock = Clock()
    cache = RangeCache(clock)
    reading = cache.begin()
    clock.now_s += AGE_S_MAX - 0.5
    cache.add(request(revision=revision), b"answer", 5, reading)
    assert cache.find(request(revision=revision)) == b"answer"
    clock.now_s += 0.5
    assert (cache.find(request(revision=revision)), len(cache)) == (None, 0)


def test_a_compaction_is_left_to_the_members_once_the_older_entries_have_ended() -> None:
    clock = Clock()
    cache = filled(request(revision=3), cache=RangeCache(clock))
    cache.compact(4)
    clock.now_s += AGE_S_MAX - 0.5
    with pytest.raises(Compacted):
        cache.find(request(revision=3))
    clock.now_s += 0.5
    assert cache.find(request(revision=3)) is None
