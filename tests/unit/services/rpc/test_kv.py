"""The KV service: rejected requests, proposals, and reads."""

from __future__ import annotations

from itertools import count

import pytest

from actcd.core.auth.rules import ANONYMOUS, AuthInfo, AuthRules, Role, User
from actcd.core.wire.varint import field
from actcd.net.rpc import OK, Code
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RangeResponse,
    RequestOp,
    TxnRequest,
    TxnResponse,
)
from actcd.services.interceptors.request_duration import RequestDurations
from actcd.services.rpc.kv import KvService
from tests.support.fake_node import MEMBER, FakeNode
from tests.support.fakes import FakeCall

NOT_A_MESSAGE = b"\xff"
WRITES = {
    "put": (PutRequest(key=b"k", value=b"v"), "put"),
    "delete_range": (DeleteRangeRequest(key=b"k"), "delete_range"),
    "compact": (CompactionRequest(revision=2), "compaction"),
    "txn": (TxnRequest(success=[RequestOp(request_put=PutRequest(key=b"k"))]), "txn"),
}


@pytest.mark.parametrize("method", ["put", "delete_range", "compact", "range", "txn"])
def test_malformed_requests_get_the_error_of_grpc_go(method: str) -> None:
    """The error must describe the client's mistake, not our parser, in the words that other servers use."""
    node, call = FakeNode(), FakeCall()
    getattr(KvService(node), method)(call, NOT_A_MESSAGE)
    assert call.status is not None
    assert call.status.code is Code.INTERNAL
    assert call.status.message.startswith("grpc: error unmarshalling request: Error parsing message with type 'etcdser")
    assert "InternalRaftRequest" not in call.status.message
    assert not node.proposed


@pytest.mark.parametrize("method", sorted(WRITES))
def test_a_write_is_proposed_without_unknown_fields(method: str) -> None:
    """Members that know such a field would apply the entry differently."""
    node, call = FakeNode(), FakeCall()
    request, name = WRITES[method]
    payload = request.SerializeToString() + b"\xf8\x07\x01"  # a field of a later release
    getattr(KvService(node), method)(call, payload)
    [proposed] = node.proposed
    assert proposed.call is call
    assert proposed.body == request.SerializeToString()
    assert InternalRaftRequest.FromString(field(proposed.tag, payload)).HasField(name)
    assert not call.done


@pytest.mark.parametrize(
    ("method", "request_", "text"),
    [
        ("put", PutRequest(), "etcdserver: key is not provided"),
        ("put", PutRequest(key=b"k", value=b"v", ignore_value=True), "etcdserver: value is provided"),
        ("put", PutRequest(key=b"k", lease=1, ignore_lease=True), "etcdserver: lease is provided"),
        ("delete_range", DeleteRangeRequest(), "etcdserver: key is not provided"),
        ("range", RangeRequest(), "etcdserver: key is not provided"),
        ("range", RangeRequest.FromString(b"\x0a\x01k\x28\x07"), "etcdserver: invalid sort option"),
        ("txn", TxnRequest(success=[RequestOp(request_put=PutRequest())]), "etcdserver: key is not provided"),
    ],
)
def test_a_faulty_request_is_refused_before_it_is_proposed(method: str, request_: PutRequest, text: str) -> None:
    """A request that every member would reject must not take up space in the log."""
    node, call = FakeNode(), FakeCall()
    getattr(KvService(node), method)(call, request_.SerializeToString())
    assert call.status is not None
    assert (call.status.code, call.status.message) == (Code.INVALID_ARGUMENT, text)
    assert not node.proposed


def test_a_transaction_may_hold_as_many_operations_as_configured() -> None:
    """The operator sets the limit."""
    node, call = FakeNode(txn_ops_max=2), FakeCall()
    ops = [RequestOp(request_put=PutRequest(key=b"%d" % number)) for number in range(3)]
    KvService(node).txn(call, TxnRequest(success=ops).SerializeToString())
    assert call.status is not None
    assert call.status.message == "etcdserver: too many operations in txn request"


