"""Identifying callers: every method of a client listener has a rule about who may call it."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import pytest

from actcd.core.auth.permissions import READWRITE, Permission
from actcd.core.auth.rules import ANONYMOUS, AuthInfo, AuthRules, Role, User
from actcd.core.errors import InvalidAuthToken
from actcd.net.rpc import Code, Status
from actcd.proto import rpc_pb2 as pb
from actcd.proto.election_pb2 import LeaderKey, ProclaimRequest, ResignRequest
from actcd.services.interceptors.auth import (
    admit,
    admit_read,
    certified_name,
    is_known,
    is_root,
    require_stream,
    token_in,
)
from actcd.services.routes import client_routes
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall, FakeContext, FakeStream

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from google.protobuf.message import Message

    from actcd.net.rpc import Call, Stream

OPEN = {
    "/etcdserverpb.Auth/Authenticate",
    "/etcdserverpb.Auth/AuthStatus",
    "/grpc.health.v1.Health/Check",
    "/grpc.health.v1.Health/List",
}
"""Methods without a rule."""
JUDGED_BY_THE_LOG = {"/etcdserverpb.KV/Put", "/etcdserverpb.KV/DeleteRange", "/v3lockpb.Lock/Unlock"} | {
    f"/etcdserverpb.Auth/{name}"
    for name in (
        "AuthEnable", "AuthDisable", "UserDelete", "UserGet", "UserGrantRole", "UserRevokeRole", "UserList",
        "RoleList", "RoleAdd", "RoleDelete", "RoleGet", "RoleGrantPermission", "RoleRevokePermission",
    )
}  # fmt: skip
"""Methods whose proposal has the caller's name. Permissions are checked when it is applied (test_apply_auth.py)."""
REQUESTS: dict[str, Message] = {
    "/etcdserverpb.KV/Range": pb.RangeRequest(key=b"k"),
    "/etcdserverpb.KV/Put": pb.PutRequest(key=b"k"),
    "/etcdserverpb.KV/DeleteRange": pb.DeleteRangeRequest(key=b"k"),
    "/etcdserverpb.KV/Txn": pb.TxnRequest(
        success=[pb.RequestOp(request_range=pb.RangeRequest(key=b"k", serializable=True))]
    ),
    "/etcdserverpb.Cluster/MemberAdd": pb.MemberAddRequest(peerURLs=["http://127.0.0.1:1"]),
    "/v3electionpb.Election/Proclaim": ProclaimRequest(leader=LeaderKey(key=b"k")),
    "/v3electionpb.Election/Resign": ResignRequest(leader=LeaderKey(key=b"k")),
}
"""Requests for methods that reject an empty one."""
RULES = AuthRules(
    True,
    5,
    {user.name: user for user in (User("root", b"", ("root",)), User("joe", b"", ("role",)))},
    {"role": Role("role", (Permission(READWRITE, b"k"),))},
)


class CallerNode(FakeNode):
    """A node with auth enabled and a given caller."""

    def __init__(self, identity: AuthInfo | InvalidAuthToken) -> None:
        super().__init__()
        self.auth, self.identity = RULES, identity


UNARY = sorted(client_routes(FakeNode()).unary)


@pytest.mark.parametrize("path", UNARY)
@pytest.mark.parametrize(
    ("identity", "text"),
    [(ANONYMOUS, "etcdserver: user name is empty"), (InvalidAuthToken(), "etcdserver: invalid auth token")],
)
def test_methods_reject_anonymous_callers(path: str, identity: AuthInfo | InvalidAuthToken, text: str) -> None:
    """A method that does not identify its caller would show data to everyone.

    New methods need a rule to pass this test.
    """
    node = CallerNode(identity)
    call = FakeCall()
    request = REQUESTS[path].SerializeToString() if path in REQUESTS else b""
    client_routes(node).unary[path](call, request)
    node.run_reads()
    while node.asked and not call.done:  # answer its first questions
        node.answer(())
    if path in OPEN or path in JUDGED_BY_THE_LOG:
        assert call.status is None or call.status.message != text
        assert all(proposed.as_caller for proposed in node.proposed)
    else:
        assert call.status is not None, "the call was not answered"
        assert call.status.message == text
        assert not node.proposed
        assert not node.jobs


@pytest.mark.parametrize("identity", [ANONYMOUS, InvalidAuthToken(), AuthInfo("joe", 5)])
def test_a_malformed_request_is_reported_to_any_caller(identity: AuthInfo | InvalidAuthToken) -> None:
    """As in etcd, a request is decoded before its sender is identified.

    A client's bug looks the same to all its users.
    """
    routes = client_routes(CallerNode(identity))
    for path in ("/etcdserverpb.Maintenance/Hash", "/etcdserverpb.Lease/LeaseGrant", "/etcdserverpb.Cluster/MemberAdd"):
        call = FakeCall()
        call.method = path
        routes.unary[path](call, b"\x80")
        assert call.status is not None
        assert (call.status.code, call.status.message[:30]) == (Code.INTERNAL, "grpc: error unmarshalling requ")
    stream = FakeStream()
    stream.method = "/etcdserverpb.Maintenance/Snapshot"
    handler = routes.streams[stream.method](stream)
    early = stream.status
    handler.on_message(b"\x80")
    assert early is None  # the request had not arrived yet
    assert stream.status is not None
    assert (stream.status.code, stream.status.message[:30]) == (Code.INTERNAL, "grpc: failed to unmarshal the ")


