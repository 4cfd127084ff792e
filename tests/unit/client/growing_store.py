"""A server for the tests of pages."""

from bisect import bisect_left

from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import RangeResponse

KEYS = [b"a", b"a\0", b"b", b"c", b"d"]


class GrowingStore:
    """Has a new revision after each read, and records the requested ones, and the keys that it has counted."""

    def __init__(self, keys=KEYS, value=b""):
        self.keys = sorted(set(keys))
        self.value = value
        self.revisions = []
        self.counted = 0

    def read(self, request):
        self.revisions.append(request.revision)
        first = bisect_left(self.keys, request.key)
        end = len(self.keys) if request.range_end == b"\0" else bisect_left(self.keys, request.range_end)
        assert request.range_end == b"\0" or request.key < request.range_end
        self.counted += end - first
        kvs = [KeyValue(key=key, value=self.value) for key in self.keys[first : min(end, first + request.limit)]]
        header = {"revision": 6 + len(self.revisions)}
        return RangeResponse(header=header, kvs=kvs, more=end - first > len(kvs), count=end - first)
