"""The part of a listener that exchanges messages with the ExtensionSupervisor.

Calls and streams never leave their listener's thread. The supervisor knows each of them by a token.
"""

from __future__ import annotations

from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, Final, assert_never, override

from actcd.actors.extensions.inprocess import PEER
from actcd.actors.extensions.outgoing_calls import OutgoingCalls
from actcd.actors.messages.extension_listener import (
    Ack,
    CloseStream,
    Connect,
    InstanceBegan,
    InstanceEnded,
    MakeCall,
    OpenStream,
    PauseClient,
    Respond,
    SendToClient,
    SendToStream,
)
from actcd.actors.messages.extension_supervisor import (
    CallEnded,
    CallReceived,
    ClientLeft,
    ClientMessage,
    Describe,
    HttpRequestReceived,
    PageResponse,
    Requester,
    RequestWithdrawn,
    SetListener,
    SlowRequestEnded,
    StreamReceived,
    WriteReceived,
)
from actcd.net import supervision
from actcd.net.rpc import Code, Routes, Status
from actcd.services.extension_routes import ExtensionBackend

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.extension import WriteRequest
    from actcd.actors.messages.extension_listener import ListenerMessage
    from actcd.actors.messages.extension_supervisor import SupervisorMessage
    from actcd.actors.messages.serve import FromExtensions
    from actcd.actors.runtime.address import Address
    from actcd.core.auth.rules import AuthInfo, AuthRules
    from actcd.net.rpc import Call, HttpRequest, HttpResponder, Stream
    from actcd.services.interceptors.audit import AuditEvent
    from actcd.services.interceptors.slow_requests import SlowRequest

UNREAD_BYTES_MAX: Final = 4 << 20
"""A client's stream is closed if the client has not read more than this."""

PLAIN: Final = (("content-type", "text/plain; charset=utf-8"),)