def test_anonymous_callers_may_send_an_empty_transaction() -> None:
    """The response to an empty transaction shows only the store's revision, as in etcd."""
    node = CallerNode(ANONYMOUS)
    call = FakeCall()
    client_routes(node).unary["/etcdserverpb.KV/Txn"](call, b"")
    node.run_reads()
    assert call.answer is not None


@pytest.mark.parametrize("path", ["/etcdserverpb.Maintenance/Snapshot"])
def test_streams_reject_anonymous_callers(path: str) -> None:
    """Streams that send by themselves are checked when they open. Watches and renewals are checked per request."""
    for identity, text in (
        (ANONYMOUS, "etcdserver: user name is empty"),
        (AuthInfo("joe", 5), "etcdserver: permission denied"),
        (InvalidAuthToken(), "etcdserver: invalid auth token"),
    ):
        stream = FakeStream()
        handler = client_routes(CallerNode(identity)).streams[path](stream)
        handler.on_message(b"")
        assert stream.status is not None
        assert stream.status.message == text
        assert not stream.sent


@pytest.mark.parametrize(
    ("metadata", "token"),
    [
        ({}, None),
        ({"token": ["a"]}, "a"),
        ({"authorization": ["a"]}, "a"),
        ({"token": ["a"], "authorization": ["b"]}, "a"),
        ({"token": ["a", "b"]}, "a"),
        ({"authorization": ["Bearer a"]}, "a"),
        ({"token": ["Bearer a"]}, "a"),
        ({"authorization": ["bearer a"]}, "bearer a"),
        ({"token": [""]}, ""),
    ],
)
def test_headers_with_a_token(metadata: Mapping[str, Sequence[str]], token: str | None) -> None:
    """Clients send ``token``, and gateways send ``authorization``."""
    assert token_in(metadata) == token


def test_a_gateways_certificate_identifies_no_user() -> None:
    """A call through a gateway shows the gateway's own certificate (CVE-2018-16886)."""
    context = FakeContext()
    assert certified_name(context) is None
    context.common_name = "joe"
    assert certified_name(context) == "joe"
    context.common_name = "\udcff"
    assert certified_name(context) is None
    context.common_name, context.metadata = "joe", {"grpcgateway-accept": ["*/*"]}
    assert certified_name(context) is None


@pytest.mark.parametrize(
    ("identity", "known", "root"),
    [
        (ANONYMOUS, "etcdserver: user name is empty", "etcdserver: user name is empty"),
        (AuthInfo("joe", 5), None, "etcdserver: permission denied"),
        (AuthInfo("gone", 5), None, "etcdserver: user name not found"),
        (AuthInfo("root", 1), None, None),
    ],
)
def test_admission(identity: AuthInfo, known: str | None, root: str | None) -> None:
    """Some methods need a known user, others an administrator."""
    for check, text in ((is_known, known), (is_root, root)):
        call = FakeCall()
        admit(CallerNode(identity), call, check, partial(call.reply, b"done"))
        assert (call.status.message if call.answer is None and call.status else None) == text
        assert call.answer == (b"done" if text is None else None)


def test_while_auth_is_off_every_caller_is_admitted() -> None:
    """Even an invalid token does not matter, as in etcd."""
    node = FakeNode()
    node.identity = InvalidAuthToken()
    call = FakeCall()
    admit(node, call, is_root, partial(call.reply, b"done"))
    assert call.answer == b"done"


def test_a_response_is_withheld_if_the_rules_have_changed() -> None:
    """A large read takes a while on its thread. The latest rules decide what the caller may see."""
    node = CallerNode(AuthInfo("joe", 5))
    calls: list[Call] = []
    first, second = FakeCall(), FakeCall()
    for call in (first, second):
        admit_read(node, call, lambda rules, identity: rules.check_key(identity, b"k", b"", 0), calls.append)
    calls[0].reply(b"answer")
    node.auth = AuthRules(True, 6, RULES.users, RULES.roles)
    calls[1].reply(b"answer")
    assert first.answer == b"answer"
    assert second.status is not None
    assert (second.status.code, second.status.message) == (
        Code.INVALID_ARGUMENT,
        "etcdserver: revision of auth store is old",
    )
    assert calls[1].done
    assert calls[1].method == second.method
    assert (calls[1].peer, calls[1].metadata, calls[1].common_name, calls[1].deadline_s) == (
        second.peer,
        {},
        None,
        None,
    )


class Echo:
    """A stream's handler that records its events."""

    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self.told: list[object] = []

    def on_message(self, message: bytes) -> None:
        self.told.append(message)

    def on_half_close(self) -> None:
        self.told.append("half closed")

    def on_drained(self) -> None:
        self.told.append("drained")

    def on_closed(self, status: Status) -> None:
        self.told.append(status.code)


def test_a_stream_waits_until_its_caller_is_identified() -> None:
    """The token may come from an entry that this member has yet to apply. Earlier messages are not lost."""
    node = FakeNode()
    node.auth, node.identity = RULES, None
    made: list[Echo] = []

    def opened(stream: Stream) -> Echo:
        made.append(Echo(stream))
        return made[-1]

    stream = FakeStream()
    handler = require_stream(node, is_root, opened)(stream)
    handler.on_message(b"early")
    handler.on_half_close()
    assert not made
    node.tell_identity(AuthInfo("root", 5))
    handler.on_drained()
    assert made[0].told == [b"early", "half closed", "drained"]
    gone = FakeStream()
    node.identity = None
    late = require_stream(node, is_root, opened)(gone)
    late.on_closed(Status(Code.CANCELLED))
    node.tell_identity(AuthInfo("root", 5))
    assert len(made) == 1
