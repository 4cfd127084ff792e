"""The JSON gateway: every RPC of etcd with a route below /v3/ accepts a POST request with a JSON object.

A request calls the same service functions as gRPC does, without another connection.  Spec: the JSON gateway in etcd's
documentation; the routes are those of the HTTP options in etcd's rpc.proto.
"""

from __future__ import annotations

import sys
from functools import partial
from typing import TYPE_CHECKING, Final

from google.protobuf.message_factory import GetMessageClass

import actcd.proto.election_pb2
import actcd.proto.lock_pb2
import actcd.proto.rpc_pb2  # noqa: F401 - these register the descriptors that are looked up here
from actcd.net.http1.websocket import wants_websocket
from actcd.net.rpc import Code, RejectedCall, Status, message_too_large
from actcd.proto.descriptor_pool import find
from actcd.proto.rpc_pb2 import TxnRequest
from actcd.services.gateway.calls import DEADLINE, GatewayCall, GatewayStream, refuse
from actcd.services.gateway.json_codec import fill
from actcd.services.gateway.json_values import JsonFault, values
from actcd.services.gateway.lines import Lines
from actcd.services.gateway.open_request import COUNTED_BYTES_MIN, TURN_BYTES, OpenRequest
from actcd.services.gateway.txn_limits import check_txn_limits
from actcd.services.gateway.websocket import GatewaySession, token_of_browser
from actcd.services.http.health import CheckRead

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from google.protobuf.message import Message

    from actcd.net.rpc import HttpRequest, HttpResponder, Routes
    from actcd.net.rpc_counters import MethodCounters
    from actcd.services.gateway.host import GatewayHost
    from actcd.services.gateway.open_request import Later, Outcome

PREFIX: Final = "/v3/"
OLD_PREFIXES: Final = ("/v3beta/", "/v3alpha/")
"""Prefixes of clients older than etcd 3.4, for the same routes."""

PATHS: Final[Mapping[str, Mapping[str, str]]] = {
    "etcdserverpb.KV": {
        "kv/range": "Range",
        "kv/put": "Put",
        "kv/deleterange": "DeleteRange",
        "kv/txn": "Txn",
        "kv/compaction": "Compact",
    },
    "etcdserverpb.Watch": {"watch": "Watch"},
    "etcdserverpb.Lease": {
        "lease/grant": "LeaseGrant",
        "lease/keepalive": "LeaseKeepAlive",
        "lease/revoke": "LeaseRevoke",
        "kv/lease/revoke": "LeaseRevoke",
        "lease/timetolive": "LeaseTimeToLive",
        "kv/lease/timetolive": "LeaseTimeToLive",
        "lease/leases": "LeaseLeases",
        "kv/lease/leases": "LeaseLeases",
    },
    "etcdserverpb.Cluster": {
        "cluster/member/add": "MemberAdd",
        "cluster/member/remove": "MemberRemove",
        "cluster/member/update": "MemberUpdate",
        "cluster/member/list": "MemberList",
        "cluster/member/promote": "MemberPromote",
    },
    "etcdserverpb.Maintenance": {
        "maintenance/alarm": "Alarm",
        "maintenance/status": "Status",
        "maintenance/defragment": "Defragment",
        "maintenance/hash": "Hash",
        "maintenance/hashkv": "HashKV",
        "maintenance/snapshot": "Snapshot",
        "maintenance/transfer-leadership": "MoveLeader",
        "maintenance/downgrade": "Downgrade",
    },
    "etcdserverpb.Auth": {
        "auth/enable": "AuthEnable",
        "auth/disable": "AuthDisable",
        "auth/status": "AuthStatus",
        "auth/authenticate": "Authenticate",
        "auth/user/add": "UserAdd",
        "auth/user/get": "UserGet",
        "auth/user/list": "UserList",
        "auth/user/delete": "UserDelete",
        "auth/user/changepw": "UserChangePassword",
        "auth/user/grant": "UserGrantRole",
        "auth/user/revoke": "UserRevokeRole",
        "auth/role/add": "RoleAdd",
        "auth/role/get": "RoleGet",
        "auth/role/list": "RoleList",
        "auth/role/delete": "RoleDelete",
        "auth/role/grant": "RoleGrantPermission",
        "auth/role/revoke": "RoleRevokePermission",
    },
    "v3electionpb.Election": {
        "election/campaign": "Campaign",
        "election/proclaim": "Proclaim",
        "election/leader": "Leader",
        "election/observe": "Observe",
        "election/resign": "Resign",
    },
    "v3lockpb.Lock": {"lock/lock": "Lock", "lock/unlock": "Unlock"},
}