def deepest_transaction() -> bytes:
    """Return the most deeply nested transaction that can be parsed by itself."""
    payload = field(b"\x12", field(b"\x12", PutRequest(key=b"k").SerializeToString()))
    while True:
        deeper = field(b"\x12", field(b"\x22", payload))
        try:
            TxnRequest.FromString(deeper)
        except Exception:  # noqa: BLE001 - the test looks for this limit
            return payload
        payload = deeper


def deepest_put() -> bytes:
    """Return a put with the deepest unknown groups that can be parsed by itself."""
    put = PutRequest(key=b"k").SerializeToString()
    depth = 1
    while True:
        try:
            PutRequest.FromString(put + b"\x7b" * depth + b"\x7c" * depth)
        except Exception:  # noqa: BLE001 - the test looks for this limit
            return put + b"\x7b" * (depth - 1) + b"\x7c" * (depth - 1)
        depth += 1


@pytest.mark.parametrize(("method", "payload"), [("txn", deepest_transaction()), ("put", deepest_put())])
def test_a_request_too_deep_for_an_entry_is_rejected(method: str, payload: bytes) -> None:
    """An entry is nested one level deeper than its request.

    Once committed, it would stop every member at every start.
    """
    node, call = FakeNode(), FakeCall()
    getattr(KvService(node), method)(call, payload)
    assert not node.proposed
    assert call.status is not None
    assert call.status.code is (Code.INVALID_ARGUMENT if method == "txn" else Code.INTERNAL)


def test_without_space_only_growing_requests_are_rejected() -> None:
    """Deletes free space."""
    node = FakeNode()
    node.is_roomy = False
    service = KvService(node)
    calls = {name: FakeCall() for name in WRITES}
    for name, (request, _) in WRITES.items():
        getattr(service, name)(calls[name], request.SerializeToString())
    assert {name: call.done for name, call in calls.items()} == {
        "put": True,
        "txn": True,
        "delete_range": False,
        "compact": False,
    }


def test_a_put_counts_with_its_sizes_and_an_overhead() -> None:
    """The estimate is etcd's, so both reject writes at the same size. It is computed only near the quota."""
    node = FakeNode()
    node.is_roomy = False
    KvService(node).put(FakeCall(), PutRequest(key=b"kk", value=b"vvv").SerializeToString())
    assert node.costs == [256 + 2 + 3]


def test_a_serializable_range_is_answered_at_once() -> None:
    """It does not depend on other members."""
    node, call = FakeNode(), FakeCall()
    node.put(b"a", b"b", b"c")
    KvService(node).range(call, RangeRequest(key=b"a", range_end=b"c", serializable=True).SerializeToString())
    assert call.answer is not None
    answer = RangeResponse.FromString(call.answer)
    assert [kv.key for kv in answer.kvs] == [b"a", b"b"]
    assert (answer.header.revision, answer.header.member_id, answer.header.raft_term) == (4, MEMBER, 3)
    assert not node.waiting_reads


def test_a_linearizable_range_reads_the_state_after_its_round() -> None:
    """It must include all writes that were acknowledged before the request."""
    node, call = FakeNode(), FakeCall()
    KvService(node).range(call, RangeRequest(key=b"a").SerializeToString())
    assert not call.done
    node.put(b"a")
    node.run_reads()
    assert call.answer is not None
    assert RangeResponse.FromString(call.answer).kvs[0].value == b"v"


@pytest.mark.parametrize(
    ("revision", "code"), [(9, "required revision is a future revision"), (1, "has been compacted")]
)
def test_a_range_at_a_missing_revision_is_an_error(revision: int, code: str) -> None:
    """The error says whether the revision is compacted or in the future."""
    node, call = FakeNode(), FakeCall()
    node.put(b"a", b"a", b"a")
    node.store.begin_compaction(3)
    node.publish()
    KvService(node).range(call, RangeRequest(key=b"a", revision=revision, serializable=True).SerializeToString())
    assert call.status is not None
    assert call.status.code is Code.OUT_OF_RANGE
    assert code in call.status.message


A_TO_Z = {"key": b"a", "range_end": b"z", "serializable": True}


def read(node, request, meanwhile=lambda: None):
    """Return the response, and whether it took several steps."""
    call, service = FakeCall(), KvService(node)
    (service.txn if isinstance(request, TxnRequest) else service.range)(call, request.SerializeToString())
    has_paused = bool(node.jobs)
    meanwhile()
    node.run_jobs()
    assert call.status == OK
    return call.answer, has_paused


