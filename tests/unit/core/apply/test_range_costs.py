"""Ranges that the index can narrow read few records, whatever the number of their keys."""

import pytest

from actcd.core.apply.header import ResponseHeaders
from actcd.core.apply.kv import KvExecutor
from actcd.core.apply.range import range_response
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.steps import finish
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse
from tests.support.fake_leases import FakeLeases
from tests.support.sources import needs_sources

COUNT, STEP = 100, 8
FIRST = 2
"""The revision of the first put."""


@needs_sources
@pytest.mark.parametrize(
    ("is_reversed", "fields", "expected", "read_count_max"),
    [
        (False, {"sort_order": "DESCEND", "limit": 2}, [99, 98], 3),
        (False, {"sort_order": "DESCEND", "limit": 2, "revision": FIRST + 50}, [50, 49], 3),
        (False, {"sort_order": "ASCEND", "sort_target": "MOD", "limit": 2}, [0, 1], STEP),
        (True, {"sort_order": "DESCEND", "sort_target": "MOD", "limit": 2}, [0, 1], STEP),
        (True, {"sort_order": "ASCEND", "sort_target": "MOD", "limit": 2}, [99, 98], COUNT),
        (False, {"min_mod_revision": FIRST + 40, "max_mod_revision": FIRST + 41}, [40, 41], 2),
        (False, {"min_mod_revision": -1, "max_mod_revision": FIRST}, [0], 1),
        (False, {"min_mod_revision": FIRST + 99, "max_mod_revision": (1 << 63) - 1}, [99], 1),
        (False, {"max_mod_revision": -1}, [], COUNT),
    ],
)
def test_few_records_are_read(is_reversed, fields, expected, read_count_max, monkeypatch):
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", STEP)
    store = Store.open(MemoryBackend())
    kv = KvExecutor(store, FakeLeases(set()), ResponseHeaders(0, 0))
    for number in range(COUNT)[:: -1 if is_reversed else 1]:
        kv.put(b"%02d" % number, b"", 0)
    store.flush(sync=False)
    view, read = store.view(), []
    resolve = type(view.reader).resolve

    def counting(self, puts):
        read.extend(list(puts)[::2])
        return resolve(self, puts)

    monkeypatch.setattr(type(view.reader), "resolve", counting)
    encoded = finish(range_response(view, RangeRequest(key=b"0", range_end=b"\0", **fields), b""))
    response = RangeResponse.FromString(encoded)
    assert ([int(each.key) for each in response.kvs], response.more) == (expected, "limit" in fields)
    assert len(read) <= read_count_max