STREAM_PATHS: Final = frozenset(
    prefix + path for prefix in (PREFIX, *OLD_PREFIXES) for path in ("watch", "lease/keepalive")
)
"""The routes whose clients send a stream of messages."""

PERMANENT_HEADERS: Final = frozenset(
    (
        "accept",
        "accept-charset",
        "accept-language",
        "accept-ranges",
        "authorization",
        "cache-control",
        "content-type",
        "cookie",
        "date",
        "expect",
        "from",
        "host",
        "if-match",
        "if-modified-since",
        "if-none-match",
        "if-schedule-tag-match",
        "if-unmodified-since",
        "max-forwards",
        "origin",
        "pragma",
        "referer",
        "user-agent",
        "via",
        "warning",
    )
)
"""Headers that are forwarded to services as metadata with the prefix ``grpcgateway-``."""

INLINE_BYTES_MAX: Final = 64 * 1024
"""Larger bodies are parsed by a worker.  Small objects take a microsecond each, and would hold up the event loop."""

MESSAGES_MAX: Final = 10_000
"""Most messages of one body."""

TIMEOUT_UNITS_S: Final = {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}
TIMEOUT_MIN_S: Final = 1e-6
"""Shorter timeouts expire before a call can begin."""


class _Route:
    """The RPC of a path."""

    __slots__ = ("answer", "lines", "method", "request", "streaming")

    def __init__(self, service: str, name: str) -> None:
        method = find(lambda pool: pool.FindMethodByName(f"{service}.{name}"))
        self.method = f"/{service}/{name}"
        self.request: type[Message] = GetMessageClass(method.input_type)
        self.answer: type[Message] = GetMessageClass(method.output_type)
        self.lines = Lines(self.answer)
        self.streaming: bool = method.client_streaming
        """Whether the client sends a stream of messages."""


