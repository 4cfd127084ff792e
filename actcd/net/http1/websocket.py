"""WebSocket connections, upgraded from HTTP/1.1.

FrameReader is a pure parser: bytes in, messages out.  WebSocket delivers the messages, answers pings, and closes.  Text
and binary messages are delivered alike; the server sends text.  Spec: RFC 6455, sections 4.2 to 7.
"""

from __future__ import annotations

import binascii
from base64 import b64decode, b64encode
from hashlib import sha1
from typing import TYPE_CHECKING, Final, NamedTuple, override

from actcd.net import supervision
from actcd.net.fair_queue import PIECE_BYTES, READ_AHEAD_BYTES_MAX
from actcd.net.http1.output import Output
from actcd.net.lingering_close import peer_name
from actcd.net.rpc import CRASHED
from actcd.net.transport import Receiver, Transport

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from actcd.net.server_state import ServerState

_GUID: Final = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
VERSION: Final = "13"

TEXT: Final = 0x1
BINARY: Final = 0x2
CLOSE: Final = 0x8
PING: Final = 0x9
PONG: Final = 0xA
_CONTINUATION: Final = 0x0
_HANDLERS: Final = frozenset((_CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG))
_CONTROL_BYTES_MAX: Final = 125

NORMAL: Final = 1000
GOING_AWAY: Final = 1001
PROTOCOL_ERROR: Final = 1002
TOO_BIG: Final = 1009
INTERNAL_ERROR: Final = 1011
"""Close codes of RFC 6455, section 7.4.  Part of the protocol: never renumber."""
_CLOSE_CODES: Final = range(1000, 1004), range(1007, 1014), range(3000, 5000)
"""The codes that a client may send."""


class SocketFault(Exception):
    """The peer violated the protocol; *code* is the close code that is sent to it."""

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason)
        self.code = code
        self.reason = reason


def wants_websocket(headers: Mapping[str, str]) -> bool:
    connection = [word.strip().lower() for word in headers.get("connection", "").split(",")]
    upgrade = [word.strip().lower() for word in headers.get("upgrade", "").split(",")]
    return "upgrade" in connection and "websocket" in upgrade


def accepted(key: str) -> str | None:
    """Return the value of Sec-WebSocket-Accept for a client's *key*; None if the key is malformed."""
    try:
        if len(b64decode(key, validate=True)) != 16:
            return None
    except binascii.Error, ValueError:
        return None
    return b64encode(sha1(key.encode() + _GUID, usedforsecurity=False).digest()).decode()


def frame_head(kind: int, size_bytes: int) -> bytes:
    """Encode the head of one whole message as the server sends it."""
    if size_bytes < 126:
        return bytes((0x80 | kind, size_bytes))
    if size_bytes < 1 << 16:
        return bytes((0x80 | kind, 126)) + size_bytes.to_bytes(2, "big")
    return bytes((0x80 | kind, 127)) + size_bytes.to_bytes(8, "big")


class Message(NamedTuple):
    """A received message: text, binary or control."""

    kind: int
    payload: bytes


class FrameReader:
    """Parses a client's frames and joins them to messages."""

    def __init__(self, message_bytes_max: int) -> None:
        self._message_bytes_max = message_bytes_max
        self._buffer = bytearray()
        self._kind = _CONTINUATION
        """Kind of the incomplete message; _CONTINUATION if there is none."""
        self._pieces = bytearray()

    def feed(self, data: bytes) -> Iterator[Message]:
        """Add bytes and yield the messages that are complete now.  Raises SocketFault."""
        self._buffer += data
        while (found := self._next_frame()) is not None:
            last, kind, payload = found
            if kind & 0x8:
                if kind == CLOSE and payload and not _is_valid_close(payload):
                    raise SocketFault(PROTOCOL_ERROR, "a close frame with an invalid code or reason")
                yield Message(kind, payload)
                continue
            if (kind == _CONTINUATION) != (self._kind != _CONTINUATION):
                raise SocketFault(
                    PROTOCOL_ERROR, "a message begins before the end of another, or continues without a beginning"
                )
            self._kind = self._kind or kind
            self._pieces += payload
            if len(self._pieces) > self._message_bytes_max:
                raise SocketFault(TOO_BIG, "message too big")
            if last:
                yield Message(self._kind, bytes(self._pieces))
                self._kind = _CONTINUATION
                self._pieces.clear()

    def _next_frame(self) -> tuple[bool, int, bytes] | None:
        buffer = self._buffer
        if len(buffer) < 2:
            return None
        first, second = buffer[0], buffer[1]
        kind, size, at = first & 0x0F, second & 0x7F, 2
        if first & 0x70 or kind not in _HANDLERS or not second & 0x80:
            raise SocketFault(PROTOCOL_ERROR, "an unmasked frame, or one of an unknown type")
        if kind & 0x8 and (size > _CONTROL_BYTES_MAX or not first & 0x80):
            raise SocketFault(PROTOCOL_ERROR, "a fragmented or oversized control frame")
        if size > _CONTROL_BYTES_MAX:
            at += 2 if size == 126 else 8
            if len(buffer) < at:
                return None
            size = int.from_bytes(buffer[2:at], "big")
        if size > self._message_bytes_max:
            raise SocketFault(TOO_BIG, "message too big")
        end = at + 4 + size
        if len(buffer) < end:
            return None
        payload = unmasked(buffer[at + 4 : end], buffer[at : at + 4])
        del buffer[:end]
        return bool(first & 0x80), kind, payload