@pytest.mark.parametrize(
    ("fields", "pauses"),
    [
        ({}, True),
        ({"count_only": True}, False),
        ({"limit": 1}, False),
        ({"limit": 1, "sort_order": "ASCEND"}, False),
        ({"limit": 1, "revision": 50}, False),
        ({"count_only": True, "revision": 50}, False),
        ({"limit": 1, "sort_order": "DESCEND"}, False),
        ({"limit": 30, "sort_order": "DESCEND"}, True),
        ({"limit": 1, "sort_order": "ASCEND", "sort_target": "VALUE"}, True),
        ({"limit": 1, "min_mod_revision": 40}, True),
    ],
)
def test_the_cost_of_a_page_depends_on_the_page(monkeypatch, fields, pauses):
    """That holds at an old revision, too, unless an order or a filter requires reading the whole range."""
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", 10)
    node = FakeNode()
    node.put(*[b"k%d" % number for number in range(40)], *[b"k0"] * 100)
    assert read(node, RangeRequest(**A_TO_Z, **fields))[1] == pauses


@pytest.mark.parametrize(
    "request_",
    [
        RangeRequest(**A_TO_Z),
        RangeRequest(**A_TO_Z, keys_only=True, sort_target="VALUE", sort_order="ASCEND"),
        RangeRequest(**A_TO_Z, revision=4),
        RangeRequest(**A_TO_Z, limit=1, sort_target="MOD", sort_order="DESCEND"),
        RangeRequest(**A_TO_Z, min_mod_revision=5),
        TxnRequest(success=[{"request_range": A_TO_Z}]),
        TxnRequest(success=[{"request_range": {"key": b"a", "serializable": True}}] * 3),
        TxnRequest(success=[{"request_range": {"key": b"a", "revision": 2, "serializable": True}}] * 3),
        TxnRequest(compare=[{"key": b"a", "result": "GREATER"}] * 3),
        TxnRequest(compare=[{"key": b"a", "range_end": b"z", "result": "GREATER"}]),
    ],
)
def test_a_read_of_few_large_values_pauses_and_ignores_later_changes(monkeypatch, request_):
    node, limited = FakeNode(), FakeNode()
    for each in (node, limited):
        each.put(b"a", b"b", b"c", b"d", value=bytes(1000))

    def change_everything():
        limited.put(b"a", b"bb", b"c", b"d")
        limited.store.begin_compaction(limited.store.revision)
        limited.store.compaction_step(100)
        limited.publish()

    answer, has_paused = read(node, request_)
    monkeypatch.setattr("actcd.core.steps.BYTES_PER_STEP", 1500)
    assert (has_paused, read(limited, request_, change_everything)) == (False, (answer, True))


@pytest.mark.parametrize("fields", [{}, {"keys_only": True}])
def test_the_ranges_of_a_transaction_count_together(monkeypatch, fields):
    monkeypatch.setattr("actcd.core.steps.ROWS_PER_STEP", 15)
    node, op = FakeNode(), {"request_range": {**A_TO_Z, **fields}}
    node.put(b"a", b"b", b"c", b"d")
    assert [read(node, TxnRequest(success=[op] * count))[1] for count in (2, 11)] == [False, True]


def test_a_read_only_transaction_is_not_proposed() -> None:
    """A serializable one is answered immediately, a linearizable one after its round."""
    node, serializable, linearizable = FakeNode(), FakeCall(), FakeCall()
    node.put(b"a")
    service = KvService(node)
    for call, flag in ((serializable, True), (linearizable, False)):
        read = RequestOp(request_range=RangeRequest(key=b"a", serializable=flag))
        service.txn(call, TxnRequest(success=[read]).SerializeToString())
    assert serializable.done
    assert not linearizable.done
    node.run_reads()
    assert linearizable.answer is not None
    answer = TxnResponse.FromString(linearizable.answer)
    assert answer.responses[0].response_range.kvs[0] == KeyValue(
        key=b"a", value=b"v", create_revision=2, mod_revision=2, version=1
    )
    assert not node.proposed