class Gateway:
    """Serves the requests below /v3/ on one client listener."""

    def __init__(self, host: GatewayHost, routes: Routes, message_bytes_max: int) -> None:
        self._host = host
        self._message_bytes_max = message_bytes_max
        self._unary = routes.unary
        self._streams = routes.streams
        self._tallies = routes.tallies
        self._on_refused = routes.on_refused
        self._routes = {
            PREFIX + path: _Route(service, name)
            for service, paths in PATHS.items()
            for path, name in paths.items()
            if f"/{service}/{name}" in routes.unary or f"/{service}/{name}" in routes.streams
        }

    @property
    def paths(self) -> Sequence[str]:
        """The paths with an RPC."""
        return tuple(self._routes)

    def handle(self, path: str, request: HttpRequest, responder: HttpResponder) -> None:
        """Handle a request for *path*, which begins with PREFIX."""
        if wants_websocket(request.headers):
            self._open_session(path, request, responder)
            return
        route = self._routes.get(path)
        if route is None:
            responder.reply(404, PLAIN_HEADERS, b"Not Found\n")
        elif request.method != "POST":
            refuse(responder, Status(Code.UNIMPLEMENTED, "Method Not Allowed"))
        else:
            self._call(route, request, responder)

    def _open_session(self, path: str, request: HttpRequest, responder: HttpResponder) -> None:
        route = self._routes.get(path)
        conversation = _SessionCall(self, route, request, self._host.call_later)
        session = GatewaySession(conversation.go_on)
        if session.begin(request, responder) and route is None:
            session.reply(404, PLAIN_HEADERS, b"Not Found\n")

    def begin_session_call(
        self, route: _Route, request: HttpRequest, session: GatewaySession, message: bytes
    ) -> GatewayStream | None:
        """Begin a session's call with its first *message*; return the stream for further ones, if it is one."""
        timeout_s = timeout_in(request.headers)
        if timeout_s is None or 0 < timeout_s < TIMEOUT_MIN_S:
            self._call(route, request, session)  # which rejects the timeout
            return None
        if not route.streaming:
            self._begin(route, request, session, timeout_s, [message])
            return None
        metadata, tally = metadata_in(request.headers), self._tallies.find(route.method)
        stream = self._stream(route, metadata, request, timeout_s, tally, session)
        stream.open(self._streams[route.method], [message], live=True)
        return stream

    def _stream(
        self,
        route: _Route,
        metadata: Mapping[str, Sequence[str]],
        request: HttpRequest,
        timeout_s: float,
        tally: MethodCounters,
        responder: HttpResponder,
    ) -> GatewayStream:
        return GatewayStream(
            self._host,
            route.method,
            metadata,
            request,
            timeout_s,
            tally,
            responder,
            route.lines,
            message_bytes_max=self._message_bytes_max,
        )

    def decode(
        self,
        route: _Route,
        request: HttpRequest,
        responder: HttpResponder,
        text: bytes,
        then: Callable[[Outcome], None],
        fail: Callable[[Status], None] | None = None,
    ) -> None:
        """Parse *text* and call *then* with its messages: immediately, or from a worker if it is large.

        If no worker parses it, *fail* is called, which by default rejects the request.
        """
        parse = partial(outcome, route, text, self._host.txn_ops_max)
        if len(text) <= INLINE_BYTES_MAX:
            then(parse())
            return
        waiter = CheckRead(responder, fail or partial(self.refuse, route, request, responder))
        caller = RejectedCall(route.method, metadata_in(request.headers), request.peer)
        self._host.parse(caller, waiter, parse, then)

    def _call(self, route: _Route, request: HttpRequest, responder: HttpResponder) -> None:
        timeout_s = timeout_in(request.headers)
        if timeout_s is None:
            text = f"invalid grpc-timeout: {request.headers['grpc-timeout']}"
            self.refuse(route, request, responder, Status(Code.INVALID_ARGUMENT, text))
            return
        if 0 < timeout_s < TIMEOUT_MIN_S:
            self.refuse(route, request, responder, DEADLINE)
            return
        if request.open_body is None:
            begin = partial(self._begin, route, request, responder, timeout_s)
            self.decode(route, request, responder, request.body, begin)
            return
        metadata, tally = metadata_in(request.headers), self._tallies.find(route.method)
        stream = self._stream(route, metadata, request, timeout_s, tally, responder)
        decode = partial(self.decode, route, request, responder)
        messages = OpenRequest(request.open_body, stream, responder, decode, self._host.call_later)
        stream.on_delivered = messages.go_on
        stream.open(self._streams[route.method], (), live=True)

    def _begin(
        self, route: _Route, request: HttpRequest, responder: HttpResponder, timeout_s: float, messages: Outcome
    ) -> None:
        if responder.done:  # the client has left while a worker parsed its request
            return
        if isinstance(messages, JsonFault):
            self.refuse(route, request, responder, invalid_json_status(route, messages))
            return
        metadata = metadata_in(request.headers)
        tally = self._tallies.find(route.method)
        unary = self._unary.get(route.method)
        if unary is not None:
            if len(messages[0]) > self._message_bytes_max:
                self.refuse(route, request, responder, message_too_large(len(messages[0]), self._message_bytes_max))
                return
            call = GatewayCall(self._host, route.method, metadata, request, timeout_s, tally, responder, route.answer)
            tally.received_bytes += len(messages[0])
            unary(call, messages[0])
        else:
            stream = self._stream(route, metadata, request, timeout_s, tally, responder)
            stream.open(self._streams[route.method], messages)

    def refuse(self, route: _Route, request: HttpRequest, responder: HttpResponder, status: Status) -> None:
        """Reject a request before it reaches its method."""
        if self._on_refused is not None:
            self._on_refused(RejectedCall(route.method, metadata_in(request.headers), request.peer), status)
        refuse(responder, status)


