"""Ranges with more records than are decoded at a time: sorted, filtered and limited like a list."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING

from hypothesis import given, settings
from hypothesis import strategies as st

from actcd.core.apply.header import ResponseHeaders
from actcd.core.apply.kv import KvExecutor
from actcd.core.apply.range import range_chunk, range_response
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.steps import ROWS_PER_STEP, finish
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse
from tests.support.fake_leases import FakeLeases
from tests.support.naive_history import NaiveHistory

if TYPE_CHECKING:
    from actcd.core.mvcc.view import View

COUNT = 2 * ROWS_PER_STEP + 3
REVISIONS = st.sampled_from([0, 0, 1, ROWS_PER_STEP, COUNT, COUNT + 5])
REQUESTS = st.builds(
    RangeRequest,
    key=st.sampled_from([b"0", b"0100", b"0511"]),
    range_end=st.sampled_from([b"\0", b"0300"]),
    limit=st.sampled_from([0, 1, ROWS_PER_STEP - 1, ROWS_PER_STEP, COUNT]),
    revision=st.sampled_from([0, COUNT, 400]),
    sort_order=st.integers(0, 2),
    sort_target=st.integers(0, 4),
    keys_only=st.booleans(),
    min_mod_revision=REVISIONS,
    max_mod_revision=REVISIONS,
    min_create_revision=REVISIONS,
    max_create_revision=REVISIONS,
)


@cache
def filled() -> tuple[View, NaiveHistory]:
    """Return a view of a store and its model, with various values and leases. Some keys were written twice."""
    store, model = Store.open(MemoryBackend()), NaiveHistory()
    kv = KvExecutor(store, FakeLeases(set()), ResponseHeaders(0, 0))
    for number in [*range(COUNT), *range(0, COUNT, 7)]:
        key, value, lease = b"%04d" % number, b"v" * (number * 37 % 300), (0, 7, -7)[number % 3]
        kv.put(key, value or b"*" * 9000, lease)
        model.put(key, value or b"*" * 9000, lease)
        model.end()
    store.flush(sync=False)
    return store.view(), model


@given(request=REQUESTS)
def test_long_ranges_equal_a_list(request: RangeRequest) -> None:
    """Records are decoded in parts. None may be lost between the parts, or change places."""
    view, model = filled()
    header = ResponseHeaders(0, 0).encode(view.revision, 0)
    assert RangeResponse.FromString(finish(range_response(view, request, header))) == model.range(request)


@settings(max_examples=settings().max_examples // 4)
@given(keys_only=st.booleans(), size_bytes_max=st.integers(1, 50_000), count_max=st.integers(0, COUNT))
def test_parts_of_a_long_range_are_complete(keys_only: bool, size_bytes_max: int, count_max: int) -> None:
    """Each part begins where the last one ended, and has the number of its keys."""
    view, model = filled()
    request = RangeRequest(key=b"0", range_end=b"\0", keys_only=keys_only)
    found = RangeResponse()
    key = b"0"
    while key:
        chunk = finish(range_chunk(view, request, key, view.revision, count_max, size_bytes_max))
        part = RangeResponse.FromString(b"".join(chunk.pieces))
        assert len(part.kvs) == chunk.keys_count
        assert chunk.keys_count <= (count_max or COUNT)
        found.MergeFrom(part)
        key = chunk.next_key
    assert found.kvs == model.range(request).kvs