def test_a_disconnected_reader_gets_no_response() -> None:
    """After the round, the service checks whether the client is still connected."""
    node, call = FakeNode(), FakeCall()
    KvService(node).range(call, RangeRequest(key=b"a").SerializeToString())
    call.leave()
    node.run_reads()
    assert (call.ends, call.answer) == (1, None)


SERIALIZABLE_READS = {
    "range": RangeRequest(key=b"a", range_end=b"b", serializable=True),
    "txn": TxnRequest(success=[RequestOp(request_range=RangeRequest(key=b"a", range_end=b"b", serializable=True))]),
}


@pytest.mark.parametrize("method", sorted(SERIALIZABLE_READS))
def test_header_and_data_have_the_same_revision(method: str) -> None:
    """A client lists keys, then watches from the header's revision on, so no later key may be missing.

    The caller's token comes from an entry that this member has yet to apply, after other entries.
    """
    node, call = FakeNode(), FakeCall()
    node.auth = AuthRules(True, 5, {"root": User("root", b"", ("root",))}, {"root": Role("root", ())})
    node.identity = None
    node.put(b"a1")
    getattr(KvService(node), method)(call, SERIALIZABLE_READS[method].SerializeToString())
    node.put(b"a2")
    node.tell_identity(AuthInfo("root", 5))
    node.put(b"a3")
    node.run_jobs()
    assert call.answer is not None
    if method == "range":
        found = RangeResponse.FromString(call.answer)
        revision = found.header.revision
    else:
        answer = TxnResponse.FromString(call.answer)
        found, revision = answer.responses[0].response_range, answer.header.revision
    assert [kv.key for kv in found.kvs] == [b"a1", b"a2"], "the read sees the state at the time of authentication"
    assert revision == found.kvs[-1].mod_revision


@pytest.mark.parametrize("serializable", [False, True])
def test_later_gets_of_a_turn_are_answered_and_counted_like_the_first(serializable):
    """They skip protobuf, but neither the confirmation by the leader nor the permissions."""
    node = FakeNode()
    node.times = RequestDurations(count(1.0).__next__, lambda *_anything: None)
    node.put(b"k")

    def get(key):
        call = FakeCall()
        KvService(node).range(call, RangeRequest(key=key, serializable=serializable).SerializeToString())
        assert call.done == serializable
        node.run_reads()
        return call

    first, later, missing = get(b"k"), get(b"k"), get(b"missing")
    assert later.answer == first.answer
    assert [RangeResponse.FromString(call.answer).count for call in (later, missing)] == [1, 0]
    node.auth = AuthRules(True, 5, {}, {})
    assert get(b"k").status.code is Code.INVALID_ARGUMENT
    node.times.answering(None)
    counts = [sum(each.value.counts) for each in node.times.samples() if each.family.startswith("actcd_request")]
    assert counts == [3]


def large_nested(last_key=b"last"):
    inner = [{"success": [{"request_put": {"key": b"%d/%d" % (a, b)}} for b in range(30)]} for a in range(30)]
    return TxnRequest(success=[*({"request_txn": each} for each in inner), {"request_put": {"key": last_key}}])


@pytest.mark.parametrize(
    ("last_key", "error"), [(b"last", ""), (b"3/4", "duplicate key"), (b"", "key is not provided")]
)
def test_a_large_nested_transaction_is_checked_by_a_worker(last_key, error):
    node, call, payload = FakeNode(), FakeCall(), large_nested(last_key).SerializeToString()
    KvService(node).txn(call, payload)
    assert not node.proposed
    assert call.status is None
    node.run_jobs()
    assert [each.body for each in node.proposed] == ([] if error else [payload])
    assert error in call.status.message if error else node.costs[0] > 900 * 256


@pytest.mark.parametrize("stays_on", [True, False])
def test_a_large_nested_transaction_without_a_login_gets_no_worker(stays_on):
    node, call = FakeNode(), FakeCall()
    off = node.auth
    node.auth, node.identity = AuthRules(enabled=True, revision=1, users={}, roles={}), ANONYMOUS
    KvService(node).txn(call, large_nested().SerializeToString())
    if not stays_on:
        node.auth = off
    node.waiting_reads.pop()[1](node.view)
    assert len(node.jobs) == (not stays_on)
    assert "user name is empty" in call.status.message if stays_on else call.status is None
