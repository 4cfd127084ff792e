"""Long lists give the same results in steps as at once."""

import random

import pytest

from actcd.core.apply.range import range_response
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.steps import BYTES_PER_STEP, finish, joined, sorted_positions
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse

SORTED_AT_A_TIME = 4096


@pytest.mark.parametrize("reverse", [False, True])
@pytest.mark.parametrize("count", [0, 1, SORTED_AT_A_TIME, SORTED_AT_A_TIME + 1, 3 * SORTED_AT_A_TIME + 5])
def test_equal_values_keep_their_order(count, reverse):
    values = random.Random(count).choices(range(50), k=count)
    expected = sorted(range(count), key=values.__getitem__, reverse=reverse)
    assert finish(sorted_positions(values, reverse=reverse)) == expected


@pytest.mark.parametrize("limit", [0, 5, SORTED_AT_A_TIME + 1, (1 << 63) - 1])
def test_a_large_range_is_filtered_and_sorted(limit):
    store, keys = Store.open(MemoryBackend()), [b"%d" % number for number in range(SORTED_AT_A_TIME + 100)]
    random.Random(1).shuffle(keys)
    for key in keys:
        transaction = store.transaction()
        transaction.put(key, b"v")
        transaction.end()
    request = RangeRequest(
        key=b"0", range_end=b"a", limit=limit, min_mod_revision=12, sort_target="MOD", sort_order="DESCEND"
    )
    response = RangeResponse.FromString(finish(range_response(store.view(), request, b"")))
    expected = keys[10:][::-1]
    assert [kv.key for kv in response.kvs] == expected[: limit or None]
    assert (response.more, response.count) == (0 < limit < len(expected), len(keys))


def test_large_pieces_are_joined_in_steps():
    pieces = [bytes([number]) * BYTES_PER_STEP for number in range(10)]
    assert len(list(joined(pieces.copy()))) == 10
    assert finish(joined(pieces.copy())) == b"".join(pieces)


def test_many_staged_rows_are_scanned_in_order():
    store, keys = Store.open(MemoryBackend()), [b"%05d" % number for number in range(10_000)]
    for key in reversed(keys):
        store.staging.change(b"L" + key, key)
    assert [value for _, value in store.staging.scan(b"L", b"M")] == keys
