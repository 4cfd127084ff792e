"""Adding a namespace's prefix to keys in requests, and removing it from responses."""

from __future__ import annotations

from typing import Any

import pytest

from actcd.core.errors import EmptyKey
from actcd.core.prefixes import prefix_end
from actcd.proto import election_pb2, kv_pb2, lock_pb2, rpc_pb2
from actcd.proxy.grpcproxy.namespace import Namespace

KV = "/etcdserverpb.KV/"


def entered(method: str, request: Any) -> Any:
    """Return *request* as members receive it."""
    Namespace(b"ns/").passages[method].enter(request)
    return request


def left(method: str, answer: Any) -> Any:
    """Return *answer* as clients receive it."""
    Namespace(b"ns/").passages[method].leave(answer)
    return answer


@pytest.mark.parametrize(
    ("key", "end", "inside"),
    [
        (b"a", b"", (b"ns/a", b"")),
        (b"a", b"c", (b"ns/a", b"ns/c")),
        (b"a", b"\0", (b"ns/a", b"ns0")),
        (b"\0", b"\0", (b"ns/\0", b"ns0")),
    ],
)
def test_ranges_stay_inside(key: bytes, end: bytes, inside: tuple[bytes, bytes]) -> None:
    """An open range ends at the end of the namespace, because other clients' keys follow."""
    request = entered(KV + "Range", rpc_pb2.RangeRequest(key=key, range_end=end))
    assert (request.key, request.range_end) == inside


def test_a_prefix_of_highest_bytes_has_no_end() -> None:
    """No key follows such a prefix, so the range is open, too."""
    assert [prefix_end(prefix) for prefix in (b"a\xff", b"\xff\xff")] == [b"b", b"\0"]


def test_transactions_enter_and_leave_at_every_depth() -> None:
    """Otherwise a nested operation would access keys outside of the namespace."""
    inner = rpc_pb2.TxnRequest(
        compare=[rpc_pb2.Compare(key=b"c", range_end=b"\0")],
        failure=[rpc_pb2.RequestOp(request_delete_range=rpc_pb2.DeleteRangeRequest(key=b"d"))],
    )
    request = entered(
        KV + "Txn",
        rpc_pb2.TxnRequest(
            compare=[rpc_pb2.Compare(key=b"a")],
            success=[
                rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=b"b")),
                rpc_pb2.RequestOp(request_txn=inner),
                rpc_pb2.RequestOp(request_range=rpc_pb2.RangeRequest(key=b"e")),
            ],
        ),
    )
    nested = request.success[1].request_txn
    assert [request.compare[0].key, request.success[0].request_put.key] == [b"ns/a", b"ns/b"]
    assert (nested.compare[0].key, nested.compare[0].range_end) == (b"ns/c", b"ns0")
    assert nested.failure[0].request_delete_range.key == b"ns/d"

    pair = kv_pb2.KeyValue(key=b"ns/k")
    answer = left(
        KV + "Txn",
        rpc_pb2.TxnResponse(
            responses=[
                rpc_pb2.ResponseOp(response_put=rpc_pb2.PutResponse(prev_kv=pair)),
                rpc_pb2.ResponseOp(
                    response_txn=rpc_pb2.TxnResponse(
                        responses=[
                            rpc_pb2.ResponseOp(response_delete_range=rpc_pb2.DeleteRangeResponse(prev_kvs=[pair])),
                            rpc_pb2.ResponseOp(response_range=rpc_pb2.RangeResponse(kvs=[pair])),
                        ]
                    )
                ),
            ]
        ),
    )
    inside = answer.responses[1].response_txn.responses
    assert answer.responses[0].response_put.prev_kv.key == b"k"
    assert inside[0].response_delete_range.prev_kvs[0].key == b"k"
    assert inside[1].response_range.kvs[0].key == b"k"


@pytest.mark.parametrize(
    ("method", "request_"),
    [
        ("Range", rpc_pb2.RangeRequest()),
        ("Put", rpc_pb2.PutRequest()),
        ("DeleteRange", rpc_pb2.DeleteRangeRequest(range_end=b"\0")),
        ("Txn", rpc_pb2.TxnRequest(compare=[rpc_pb2.Compare()])),
        ("Txn", rpc_pb2.TxnRequest(success=[rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest())])),
    ],
)
def test_empty_keys_are_refused_before_they_get_a_prefix(method: str, request_: Any) -> None:
    """With the prefix, a member could not detect the empty key, and would write the key that equals the prefix."""
    with pytest.raises(EmptyKey):
        entered(KV + method, request_)


def test_leases_show_no_keys_of_others() -> None:
    """A lease may hold keys outside of the namespace, which clients must not see."""
    answer = rpc_pb2.LeaseTimeToLiveResponse(keys=[b"ns/a", b"other", b"ns", b"ns/b"])
    assert list(left("/etcdserverpb.Lease/LeaseTimeToLive", answer).keys) == [b"a", b"b"]


def test_locks_and_elections_are_keys_too() -> None:
    """Otherwise two namespaces would share locks of the same name. Keys in responses work in the next request."""
    lock, election = "/v3lockpb.Lock/", "/v3electionpb.Election/"
    assert entered(lock + "Lock", lock_pb2.LockRequest(name=b"l")).name == b"ns/l"
    assert left(lock + "Lock", lock_pb2.LockResponse(key=b"ns/l/1")).key == b"l/1"
    assert entered(lock + "Unlock", lock_pb2.UnlockRequest(key=b"l/1")).key == b"ns/l/1"
    outside = left(
        election + "Campaign",
        election_pb2.CampaignResponse(leader=election_pb2.LeaderKey(name=b"ns/e", key=b"ns/e/1")),
    )
    assert (outside.leader.name, outside.leader.key) == (b"e", b"e/1")
    resign = entered(election + "Resign", election_pb2.ResignRequest(leader=outside.leader))
    assert (resign.leader.name, resign.leader.key) == (b"ns/e", b"ns/e/1")
    assert left(election + "Leader", election_pb2.LeaderResponse(kv=kv_pb2.KeyValue(key=b"ns/e/1"))).kv.key == b"e/1"