def _is_valid_close(payload: bytes) -> bool:
    code, reason = int.from_bytes(payload[:2], "big"), payload[2:]
    return any(code in codes for codes in _CLOSE_CODES) and reason.decode(errors="ignore").encode() == reason


def unmasked(payload: bytes | bytearray, mask: bytes | bytearray) -> bytes:
    """Return *payload* with the client's *mask* removed."""
    size = len(payload)
    stream = (bytes(mask) * (size // 4 + 1))[:size]
    return (int.from_bytes(payload, "big") ^ int.from_bytes(stream, "big")).to_bytes(size, "big")


def _ignore(*_arguments: object) -> None:
    """Do nothing: the connection is closed."""


class WebSocket(Receiver):
    """One upgraded connection.

    *on_message* is called with each message, *on_drained* when the socket accepts data again, *on_closed* once at the
    end.
    """

    def __init__(
        self,
        server: ServerState,
        on_message: Callable[[bytes], None],
        on_drained: Callable[[], None],
        on_closed: Callable[[], None],
    ) -> None:
        self._server = server
        self._on_message = on_message
        self._on_drained = on_drained
        self._on_closed = on_closed
        self._reader = FrameReader(self.message_bytes_max)
        self._transport: Transport | None = None
        self._unread = b""
        self.used_s = 0.0
        self.queued = False
        self._accepting = True
        """Whether the session accepts messages; false between pause_reading and resume_reading."""
        self._closed = False
        self._output: Output
        self._closed_notified = False

    # -- called by the session -----------------------------------------------------------------------------------------

    def send(self, text: bytes | memoryview) -> None:
        if not self._closed:
            self._send(TEXT, text)

    @property
    def message_bytes_max(self) -> int:
        return self._server.limits.http_body_bytes_max

    @property
    def unsent_bytes(self) -> int:
        return self._output.unsent_bytes

    def finish(self, code: int = NORMAL, reason: str = "") -> None:
        """Close the connection after everything that was sent so far."""
        if self._closed or self._transport is None:
            return
        self._closed = True
        # The reason has to fit into a control frame.
        payload = code.to_bytes(2, "big") + reason.encode()[: _CONTROL_BYTES_MAX - 2]
        self._send(CLOSE, payload)
        self._transport.resume_reading()  # with unread input, the close would reset the connection
        self._output.close()

    def pause_reading(self) -> None:
        """Accept no further message until resume_reading."""
        self._accepting = False
        self._update_reading()

    def resume_reading(self) -> None:
        self._accepting = True
        self._update_reading()
        if self._unread:
            self._server.handle_later(self)

    # -- called by the listener ----------------------------------------------------------------------------------------

    def flush(self) -> None:
        self._output.flush()

    def drain(self) -> None:
        """Do nothing: the session ends with its stream."""

    def close(self) -> None:
        """Close with the code of a server that is shutting down."""
        self.finish(GOING_AWAY)

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    # -- called by the transport ---------------------------------------------------------------------------------------

    @override
    def connection_made(self, transport: Transport) -> None:
        self._transport = transport
        self._output = Output(self._server, transport, self._drained)
        self._server.register(self)

    @override
    def data_received(self, data: bytes) -> None:
        if not self._closed:
            self._unread += data
            self._server.handle_input(self)
            self._update_reading()

    def proceed(self) -> bool:
        """Handle a piece of the buffered input; return whether there is more."""
        if self._closed or not self._accepting:
            return False
        piece, self._unread = self._unread[:PIECE_BYTES], self._unread[PIECE_BYTES:]
        try:
            for message in self._reader.feed(piece):
                if not self._closed:
                    self._take(message)
        except SocketFault as fault:
            assert self._transport is not None, "not connected"
            self._server.log_dropped(peer_name(self._transport), fault.reason)
            self.finish(fault.code, fault.reason)
            self._notify_closed()
        self._update_reading()
        return bool(self._unread)

    @override
    def eof_received(self) -> bool:
        self._output.flush_all()
        return False

    @override
    def pause_writing(self) -> None:
        self._output.pause()

    @override
    def resume_writing(self) -> None:
        self._output.resume()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self._closed = True
        self._notify_closed()
        self._output.release()
        self._server.unregister(self)

    def _send(self, kind: int, payload: bytes | memoryview) -> None:
        self._output.send(frame_head(kind, len(payload)))
        self._output.send(payload)

    def _drained(self) -> None:
        self._update_reading()
        supervision.run(self._crash, self._on_drained)

    def _update_reading(self) -> None:
        if self._closed or self._transport is None:
            return
        if self._accepting and len(self._unread) <= READ_AHEAD_BYTES_MAX and not self._output.is_full:
            self._transport.resume_reading()
        else:
            self._transport.pause_reading()

    def _take(self, message: Message) -> None:
        if message.kind in {TEXT, BINARY}:
            supervision.run(self._crash, self._on_message, message.payload)
        elif message.kind == PING:
            self._send(PONG, message.payload)
        elif message.kind == CLOSE:
            self.finish(int.from_bytes(message.payload[:2], "big") or NORMAL)
            self._notify_closed()

    def _notify_closed(self) -> None:
        if not self._closed_notified:
            self._closed_notified = True
            on_closed = self._on_closed
            self._on_message = self._on_drained = self._on_closed = _ignore  # the session refers to this connection
            supervision.run(self._crash, on_closed)

    def _crash(self) -> None:
        """End the session after an exception in its code (a supervision.Owner)."""
        self.finish(INTERNAL_ERROR, CRASHED.message)
        self._notify_closed()
