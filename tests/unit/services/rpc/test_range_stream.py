"""RangeStream: its parts form the response of Range despite concurrent writes, and each part is bounded."""

from __future__ import annotations

from typing import Any

import pytest

from actcd.core.auth.permissions import READ, Permission
from actcd.core.auth.rules import ANONYMOUS, AuthInfo, AuthRules, Role, User
from actcd.core.errors import FutureRevision
from actcd.net.rpc import OK, Code, Status
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse, RangeStreamResponse
from actcd.services.rpc.kv import KvService
from actcd.services.rpc.range_stream import NO_FILTERS, NO_ORDER, RangeStream
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall, FakeStream
from tests.support.large_revisions import make_steps_small

PART_BYTES = 60
FUTURE = FutureRevision.text


def every(**fields: Any) -> RangeRequest:
    return RangeRequest(key=b"\0", range_end=b"\0", **fields)


def asking(**fields: Any) -> RangeRequest:
    """Return a request for one key, with any further fields."""
    return RangeRequest(key=b"a", **fields)


def filled(count: int) -> FakeNode:
    """Return a node with this number of keys and small parts."""
    node = FakeNode(request_bytes_max=PART_BYTES)
    node.put(*(b"k%03d" % number for number in range(count)))
    return node


def begin(node: FakeNode, request: RangeRequest) -> tuple[RangeStream, FakeStream]:
    """Send the request and complete its reads. Workers have not run yet."""
    stream = FakeStream()
    handler = RangeStream(node, stream)
    handler.on_message(request.SerializeToString())
    handler.on_half_close()
    node.run_reads()
    return handler, stream


def finish(node: FakeNode, handler: RangeStream, stream: FakeStream) -> list[RangeResponse]:
    """Run the workers until the stream has ended without an error; return its parts."""
    while node.jobs:
        node.run_jobs()
    assert stream.status == OK
    handler.on_closed(OK)
    return [RangeStreamResponse.FromString(sent).range_response for sent in stream.sent]


def merged(parts: list[RangeResponse]) -> RangeResponse:
    """Merge parts as protobuf does."""
    whole = RangeResponse()
    for part in parts:
        whole.MergeFrom(part)
    return whole


def ranged(node: FakeNode, request: RangeRequest) -> RangeResponse:
    """Return the response of Range."""
    call = FakeCall()
    KvService(node).range(call, request.SerializeToString())
    node.run_reads()
    node.run_jobs()
    assert call.answer is not None
    return RangeResponse.FromString(call.answer)


@pytest.mark.parametrize(
    "request_",
    [
        every(),
        RangeRequest(key=b"k001"),
        RangeRequest(key=b"k001", range_end=b"k007"),
        RangeRequest(key=b"none"),
        RangeRequest(key=b"k9", range_end=b"k1"),
        every(limit=1),
        every(limit=17),
        every(limit=20),
        every(limit=-1),
        every(limit=100),
        every(keys_only=True),
        every(count_only=True),
        every(count_only=True, limit=3),
        every(revision=9),
        every(revision=9, limit=3),
        every(serializable=True),
        every(sort_order=RangeRequest.ASCEND),
    ],
    ids=str,
)
def test_the_parts_form_the_response_of_range(request_: RangeRequest) -> None:
    """Protobuf's merge must give the same response. Only the last part has header, more and count."""
    node = filled(20)
    whole = ranged(node, request_)
    parts = finish(node, *begin(node, request_))
    assert merged(parts) == whole
    assert [part.HasField("header") for part in parts] == [False] * (len(parts) - 1) + [True]
    assert not any(part.more or part.count for part in parts[:-1])
    if len(whole.kvs) > 10:
        assert len(parts) > 3
    assert all(sum(kv.ByteSize() for kv in part.kvs) <= 2 * PART_BYTES for part in parts)


@pytest.mark.parametrize("target", ["VERSION", "CREATE", "MOD", "VALUE"])
def test_a_target_without_an_order_sorts_upwards(target: str) -> None:
    """Range does the same. A sorted result cannot be read in parts."""
    node = filled(20)
    node.put(b"k007", b"k003", b"k003")
    request = every(sort_target=target)
    whole = ranged(node, request)
    assert [kv.key for kv in whole.kvs] != sorted(kv.key for kv in whole.kvs) or target in {"CREATE", "VALUE"}
    (part,) = finish(node, *begin(node, request))
    assert part == whole


@pytest.mark.parametrize("holds", [True, False], ids=["view held", "view let go"])
def test_all_parts_are_of_one_revision(holds: bool) -> None:
    """A list that mixes two revisions describes a state that never existed."""
    node = filled(20)
    whole = ranged(node, every())
    handler, stream = begin(node, every())
    assert len(stream.sent) == 1
    node.put(b"k000", b"k019", b"new", b"k0055")
    if not holds:
        node.deadlines[0][1]()
    assert merged(finish(node, handler, stream)) == whole


