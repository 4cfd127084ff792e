"""Plain HTTP requests over HTTP/2, recognized by not having gRPC's content type.

They are served by the same HttpHandler as HTTP/1.1.
"""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import unquote

from actcd.net import supervision
from actcd.net.http2 import frames
from actcd.net.http2.headers import encode_literal
from actcd.net.http2.stream import STREAM_WINDOW_BYTES, Http2Stream
from actcd.net.rpc import CRASHED, CRASHED_BODY, CRASHED_HEADERS, HttpRequest

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.net.http1.websocket import WebSocket
    from actcd.net.http2.frame_handler import FrameHandler
    from actcd.net.http2.request import Request
    from actcd.net.rpc import HttpHandler, Status


class HttpExchange(Http2Stream):
    """One HTTP request and its response; implements HttpResponder."""

    def __init__(self, connection: FrameHandler, stream_id: int, request: Request, handler: HttpHandler) -> None:
        super().__init__(connection, stream_id)
        self._request = request
        self._handler = handler
        self._body = bytearray()
        self._on_drained: Callable[[], None] | None = None
        self._on_closed: Callable[[], None] | None = None

    def receive(self, payload: bytes, ended: bool) -> None:
        """Collect the body; deliver the request when it is complete."""
        if self.done:
            return
        self._body += payload
        self.connection.buffered_bytes += len(payload)
        if len(self._body) > self.connection.server.limits.http_body_bytes_max:
            self.reply(413, (), b"")
        elif ended and not self.connection.holds(self):
            self.deliver()
        else:
            self.grant()

    def upload(self) -> tuple[int, int]:
        if len(self._body) < STREAM_WINDOW_BYTES // 2:
            return 0, 0
        bytes_max = self.connection.server.limits.http_body_bytes_max
        size_bytes = min(self._request.content_length or bytes_max, bytes_max)
        return size_bytes, size_bytes - len(self._body)

    def follow(self, on_drained: Callable[[], None], on_closed: Callable[[], None]) -> None:
        self._on_drained = on_drained
        self._on_closed = on_closed

    def reply(self, status: int, headers: Sequence[tuple[str, str]], body: bytes) -> None:
        if self.done or self.headers_sent:
            return
        self._send_headers(status, [*headers, ("content-length", str(len(body)))])
        if self._request.method != "HEAD":
            self.send_data(body)
        self.end()

    def start(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        """Begin a response of unknown length."""
        if not self.done and not self.headers_sent:
            self.counted_bytes_max = 0
            self._send_headers(status, headers)

    def write(self, chunk: bytes) -> None:
        if not self.done and self._request.method != "HEAD":
            self.send_data(chunk)

    def end(self) -> None:
        if not self.done:
            self.done = True
            self._release()
            self.finish_with(frames.frame(frames.DATA, frames.END_STREAM, self.stream_id, b""))

    def upgrade(
        self,
        headers: Sequence[tuple[str, str]],
        on_message: Callable[[bytes], None],
        on_drained: Callable[[], None],
        on_closed: Callable[[], None],
    ) -> WebSocket | None:
        """Return None: WebSocket over HTTP/2 has its own handshake (RFC 8441), which clients can do without."""
        del headers, on_message, on_drained, on_closed
        return None

    def lost(self, status: Status) -> None:
        """End the exchange because the client has left or the stream was reset."""
        del status
        answering = not self.done
        self.done = True
        self._release()
        if answering:
            self._notify_closed()

    def crash(self) -> None:
        """End the exchange after an exception in its code (a supervision.Owner)."""
        if self.done:
            return
        if self.headers_sent:
            self.connection.reset(self.stream_id, frames.ErrorCode.INTERNAL_ERROR, CRASHED)
        else:
            self.reply(500, CRASHED_HEADERS, CRASHED_BODY)
            self._notify_closed()

    def _notify_closed(self) -> None:
        if self._on_closed is not None:
            supervision.run(self.crash, self._on_closed)

    def drained(self) -> None:
        """Notify the service that its queue is empty; after the response's end, send the final frame instead."""
        super().drained()
        if not self.done and self._on_drained is not None:
            supervision.run(self.crash, self._on_drained)

    def deliver(self) -> None:
        path, _, query = self._request.path.partition("?")
        request = HttpRequest(
            method=self._request.method,
            path=unquote(path),
            query=query,
            headers=self._request.headers(),
            body=bytes(self._body),
            peer=self.connection.peername,
            secure=self.connection.transport.get_extra_info("ssl_object") is not None,
            common_name=self.connection.common_name,
        )
        self._release()
        supervision.run(self.crash, self._handler, request, self)

    def _release(self) -> None:
        self.connection.buffered_bytes -= len(self._body)
        self._body.clear()
        self.connection.uploads.release(self)

    def _send_headers(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        self.headers_sent = True
        block = encode_literal(b":status", b"%d" % status) + b"".join(
            encode_literal(name.lower().encode("ascii"), value.encode()) for name, value in headers
        )
        self.connection.out.append(frames.header_frames(0, self.stream_id, block))
        self.connection.schedule_flush()
