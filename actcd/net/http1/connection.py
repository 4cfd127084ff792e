"""One HTTP/1.1 connection of the native engine, with keep-alive, pipelining, limits and timeouts.

One request is handled at a time.  Pipelined requests wait in the buffer and are answered in order.  The parser is in
parser.py.  Spec: RFC 9112.
"""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from actcd.net import supervision
from actcd.net.fair_queue import READ_AHEAD_BYTES_MAX
from actcd.net.http1.output import Output
from actcd.net.http1.parser import Head, HttpFaultError, RequestParser
from actcd.net.http1.response import Http1Response, encode_head
from actcd.net.http1.websocket import WebSocket
from actcd.net.lingering_close import common_name, peer_name
from actcd.net.open_body import OpenBody
from actcd.net.rpc import HttpRequest
from actcd.net.transport import Receiver, Transport

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.server_state import ServerState, TakeOver
    from actcd.net.timer_wheel import Bucket

IDLE_TIMEOUT_S: Final = 120.0
"""Longest idle time between two requests, and longest time to send the body of one."""

_CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"


class Http1Connection(Receiver):
    """Serves HTTP/1.1 on *transport*, from the first request on."""

    def __init__(self, server: ServerState, transport: Transport) -> None:
        limits = server.limits
        self._server = server
        self._transport = transport
        self._peer = peer_name(transport)
        self._is_secure = transport.get_extra_info("ssl_object") is not None
        self._common_name = common_name(transport)
        self._parser = RequestParser(limits.http_head_bytes_max, limits.http_body_bytes_max, limits.http_stream_paths)
        self._response: Http1Response | None = None
        self._open_body: OpenBody | None = None
        self.output = Output(server, transport, self._go_on)
        self._closing = False
        self._reading = True
        self._draining = False
        self._ended = False
        """Whether the client has closed its half of the connection."""
        self.used_s = 0.0
        self.queued = False
        self._awaiting = "head"
        """Purpose of the running timeout: the "next" request, its "head" or its "body"; empty without a timeout."""
        self._bucket: Bucket | None = None
        server.register(self)
        self._check_in(limits.header_timeout_s)

    def data_received(self, data: bytes) -> None:
        """Buffer *data* and handle it when the fair queue serves this connection.  Called by the transport."""
        if self._closing:
            return
        self._parser.feed(data)
        self._server.handle_input(self)
        self._update_reading()

    def proceed(self) -> bool:
        """Handle the next request as far as it has arrived.  Further requests wait until it is answered."""
        self._advance()
        if self._ended and self._response is None and not (self.queued or self.output.is_full):
            self.close()
        self._update_reading()
        self.flush()
        return False

    def eof_received(self) -> bool:
        """Answer the requests that have arrived completely, then close.  Called by the transport.

        With TLS, cancel them instead, as etcd does.  Only tools such as nc close half of a connection, and the write of
        a client that has left must not wait for a leader.
        """
        is_waiting = self.queued or self.output.is_full
        if not self._closing and (is_waiting if self._response is None else self._response.allows_eof):
            self._ended = True
            if not self._is_secure:
                return True
        if self._response is None:
            self.output.flush_all()  # the rest of a complete response
        return False

    def close_if_left(self) -> None:
        """End a call that needs its client, if the client has closed its half before the call began."""
        if self._ended:
            self._server.call_at_turn_end(self.abort, self.close)

    def pause_writing(self) -> None:
        """Start no further request while the client does not read its responses.  Called by the transport."""
        self.output.pause()
        self._update_reading()

    def resume_writing(self) -> None:
        """Continue after pause_writing.  Called by the transport."""
        self.output.resume()

    def _go_on(self) -> None:
        if self._response is not None:
            self._response.drained()
        self._advance()
        if self._ended:
            self._server.handle_later(self)  # proceed() closes the connection
        self._update_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        """Abandon the request in flight.  Called by the transport."""
        del exc
        self._release()

    def expired(self, now_s: float) -> None:
        """Close the connection: the next request did not arrive, or was not complete, in time."""
        del now_s
        supervision.run(self.abort, self._time_out)

    def _time_out(self) -> None:
        self._bucket = None
        if self._parser.begun:
            self._refuse(HttpFaultError(HTTPStatus.REQUEST_TIMEOUT))
            self.flush()
        else:
            self.close()

    def drain(self) -> None:
        """Close after the request in flight, or at once if there is none."""
        self._draining = True
        if self._response is None and not self._parser.begun:
            self.close()

    def close(self) -> None:
        """Send the responses so far, then close."""
        if self._closing:
            return
        self._end()
        self._update_reading()
        self.output.close()

    def abort(self) -> None:
        self._transport.abort()

    def flush(self) -> None:
        self.output.flush()

    @property
    def is_request_open(self) -> bool:
        """Whether the request in flight has not ended.  A response that ends before it is the connection's last."""
        return self._parser.in_body

    def answered(self, *, keep_alive: bool) -> None:
        """End the request in flight.

        The next one is handled at the end of this turn; without *keep_alive* close instead.
        """
        self._response = None
        self._close_body()
        if keep_alive and not (self._draining or self.is_request_open):
            self._await("next", IDLE_TIMEOUT_S)
            self._server.handle_later(self)
        else:
            self.close()

    def become_websocket(
        self, on_message: Callable[[bytes], None], on_drained: Callable[[], None], on_closed: Callable[[], None]
    ) -> WebSocket:
        """Hand the connection over to a new WebSocket, after the 101 response."""
        self._response = None
        self.output.flush_all()
        self._release()
        websocket = WebSocket(self._server, on_message, on_drained, on_closed)
        self._transport.set_protocol(websocket)
        websocket.connection_made(self._transport)
        rest = self._parser.take_rest()
        if rest:
            # Deferred, because the caller does not have the WebSocket yet.
            self._server.call_at_turn_end(websocket.abort, lambda: websocket.data_received(rest))
        self._pass_on_eof()
        return websocket

    def _advance(self) -> None:
        """Parse the next request as far as it has arrived; when it is complete, start serving it."""
        if self._open_body is not None:
            self._read_open_body(self._open_body)
        if self._closing or self._response is not None or self.output.is_full:
            return
        if self._transport.is_closing():  # its loss must reach this protocol, and not one that takes over
            return
        try:
            if self._server.take_over is not None and self._hand_over(self._server.take_over):
                return
            head = self._parser.next_request()
        except HttpFaultError as fault:
            self._refuse(fault)
            return
        if head is not None:
            self._deliver(head)
            return
        if self._parser.expects_continue:
            self._parser.expects_continue = False
            self.output.send(_CONTINUE)
        head = self._parser.next_head() if self._parser.in_chunks else None
        if head is not None and head.path in self._server.limits.http_stream_paths:
            body = self._open_body = OpenBody(self._server.limits.http_body_bytes_max, self._read_on)
            self._deliver(head)
            self._read_open_body(body)
        elif self._parser.in_body:
            self._await("body", IDLE_TIMEOUT_S)
        elif self._parser.begun:
            self._await("head", self._server.limits.header_timeout_s)

    def _read_on(self) -> None:
        if self._parser.buffered_bytes:
            self._server.call_at_turn_end(self.abort, partial(self._server.handle_later, self))

    def _read_open_body(self, body: OpenBody) -> None:
        if self._response is None or body.is_complete or not body.is_wanted:
            return
        try:
            piece, is_last = self._parser.next_piece()
        except HttpFaultError as fault:
            self._response.reply(fault.status, (), fault.text.encode())  # unless it has begun
            self.close()
            return
        if piece or is_last:
            supervision.run(self._response.crash, body.add, piece, is_last)

    def _pass_on_eof(self) -> None:
        """Close a connection that has a new protocol if its input has ended, which is reported only once."""
        if self._ended:
            self._server.call_at_turn_end(self.abort, self._transport.close)

    def _hand_over(self, take_over: TakeOver) -> bool:
        """Hand the connection over if *take_over* accepts the request that has begun; return whether it did."""
        head = self._parser.next_head()
        protocol = None if head is None else take_over(head)
        if protocol is None:
            return False
        if self._parser.expects_continue:
            self.output.send(_CONTINUE)
        self.output.flush_all()
        self._release()
        self._transport.set_protocol(protocol)
        protocol.connection_made(self._transport)
        rest = self._parser.take_rest()
        if rest:
            protocol.data_received(rest)
        self._pass_on_eof()
        return True

    def _deliver(self, head: Head) -> None:
        self._awaiting = ""
        if self._bucket is not None:
            self._bucket.pop(self, None)
            self._bucket = None
        response = self._response = Http1Response(self, head)
        request = HttpRequest(
            method=head.method,
            path=head.path,
            query=head.query,
            headers=head.headers,
            body=head.body,
            peer=self._peer,
            secure=self._is_secure,
            common_name=self._common_name,
            open_body=self._open_body,
        )
        if self._server.http is None:
            response.reply(HTTPStatus.NOT_FOUND, (), b"")
            return
        supervision.run(response.crash, self._server.http, request, response)

    def _refuse(self, fault: HttpFaultError) -> None:
        """Reject a malformed or unsupported request and close, because the bytes after it cannot be trusted."""
        body = fault.text.encode()
        kind = [("content-type", "text/plain; charset=utf-8")] if body else []
        headers = [*kind, ("connection", "close"), ("content-length", str(len(body)))]
        self.output.send(encode_head(fault.status, headers) + body)
        self.close()

    def _update_reading(self) -> None:
        """Read from the socket unless responses pile up or enough of the next requests is buffered."""
        ahead = (self.queued or self._response is not None) and self._parser.buffered_bytes > READ_AHEAD_BYTES_MAX
        reading = self._closing or not (self.output.is_full or ahead)
        if reading != self._reading:
            self._reading = reading
            if reading:
                self._transport.resume_reading()
            else:
                self._transport.pause_reading()

    def _await(self, what: str, timeout_s: float) -> None:
        """Start the timeout for *what* unless it is running: a client that sends byte by byte does not extend it."""
        if self._awaiting != what:
            self._awaiting = what
            self._check_in(timeout_s)

    def _check_in(self, seconds: float) -> None:
        if self._bucket is not None:
            self._bucket.pop(self, None)
        self._bucket = self._server.deadlines.add(self, self._server.now() + seconds)

    def _close_body(self) -> None:
        if self._open_body is not None:
            self._open_body.close()
            self._open_body = None

    def _release(self) -> None:
        """Give up the transport, which is lost or gets another protocol."""
        self._end()
        self.output.release()
        self._server.unregister(self)

    def _end(self) -> None:
        self._closing = True
        self._close_body()
        if self._bucket is not None:
            self._bucket.pop(self, None)
            self._bucket = None
        if self._response is not None:
            response, self._response = self._response, None
            response.lost()