class _SessionCall:
    """Connects the messages of a WebSocket session to its call."""

    def __init__(self, gateway: Gateway, route: _Route | None, request: HttpRequest, later: Later) -> None:
        token = token_of_browser(request)
        if token is not None and "authorization" not in request.headers:
            request = request._replace(headers={**request.headers, "authorization": token})
        self._gateway = gateway
        self._route = route
        self._request = request
        self._later = later
        self._begun = False
        self._decoding = False
        self._forwarding = False
        self._stream: GatewayStream | None = None

    def go_on(self, session: GatewaySession) -> None:
        """Forward the waiting messages, in order."""
        if not self._forwarding:
            self._forwarding = True
            self._forward(session)

    def _forward(self, session: GatewaySession) -> None:
        route, left_bytes = self._route, TURN_BYTES
        while route is not None and not self._decoding and not session.done and self._accepts_message():
            if self._begun and self._stream is None:
                if session.next_text() is None:
                    break
                continue  # the call takes one message; the rest is read so that the client's departure is noticed
            if left_bytes <= 0:
                self._later(0.0, partial(self._forward, session))
                return
            text = session.next_value()
            if text is None:
                break
            left_bytes -= max(len(text), COUNTED_BYTES_MIN) if text else TURN_BYTES
            if text:
                self._decoding = True
                self._gateway.decode(route, self._request, session, text, partial(self._decoded, route, session))
        self._forwarding = False

    def _accepts_message(self) -> bool:
        return self._stream is None or not self._stream.has_backlog

    def _decoded(self, route: _Route, session: GatewaySession, messages: Outcome) -> None:
        self._decoding = False
        if session.done:
            return
        if isinstance(messages, JsonFault):
            if self._stream is not None:
                self._stream.reject(invalid_json_status(route, messages))
            else:
                self._gateway.refuse(route, self._request, session, invalid_json_status(route, messages))
            return
        for message in messages:
            if self._begun:
                if self._stream is not None:
                    self._stream.more(message)
            else:
                self._begun = True
                self._stream = self._gateway.begin_session_call(route, self._request, session, message)
                if self._stream is not None and not session.done:
                    self._stream.on_delivered = partial(self.go_on, session)
        self.go_on(session)


def invalid_json_status(route: _Route, fault: JsonFault) -> Status:
    """Return the status for invalid JSON.  As in etcd it is UNKNOWN for streams."""
    return Status(Code.UNKNOWN if route.streaming else Code.INVALID_ARGUMENT, str(fault))


def outcome(route: _Route, body: bytes, txn_ops_max: int) -> Outcome:
    """Return the messages of *body*, or its fault.  Can run on any thread."""
    try:
        return decoded(route.request, body, many=route.streaming, txn_ops_max=txn_ops_max)
    except JsonFault as fault:
        return JsonFault(str(fault))  # without the traceback, whose frames would keep it


PLAIN_HEADERS: Final = (("content-type", "text/plain; charset=utf-8"), ("x-content-type-options", "nosniff"))


def decoded(kind: type[Message], body: bytes, *, many: bool, txn_ops_max: int = sys.maxsize) -> list[bytes]:
    """Return the encoded messages of *body*: all its values if *many*, else the first or an empty message.

    Raises JsonFault.  With *many*, an invalid value after the first only ends the client's half of the stream.
    """
    messages: list[bytes] = []
    try:
        for value in values(body):
            if kind is TxnRequest:
                check_txn_limits(value, txn_ops_max)
            message = kind()
            fill(message, value)
            messages.append(message.SerializeToString())
            if not many or len(messages) > MESSAGES_MAX:
                break
    except (JsonFault, RecursionError) as error:
        if not messages:
            raise (error if isinstance(error, JsonFault) else JsonFault("exceeded max depth")) from None
    if len(messages) > MESSAGES_MAX:
        raise JsonFault(f"the body has more than {MESSAGES_MAX} messages: send them in several requests")
    return messages if messages or many else [b""]


def metadata_in(headers: Mapping[str, str]) -> Mapping[str, Sequence[str]]:
    """Return the metadata that services receive for *headers*."""
    metadata: dict[str, Sequence[str]] = {"grpcgateway-accept": ("",)}
    for name, value in headers.items():
        if name in PERMANENT_HEADERS:
            metadata[f"grpcgateway-{name}"] = (value,)
        bare = "authorization" if name == "authorization" else name.removeprefix("grpc-metadata-")
        if bare != name or name == "authorization":
            metadata[bare] = (value,)
    return metadata


def timeout_in(headers: Mapping[str, str]) -> float | None:
    """Return the client's timeout in seconds; 0 for none, None if it is malformed."""
    text = headers.get("grpc-timeout", "")
    if not text:
        return 0.0
    digits, unit = text[:-1], text[-1]
    if unit not in TIMEOUT_UNITS_S or not (digits.isascii() and digits.isdigit()) or len(digits) > 18:
        return None
    return max(int(digits) * TIMEOUT_UNITS_S[unit], TIMEOUT_MIN_S / 2)
