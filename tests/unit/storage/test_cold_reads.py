"""Reads of records that are not in the page cache."""

from contextlib import closing

import pytest

from actcd.core.apply.range import range_pieces
from actcd.core.mvcc.store import Store
from actcd.core.steps import Meter
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records import reader


@pytest.mark.parametrize("keys_only", [False, True])
@pytest.mark.parametrize("unwritten", [(), range(0, 100, 10)])
def test_a_list_pauses_after_each_slow_record(tmp_path, monkeypatch, keys_only, unwritten):
    monkeypatch.setattr(reader, "READING_S_MAX", 0.0)
    responses = []

    def put(numbers, index):
        transaction = store.transaction()
        for number in numbers:
            transaction.put(b"%03d" % number, b"value")
        transaction.end()
        store.advance(index, 1)

    def read():
        request = RangeRequest(key=b"0", range_end=b"1", keys_only=keys_only)
        pieces = yield from range_pieces(store.view(), request, b"", Meter())
        responses.append(RangeResponse.FromString(b"".join(pieces)))

    with closing(Store.open(open_leveldb(tmp_path))) as store:
        put(range(100), 1)
        store.flush()
        put(unwritten, 2)
        assert len(list(read())) >= 99 - len(unwritten)
    assert [int(kv.key) for kv in responses[0].kvs] == list(range(100))