def test_a_compaction_ends_a_stream_without_a_view() -> None:
    """A range at that revision would be rejected, too. With a held view, the compaction has no effect."""
    for holds in (True, False):
        node = filled(20)
        handler, stream = begin(node, every())
        node.put(b"k000")
        node.store.begin_compaction(node.view.revision)
        node.publish()
        if holds:
            assert len(merged(finish(node, handler, stream)).kvs) == 20
        else:
            node.deadlines[0][1]()
            while node.jobs:
                node.run_jobs()
            assert stream.status == Status(Code.OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")


def test_a_client_that_does_not_read_costs_one_part() -> None:
    """The next part is read when the last one has been sent. If the client disconnects, reading ends."""
    node = filled(20)
    handler, stream = begin(node, every())
    stream.unsent_bytes = 1
    node.run_jobs()
    assert not node.jobs
    assert len(stream.sent) == 2
    stream.unsent_bytes = 0
    handler.on_drained()
    assert len(node.jobs) == 1
    handler.on_drained()
    assert len(node.jobs) == 1
    handler.on_closed(Status(Code.CANCELLED))
    node.run_jobs()
    assert len(stream.sent) == 2
    assert not node.jobs
    assert not node.deadlines


@pytest.mark.parametrize(
    ("request_", "code", "text"),
    [
        (RangeRequest(), Code.INVALID_ARGUMENT, "etcdserver: key is not provided"),
        (asking(sort_order=7), Code.INVALID_ARGUMENT, "etcdserver: invalid sort option"),
        (asking(sort_order=2), Code.UNIMPLEMENTED, NO_ORDER.message),
        (
            asking(sort_order=1, sort_target=1),
            Code.UNIMPLEMENTED,
            NO_ORDER.message,
        ),
        (
            asking(min_mod_revision=1),
            Code.UNIMPLEMENTED,
            NO_FILTERS.message,
        ),
        (
            asking(revision=99),
            Code.OUT_OF_RANGE,
            FUTURE,
        ),
        (
            asking(revision=99, count_only=True),
            Code.OUT_OF_RANGE,
            FUTURE,
        ),
    ],
)
def test_rejected_requests(request_: RangeRequest, code: Code, text: str) -> None:
    """The errors are etcd's."""
    _, stream = begin(filled(2), request_)
    assert (stream.status, stream.sent) == (Status(code, text), [])


RULES = AuthRules(
    True, 5, {"joe": User("joe", b"", ("role",))}, {"role": Role("role", (Permission(READ, b"k", b"l"),))}
)


def test_the_caller_must_be_permitted_to_read_the_whole_range() -> None:
    """The whole range must be permitted, and the rules must not change in between."""
    for identity, key, text in (
        (ANONYMOUS, b"k", "etcdserver: user name is empty"),
        (AuthInfo("joe", 5), b"a", "etcdserver: permission denied"),
        (AuthInfo("joe", 4), b"k", "etcdserver: revision of auth store is old"),
    ):
        node = filled(20)
        node.auth, node.identity = RULES, identity
        _, stream = begin(node, RangeRequest(key=key, range_end=b"l"))
        assert stream.status is not None
        assert (stream.status.message, stream.sent) == (text, [])
    node = filled(20)
    node.auth, node.identity = RULES, AuthInfo("joe", 5)
    _, stream = begin(node, RangeRequest(key=b"k", range_end=b"l"))
    assert len(stream.sent) == 1
    node.auth = AuthRules(True, 6, RULES.users, RULES.roles)
    node.run_jobs()
    assert len(stream.sent) == 1
    assert stream.status is not None
    assert stream.status.message == "etcdserver: revision of auth store is old"


def test_a_stream_begins_when_its_caller_is_identified() -> None:
    """Entries applied before that are in the parts, and the header has their revision."""
    node = filled(2)
    node.auth, node.identity = RULES, None
    handler, stream = begin(node, RangeRequest(key=b"k", range_end=b"l", serializable=True))
    node.put(b"k9")
    node.tell_identity(AuthInfo("joe", 5))
    answer = merged(finish(node, handler, stream))
    assert answer.kvs[-1].key == b"k9"
    assert answer.header.revision == answer.kvs[-1].mod_revision


@pytest.mark.parametrize("request_", [every(limit=2), every(sort_target=RangeRequest.MOD, limit=10)], ids=str)
def test_a_first_part_that_takes_several_steps_is_sent_later(monkeypatch, request_):
    """A part has several keys, and a sorted one reads all values."""
    node = filled(20)
    whole = ranged(node, request_)
    make_steps_small(monkeypatch, 1)
    handler, stream = begin(node, request_)
    assert not stream.sent
    assert merged(finish(node, handler, stream)) == whole
