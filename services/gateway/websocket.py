"""The gateway over WebSocket: a client's messages are lines of the request, and each line of the response is a message.

It allows browsers, which cannot send an endless request body, to use streaming calls.  Each session is one call, and
the socket closes at its end.  Behaviour: the WebSocket proxy in front of etcd's gateway.  The client can send a token
as the subprotocol ``Bearer, TOKEN``, or as the cookie ``token``.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final, override

from actcd.net.http1.websocket import TOO_BIG, VERSION, accepted
from actcd.net.rpc import HttpResponder
from actcd.services.gateway.open_request import TURN_BYTES, ObjectSplitter

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.net.http1.websocket import WebSocket
    from actcd.net.rpc import HttpRequest

TEXTS_WAITING_MAX: Final = 100
"""Waiting messages of a session, from which on no more are read."""

_BEARER: Final = "Bearer"


def token_of_browser(request: HttpRequest) -> str | None:
    """Return the value of an Authorization header for a token in the subprotocols, or else a cookie; None without one.

    etcd prefers the cookie.  But any program on another port of the same host can set one with that name.
    """
    offered = request.headers.get("sec-websocket-protocol", "")
    scheme, comma, token = offered.partition(",")
    if comma and scheme.strip() == _BEARER:
        return f"{_BEARER} {token.strip()}"
    cookies = (each.strip().partition("=") for each in request.headers.get("cookie", "").split(";"))
    return next((f"{_BEARER} {value.strip('"')}" for name, _, value in cookies if name == "token"), None)


class GatewaySession(HttpResponder):
    """One WebSocket session: the gateway uses it as an HttpResponder, whose output is sent in messages."""

    done = False

    def __init__(self, on_texts: Callable[[GatewaySession], None]) -> None:
        """Call *on_texts* when a message has arrived."""
        self.texts: deque[bytes] = deque()
        self._unscanned = memoryview(b"")
        """The rest of the current message."""
        self._scanned = bytearray()
        self._splitter = ObjectSplitter()
        self._on_texts = on_texts
        self._socket: WebSocket | None = None
        self._drained: Callable[[], None] = _nothing
        self._closed: Callable[[], None] = _nothing

    def begin(self, request: HttpRequest, responder: HttpResponder) -> bool:
        """Answer the handshake; return False if it is rejected."""
        key = accepted(request.headers.get("sec-websocket-key", ""))
        if request.method != "GET" or key is None:
            responder.reply(400, _PLAIN, b"Bad Request\n")
            return False
        if request.headers.get("sec-websocket-version", "").strip() != VERSION:
            responder.reply(400, [*_PLAIN, ("sec-websocket-version", VERSION)], b"Bad Request\n")
            return False
        headers = [("upgrade", "websocket"), ("connection", "Upgrade"), ("sec-websocket-accept", key)]
        if request.headers.get("sec-websocket-protocol", "").startswith(_BEARER):
            headers.append(("sec-websocket-protocol", _BEARER))
        self._socket = responder.upgrade(headers, self._take, self._on_drained, self._lost)
        if self._socket is None:
            responder.reply(400, _PLAIN, b"Bad Request\n")
        return self._socket is not None

    def _on_drained(self) -> None:
        self._drained()

    def next_value(self) -> bytes | None:
        """Return the text of the next JSON value, which may span messages; None if more must arrive first.

        One call adds at most TURN_BYTES to the scanned text, and returns nothing if the value continues after them.
        """
        if value := self._splitter.take(self._scanned, is_complete=False):
            return value
        if self._socket is not None and len(self._scanned) > self._socket.message_bytes_max:
            self.done = True
            self._socket.finish(TOO_BIG, "message too big")
            return None
        if not self._unscanned:
            if (text := self.next_text()) is None:
                return None
            self._unscanned = memoryview(text + b"\n")
        self._scanned += self._unscanned[:TURN_BYTES]
        self._unscanned = self._unscanned[TURN_BYTES:] or memoryview(b"")  # an empty slice would keep the message
        return self._splitter.take(self._scanned, is_complete=False)

    def next_text(self) -> bytes | None:
        """Return the next waiting message, or None."""
        if not self.texts:
            return None
        text = self.texts.popleft()
        if self._socket is not None and len(self.texts) == TEXTS_WAITING_MAX - 1:
            self._socket.resume_reading()
        return text

    def _take(self, text: bytes) -> None:
        if self.done:
            return
        self.texts.append(text)
        if self._socket is not None and len(self.texts) == TEXTS_WAITING_MAX:
            self._socket.pause_reading()
        self._on_texts(self)

    def _lost(self) -> None:
        """End the call.  It may still run after the session's end, if the gateway has rejected a message."""
        self.done = True
        self.texts.clear()
        closed = self._closed
        self._on_texts = self._drained = self._closed = _nothing  # they refer to this session
        closed()

    # -- the response --------------------------------------------------------------------------------------------------

    @property
    @override
    def unsent_bytes(self) -> int:
        return 0 if self._socket is None else self._socket.unsent_bytes

    @override
    def follow(
        self, on_drained: Callable[[], None], on_closed: Callable[[], None], *, allows_eof: bool = False
    ) -> None:
        if not self.done:
            self._drained, self._closed = on_drained, on_closed

    @override
    def reply(self, status: int, headers: Sequence[tuple[str, str]], body: bytes) -> None:
        self.write(body)
        self.end()

    @override
    def start(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        pass  # WebSocket messages have neither status nor headers

    @override
    def write(self, chunk: bytes) -> None:
        """Send *chunk*, which is one line, as a message."""
        if self._socket is not None and not self.done:
            self._socket.send(memoryview(chunk)[:-1] if chunk.endswith(b"\n") else chunk)

    @override
    def end(self) -> None:
        if self._socket is not None and not self.done:
            self.done = True
            self._socket.finish()

    @override
    def upgrade(
        self,
        headers: Sequence[tuple[str, str]],
        on_message: Callable[[bytes], None],
        on_drained: Callable[[], None],
        on_closed: Callable[[], None],
    ) -> WebSocket | None:
        return None  # the connection is upgraded already


_PLAIN: Final = [("content-type", "text/plain; charset=utf-8")]


def _nothing(*_arguments: object) -> None:
    """Default callback."""