class SupervisorBackend(ExtensionBackend):
    """Belongs to one ServeActor; see ExtensionBackend."""

    def __init__(
        self,
        supervisor: Address[SupervisorMessage],
        listener: Address[FromExtensions],
        adopt: Callable[[socket.socket], None],
    ) -> None:
        """*adopt* lets the listener's engine serve a socket."""
        self._adopt = adopt
        self._reported: SetListener | None = None
        self._supervisor = supervisor
        self._listener = listener
        self._tokens = count(1)
        self._waiting: dict[int, Callable[[Any], None]] = {}
        """The functions that receive the outcomes of Respond, by token."""
        self._streams: dict[int, Stream] = {}
        """The streams of clients, by their tokens."""
        self._stream_requesters: dict[int, Requester] = {}
        """How the supervisor knows each of these streams, by the stream's id()."""
        self._outgoing: dict[int, OutgoingCalls] = {}
        """The calls of extensions, by instance. Only the listener without a port has any."""

    # -- to the supervisor -------------------------------------------------------------------------------------------

    @override
    def ask_page(
        self,
        number: int,
        request: HttpRequest,
        identity: AuthInfo,
        responder: HttpResponder,
        /,
        *,
        rules: AuthRules,
        is_local: bool,
    ) -> None:
        if responder.done:
            return
        requester = self._expect(partial(_answer_page, responder))
        self._supervisor.tell(HttpRequestReceived(number, request, identity, requester, rules, is_local))
        responder.follow(lambda: None, partial(self.withdraw, number, requester))

    @override
    def ask_method(self, number: int, call: Call, payload: bytes, identity: AuthInfo, /) -> None:
        if call.done:
            return
        requester = self._expect(partial(_answer_call, call))
        self._supervisor.tell(CallReceived(number, requester, call.method, call.peer, payload, identity))
        call.when_cancelled(partial(self.withdraw, number, requester))

    def ask_guard(self, number: int, request: WriteRequest, then: Callable[[Status], None]) -> Requester:
        """Call *then* with the verdict of the extension *number*, unless the request is withdrawn."""
        requester = self._expect(then)
        self._supervisor.tell(WriteReceived(number, requester, request))
        return requester

    def withdraw(self, number: int, requester: Requester) -> None:
        """Stop waiting for a response of the extension *number*."""
        if self._waiting.pop(requester.token, None) is not None:
            self._supervisor.tell(RequestWithdrawn(number, requester))

    def report(self, *, is_learner: bool) -> None:
        """Offer this listener for the calls of extensions, with the member's state if that has changed."""
        if (state := SetListener(self._listener, is_learner)) != self._reported:
            self._reported = state
            self._supervisor.tell(state)

    @override
    def open_stream(self, number: int, stream: Stream, identity: AuthInfo, /) -> None:
        requester = self._stream_requesters[id(stream)] = Requester(self._listener, next(self._tokens))
        self._streams[requester.token] = stream
        self._supervisor.tell(StreamReceived(number, requester, stream.method, stream.peer, identity))

    @override
    def client_said(self, stream: Stream, message: bytes | None, /) -> None:
        requester = self._stream_requesters.get(id(stream))
        if requester is not None:
            self._supervisor.tell(ClientMessage(requester, message))

    @override
    def client_left(self, stream: Stream, status: Status, /) -> None:
        requester = self._stream_requesters.pop(id(stream))
        del self._streams[requester.token]
        self._supervisor.tell(ClientLeft(requester, status))

    @override
    def saw(self, seen: AuditEvent, /) -> None:
        if seen.peer != PEER:  # otherwise, an extension that records calls would observe its own
            self._supervisor.tell(CallEnded(seen))

    @override
    def note_slow(self, request: SlowRequest, /) -> None:
        self._supervisor.tell(SlowRequestEnded(request))

    @override
    def describe(self, then: Callable[[Sequence[dict[str, object]]], None], /) -> None:
        self._supervisor.tell(Describe(self._expect(then)))

    def _expect(self, then: Callable[[Any], None]) -> Requester:
        token = next(self._tokens)
        self._waiting[token] = supervision.bound(then)
        return Requester(self._listener, token)

    # -- from the supervisor -----------------------------------------------------------------------------------------

    def take(self, message: ListenerMessage, routes: Routes) -> None:
        """Handle a message of the supervisor. Extensions may call *routes*."""
        match message:
            case Respond():
                if message.token in self._waiting:
                    self._waiting.pop(message.token)(message.outcome)
            case SendToClient():
                if message.token in self._streams:
                    _send(self._streams[message.token], message.content)
            case PauseClient():
                stream = self._streams.get(message.token)
                if stream is not None and message.is_paused:
                    stream.pause_reading()
                elif stream is not None:
                    stream.resume_reading()
            case InstanceBegan():
                self._outgoing[message.instance] = OutgoingCalls(message.extension, message.metadata)
            case Connect():
                self._outgoing[message.instance].sockets.add(message.socket)
                self._adopt(message.socket)
            case InstanceEnded():
                self._outgoing.pop(message.instance).cancel_all()
            case MakeCall():
                self._outgoing[message.instance].call(message, routes)
            case OpenStream():
                self._outgoing[message.instance].open(message, routes)
            case SendToStream():
                self._outgoing[message.instance].send(message)
            case CloseStream():
                self._outgoing[message.instance].close(message)
            case Ack():
                self._outgoing[message.instance].acknowledge(message.token, message.size_bytes)
            case _:
                assert_never(message)


def _answer_page(responder: HttpResponder, outcome: PageResponse | Status) -> None:
    if isinstance(outcome, Status):
        outcome = PageResponse(503, PLAIN, outcome.message.encode() + b"\n")
    if not responder.done:
        responder.reply(*outcome)


def _answer_call(call: Call, outcome: bytes | Status) -> None:
    if isinstance(outcome, Status):
        call.fail(outcome)
    else:
        call.reply(outcome)


def _send(stream: Stream, content: bytes | Status) -> None:
    if isinstance(content, Status):
        stream.finish(content)
        return
    stream.send(content)
    if stream.unsent_bytes > UNREAD_BYTES_MAX:
        stream.finish(Status(Code.RESOURCE_EXHAUSTED, "the client does not read its messages"))
