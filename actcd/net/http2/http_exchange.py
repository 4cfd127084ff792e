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
from actcd.net.http_date import dated
from actcd.net.open_body import OpenBody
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
        self._open_body: OpenBody | None = None
        self._counted_bytes = 0
        """This request's part of the connection's buffered bytes."""
        self._on_drained: Callable[[], None] | None = None
        self._on_closed: Callable[[], None] | None = None

    def begin(self) -> None:
        """Deliver the request before its body, if that is a stream of messages."""
        limits = self.connection.server.limits
        if self._request.content_length is None and self._request.path.partition("?")[0] in limits.http_stream_paths:
            self._open_body = OpenBody(limits.http_body_bytes_max, self._read_on)
            self._body = self._open_body.data
            if not self.connection.holds(self):
                self.deliver()

    def _read_on(self) -> None:
        if len(self._body) < self._counted_bytes:  # the service has taken a message
            self.connection.uploads.release(self)
        self._count(len(self._body))
        self.grant()

    def _count(self, size_bytes: int) -> None:
        self.connection.buffered_bytes += size_bytes - self._counted_bytes
        self._counted_bytes = size_bytes

    def receive(self, payload: bytes, ended: bool) -> None:
        """Collect the body; deliver the request when it is complete."""
        if self.done:
            return
        self._count(self._counted_bytes + len(payload))
        if self._open_body is not None:
            supervision.run(self.crash, self._open_body.add, payload, ended)
            if ended:
                self.connection.uploads.release(self)
                self._count(len(self._body))
            return
        self._body += payload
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

    def follow(
        self, on_drained: Callable[[], None], on_closed: Callable[[], None], *, allows_eof: bool = False
    ) -> None:
        del allows_eof  # HTTP/2 needs both halves of its connection
        if not self.done:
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
            self._finish()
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
        on_closed = self._on_closed
        self._finish()
        self._notify(on_closed)

    def crash(self) -> None:
        """End the exchange after an exception in its code (a supervision.Owner)."""
        if self.done:
            return
        if self.headers_sent:
            self.connection.reset(self.stream_id, frames.ErrorCode.INTERNAL_ERROR, CRASHED)
        else:
            on_closed = self._on_closed
            self.reply(500, CRASHED_HEADERS, CRASHED_BODY)
            self._notify(on_closed)

    def _notify(self, callback: Callable[[], None] | None) -> None:
        if callback is not None:
            supervision.run(self.crash, callback)

    def _finish(self) -> None:
        self.done = True
        self._on_drained = self._on_closed = None  # they refer to this exchange
        if self._open_body is not None:
            self._open_body.close()
        self._release()

    def drained(self) -> None:
        """Notify the service that its queue is empty; after the response's end, send the final frame instead."""
        super().drained()
        self._notify(self._on_drained)

    def deliver(self) -> None:
        path, _, query = self._request.path.partition("?")
        request = HttpRequest(
            method=self._request.method,
            path=unquote(path),
            query=query,
            headers=self._request.headers(),
            body=bytes(self._body) if self._open_body is None else b"",
            peer=self.connection.peername,
            secure=self.connection.transport.get_extra_info("ssl_object") is not None,
            common_name=self.connection.common_name,
            open_body=self._open_body,
        )
        if self._open_body is None:
            self._release()
        supervision.run(self.crash, self._handler, request, self)

    def _release(self) -> None:
        self._count(0)
        self._body.clear()
        self.connection.uploads.release(self)

    def _send_headers(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        self.headers_sent = True
        block = encode_literal(b":status", b"%d" % status) + b"".join(
            encode_literal(name.lower().encode("ascii"), value.encode()) for name, value in dated(headers)
        )
        self.connection.out.append(frames.header_frames(0, self.stream_id, block))
        self.connection.schedule_flush()
