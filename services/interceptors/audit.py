"""Reports every call of a listener when it ends, for audit logs.

Routes are wrapped only on listeners with an observer; others have no overhead.  An event contains the request and the
beginning of the response, which has the header.  The observer decodes them.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final, NamedTuple, override

from google.protobuf.message import DecodeError

from actcd.core.auth.rules import ANONYMOUS, AuthInfo
from actcd.net.rpc import OK, ClosedStreamHandler, Code, Routes, Status, Stream, StreamHandler, piece_sender
from actcd.proto.paths import PATHS
from actcd.proto.rpc_pb2 import WatchRequest, WatchResponse
from actcd.services.interceptors.auth import CallWrapper

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.core.clock import Clock
    from actcd.core.errors import EtcdError
    from actcd.net.rpc import Call, Context, StreamMethod, UnaryMethod
    from actcd.services.server import EtcdServer

HEADER_BYTES_MAX: Final = 64
"""The response header is within this many bytes from its start."""

NAME_CHARACTERS_MAX: Final = 256
"""Longest method name that is reported: clients can send any name."""

WATCH: Final = PATHS["Watch"]


class AuditEvent(NamedTuple):
    """A call that has ended, or a watch that was requested."""

    ended_s: float
    """Seconds since 1970."""
    took_s: float
    method: str
    peer: str
    by_gateway: bool
    user: str
    """Empty for anonymous callers, and if auth is disabled."""
    common_name: str
    request: bytes
    """For a stream, its first message; for a watch, the message that requests it."""
    answer: bytes
    """The first bytes of the response."""
    status: Status
    client_left: bool
    """Whether the client left before the end."""


class AuditInterceptor:
    """Wraps a listener's routes and calls *seen* for each call that ends, on the listener's event loop.

    Calls that are rejected before they reach a method do not pass the routes; report them by refused().
    """

    def __init__(self, node: EtcdServer, clock: Clock, seen: Callable[[AuditEvent], None]) -> None:
        self.node = node
        self.clock = clock
        self.seen = seen

    def observed(self, routes: Routes) -> Routes:
        """Return *routes* with all calls reported."""
        return Routes(
            {path: self._unary(method) for path, method in routes.unary.items()},
            {path: self._stream(method) for path, method in routes.streams.items()},
            routes.tallies,
        )

    def refused(self, context: Context, status: Status) -> None:
        """Report a call that was rejected before it reached a method.  Its request is not known."""
        _CallRecord(self, context).report(b"", b"", Status(status.code, status.message[:NAME_CHARACTERS_MAX]))

    def _unary(self, method: UnaryMethod) -> UnaryMethod:
        def seen(call: Call, payload: bytes) -> None:
            method(_ObservedUnaryCall(call, _CallRecord(self, call), payload), payload)

        return seen

    def _stream(self, method: StreamMethod) -> StreamMethod:
        def seen(stream: Stream) -> StreamHandler:
            watched = _ObservedStream(stream, _CallRecord(self, stream))
            watched.open(method)
            return watched

        return seen


class _CallRecord:
    """Caller and start time of a call."""

    def __init__(self, observer: AuditInterceptor, context: Context) -> None:
        self._observer = observer
        self._context = context
        self._since_s = observer.clock.monotonic_s()
        self._user = ""
        if observer.node.auth.enabled:
            observer.node.identify(context, self._name, self._ignore_error)

    def report(self, request: bytes, answer: bytes, status: Status, *, client_left: bool = False) -> None:
        """Report the end of the call."""
        context, clock = self._context, self._observer.clock
        seen = AuditEvent(
            ended_s=clock.wall_s(),
            took_s=clock.monotonic_s() - self._since_s,
            method=context.method[:NAME_CHARACTERS_MAX],
            peer=context.peer,
            by_gateway="grpcgateway-accept" in context.metadata,
            user=self._user,
            common_name=context.common_name or "",
            request=request,
            answer=answer[:HEADER_BYTES_MAX],
            status=status,
            client_left=client_left,
        )
        self._observer.seen(seen)

    def _name(self, identity: AuthInfo) -> None:
        self._user = "" if identity == ANONYMOUS else identity.user

    def _ignore_error(self, _error: EtcdError) -> None:
        """Leave the user empty.  The method itself rejects a bad token."""


class _ObservedUnaryCall(CallWrapper):
    """A unary call whose end is reported, even if its client has left, because its effects remain."""

    def __init__(self, call: Call, record: _CallRecord, request: bytes) -> None:
        super().__init__(call)
        self._record = record
        self._request = request
        self._ended = False

    @override
    def reply(self, message: bytes) -> None:
        self._end(message, OK)
        self._call.reply(message)

    @override
    def fail(self, status: Status) -> None:
        self._end(b"", status)
        self._call.fail(status)

    def _end(self, answer: bytes, status: Status) -> None:
        if not self._ended:
            self._ended = True
            self._record.report(self._request, answer, status, client_left=self._call.done)


class _ObservedStream(Stream, StreamHandler):
    """A stream whose end is reported.  It is between the engine and the service in both directions."""

    def __init__(self, stream: Stream, record: _CallRecord) -> None:
        self._stream = stream
        self._record = record
        self._handler: StreamHandler
        self._is_watch = stream.method == WATCH
        self._creates: deque[bytes] = deque()
        """Requests for watches that have not been answered yet."""
        self._first: bytes | None = None
        self._reported = False

    def open(self, method: StreamMethod) -> None:
        """Let the service open its handler."""
        self._handler = method(self)

    # called by the service: see Stream

    @property
    @override
    def method(self) -> str:
        return self._stream.method

    @property
    @override
    def metadata(self) -> Mapping[str, Sequence[str]]:
        return self._stream.metadata

    @property
    @override
    def peer(self) -> str:
        return self._stream.peer

    @property
    @override
    def common_name(self) -> str | None:
        return self._stream.common_name

    @property
    @override
    def deadline_s(self) -> float | None:
        return self._stream.deadline_s

    @property
    @override
    def unsent_bytes(self) -> int:
        return self._stream.unsent_bytes

    @override
    def send(self, message: bytes) -> None:
        if self._creates:
            self._match_created(message)
        self._stream.send(message)

    @property
    def send_pieces(self) -> Callable[[list[bytes]], None] | None:
        """See piece_sender.  Only events are sent in pieces, and they are not reported."""
        return piece_sender(self._stream)

    @override
    def finish(self, status: Status = OK) -> None:
        self._stream.finish(status)

    @override
    def pause_reading(self) -> None:
        self._stream.pause_reading()

    @override
    def resume_reading(self) -> None:
        self._stream.resume_reading()

    # called by the engine: see StreamHandler

    @override
    def on_message(self, message: bytes) -> None:
        if self._first is None:
            self._first = message
        if self._is_watch and asks_to_watch(message):
            self._creates.append(message)
        self._handler.on_message(message)

    @override
    def on_half_close(self) -> None:
        self._handler.on_half_close()

    @override
    def on_drained(self) -> None:
        self._handler.on_drained()

    @override
    def on_closed(self, status: Status) -> None:
        try:
            for request in self._creates:
                self._report(request, b"", status)
            if not self._reported:
                self._report(self._first or b"", b"", status)
        finally:
            handler, self._handler = self._handler, ClosedStreamHandler()  # the handler refers to this stream
            handler.on_closed(status)

    def _match_created(self, message: bytes) -> None:
        response = WatchResponse.FromString(message)
        if response.created:
            refused = Status(Code.PERMISSION_DENIED, response.cancel_reason) if response.canceled else OK
            self._report(self._creates.popleft(), message, refused)

    def _report(self, request: bytes, answer: bytes, status: Status) -> None:
        self._reported = True
        self._record.report(request, answer, status)


def asks_to_watch(message: bytes) -> bool:
    """Whether this is a request for a watch.  A malformed message is not; it ends the stream, which is reported."""
    try:
        return WatchRequest.FromString(message).HasField("create_request")
    except DecodeError:
        return False
