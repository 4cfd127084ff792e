"""The cost of filtered ranges, at a model of etcd that reads the whole rest for each filtered page."""

from bisect import bisect_left
from itertools import islice

import pytest

from actcd.client import Get
from actcd.client.blocking import ranges
from actcd.proto import rpc_pb2 as rpc
from actcd.proto.kv_pb2 import KeyValue

COUNT, PAGE_KEYS = 1600, 10
KEYS = [b"%04d" % at for at in range(COUNT)]


class Etcd:
    def __init__(self, matches):
        self.kvs = [KeyValue(key=key, mod_revision=2 if matches(at) else 1) for at, key in enumerate(KEYS)]
        self.filtered_count = self.sent_count = 0

    def call(self, _method, request, *_):
        assert 0 < request.limit <= PAGE_KEYS
        assert not request.min_mod_revision or request.range_end == b"9"
        rest = self.kvs[bisect_left(KEYS, request.key) : bisect_left(KEYS, request.range_end)]
        kvs = list(islice((kv for kv in rest if kv.mod_revision >= request.min_mod_revision), request.limit + 1))
        self.filtered_count += bool(request.min_mod_revision)
        self.sent_count += len(kvs[: request.limit])
        return rpc.RangeResponse(kvs=kvs[: request.limit], more=len(kvs) > request.limit, count=len(rest))


@pytest.mark.parametrize("limit", [None, 15])
@pytest.mark.parametrize(
    ("matches", "filtered_count_max", "sent_count_max"),
    [
        pytest.param(lambda _: True, 1, COUNT, id="all"),
        pytest.param(lambda at: at % 8 == 0, 1, COUNT, id="many"),
        pytest.param(lambda at: at % 32 == 0, 5, 60, id="few"),
        pytest.param(lambda at: at % 400 == 0, 1, 4, id="one page"),
        pytest.param(lambda at: at < 20, 2, 350, id="the first"),
        pytest.param(lambda at: at > 800, 7, 800, id="the last"),
        pytest.param(lambda at: at // 10 % 2, 1, COUNT, id="every other page"),
    ],
)
def test_few_pages_are_filtered_by_the_server_and_few_keys_sent_in_vain(
    matches, filtered_count_max, sent_count_max, limit, monkeypatch
):
    monkeypatch.setattr(ranges, "PAGE_KEYS", PAGE_KEYS)
    etcd, request = Etcd(matches), Get("0000", end="9", min_mod_revision=2, limit=limit).request()
    found = ranges.Range(ranges.Pages(etcd, request))
    assert [int(item.key) for item in found] == list(filter(matches, range(COUNT)))[:limit]
    assert found.total == COUNT
    assert etcd.filtered_count <= filtered_count_max
    assert etcd.sent_count <= sent_count_max
