"""With --experimental-serializable-ordering, no kind of read returns the revision of a member that lags."""

import pytest

from actcd.core.apply.validation import is_serializable
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest
from actcd.proxy.grpcproxy.cache import RangeCache
from actcd.proxy.grpcproxy.kv import KvProxy, revision_of
from actcd.proxy.grpcproxy.methods import RANGE, TXN
from tests.support.fakes import FakeCall

LATEST = 9
READ = RangeRequest(key=b"k", serializable=True)
READS = {
    "range": READ,
    "transaction": TxnRequest(success=[{"request_range": READ}]),
    "comparison": TxnRequest(compare=[{"key": b"k"}]),
}


class LaggingMembers:
    """Only every third serializable read reaches a member with the latest revision."""

    endpoint_count = 3

    def __init__(self):
        self.serializable_count = self.linearizable_count = 0

    def pass_on(self, call, body, then):
        if is_serializable(TxnRequest.FromString(body)) if call.method == TXN else body == READ.SerializeToString():
            self.serializable_count += 1
            revision = LATEST - self.serializable_count % 3
        else:
            self.linearizable_count += 1
            revision = LATEST
        then(RangeResponse(header={"revision": revision}).SerializeToString())


@pytest.fixture
def members():
    return LaggingMembers()


@pytest.fixture
def proxy(members):
    return KvProxy(members, RangeCache(lambda: 0.0), ordered=True, read_only=False)


def read(proxy, request):
    call = FakeCall()
    call.method = TXN if isinstance(request, TxnRequest) else RANGE
    proxy.methods()[call.method](call, request.SerializeToString())
    return revision_of(call.answer)


@pytest.mark.parametrize("kind", READS)
def test_the_order_begins_with_one_linearizable_read(kind, proxy, members):
    read(proxy, TxnRequest())  # it has no key for such a read, so it must not begin the order
    assert [read(proxy, READS[kind]) for _ in range(3)] == [LATEST] * 3
    assert members.linearizable_count == 1


def test_a_stream_is_linearizable_and_later_reads_have_its_revision(proxy, members):
    rewriter, request = proxy.ordered_stream(None), RangeRequest(key=b"k", serializable=True)
    rewriter.enter(request)
    rewriter.leave(RangeStreamResponse(range_response={"header": {"revision": LATEST}}))
    assert (request.serializable, read(proxy, READ), members.linearizable_count) == (False, LATEST, 0)
