"""gRPC calls on HTTP/2 streams: the base class of all calls, and the native engine's Call.

Nearly every unary reply fits the flow-control windows.  It is then appended to the connection's output in three pieces:
response headers and DATA header, packed together; the message; the packed trailers.  Spec: net/rpc.py for services,
PROTOCOL-HTTP2.md for the wire; where they are silent, grpc-go's behaviour.
"""

from __future__ import annotations

from struct import Struct
from typing import TYPE_CHECKING, Final

from actcd.net import supervision
from actcd.net.http2 import frames
from actcd.net.http2.grpc_framing import (
    GZIP_RESPONSE_BLOCK,
    MESSAGE_PREFIX,
    RESPONSE_BLOCK,
    TRAILERS_OK_BLOCK,
    MessageFaultError,
    MessageReader,
    prefixed,
    trailers_frame,
)
from actcd.net.http2.stream import Http2Stream
from actcd.net.rpc import CRASHED, OK, Code, Status

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.net.http2.frame_handler import FrameHandler
    from actcd.net.http2.request import Request

_REPLY: Final = Struct(f">IBI{len(RESPONSE_BLOCK)}sIBIBI")
"""HEADERS with the response block, then the header of a DATA frame and the prefix of the message in it."""

_TRAILERS_OK: Final = Struct(f">IBI{len(TRAILERS_OK_BLOCK)}s")

_RESPONSE_HEAD: Final = len(RESPONSE_BLOCK) << 8 | frames.HEADERS
_TRAILERS_HEAD: Final = len(TRAILERS_OK_BLOCK) << 8 | frames.HEADERS

_pack_reply: Final = _REPLY.pack
_pack_trailers_ok: Final = _TRAILERS_OK.pack

UNCOPIED_BYTES_MIN: Final = 1 << 20
"""Larger messages are sent apart from their prefix, because copying 30 MB takes 10 ms and more."""

DEADLINE: Final = Status(Code.DEADLINE_EXCEEDED, "context deadline exceeded")
NO_MESSAGE: Final = Status(
    Code.INTERNAL, "cardinality violation: received no request message from non-client-streaming RPC"
)
_SEVERAL_MESSAGES: Final = Status(
    Code.INTERNAL, "cardinality violation: received multiple request messages for non-client-streaming RPC"
)
TORN_MESSAGE: Final = Status(Code.INTERNAL, "unexpected EOF")


class GrpcCall(Http2Stream):
    """Base class of unary and streaming calls: the caller, the deadline and the end of a call."""

    buffered_bytes = 0
    message_reader: MessageReader | None = None

    def __init__(self, connection: FrameHandler, stream_id: int, request: Request, deadline_s: float | None) -> None:
        self.connection = connection
        self.stream_id = stream_id
        self.request = request
        self.deadline_s = deadline_s
        request.tally.started += 1

    @property
    def reader(self) -> MessageReader:
        """Parser of the request.

        Created on first use, as most requests arrive whole in one DATA frame and need none.
        """
        if self.message_reader is None:
            bytes_max = self.connection.server.limits.receive_message_bytes_max
            self.message_reader = MessageReader(self.request.encoding, bytes_max)
        return self.message_reader

    @property
    def method(self) -> str:
        return self.request.path

    @property
    def metadata(self) -> Mapping[str, Sequence[str]]:
        return self.request.metadata()

    @property
    def peer(self) -> str:
        return self.connection.peername

    @property
    def common_name(self) -> str | None:
        return self.connection.common_name

    def expired(self, now_s: float) -> None:
        """End the call at its deadline.  Called by the timer wheel."""
        del now_s
        self.bucket = None
        self.abort(DEADLINE)

    def crash(self) -> None:
        """End the call after an exception in its code (a supervision.Owner)."""
        self.abort(CRASHED)

    def abort(self, status: Status) -> None:
        """End the call with *status*; queued data is dropped."""
        if self.done:
            return
        self.drop_queue()
        self.conclude(status)

    def upload(self) -> tuple[int, int]:
        return self.reader.upload()

    def count_buffered(self, held_bytes: int) -> None:
        """Report to the connection how many bytes of the request are buffered here."""
        self.connection.buffered_bytes += held_bytes - self.buffered_bytes
        self.buffered_bytes = held_bytes

    def conclude(self, status: Status) -> None:
        """End our side with *status*, after the queued data."""
        self.done = True
        self.request.tally.end(status.code)
        self.count_buffered(0)
        if self.bucket is not None:
            self.bucket.pop(self, None)
            self.bucket = None
        self.finish_with(trailers_frame(self.stream_id, status, alone=not self.headers_sent))

    def send_headers(self) -> None:
        """Send the response headers, which are not subject to flow control."""
        self.headers_sent = True
        block = GZIP_RESPONSE_BLOCK if self.request.is_gzip else RESPONSE_BLOCK
        self.connection.out.append(frames.frame(frames.HEADERS, frames.END_HEADERS, self.stream_id, block))
        self.connection.schedule_flush()

    def lost(self, status: Status) -> None:
        """End the call because the client has left or the stream was reset."""
        if not self.done:
            self.request.tally.end(status.code)
        self.done = True
        self.count_buffered(0)
        if self.bucket is not None:
            self.bucket.pop(self, None)
            self.bucket = None


class UnaryCall(GrpcCall):
    """A unary call in flight."""

    fresh = True
    """Whether only the request's headers have arrived."""
    message: bytes | None = None
    """The request's message, from its arrival until the client ends the request."""
    on_cancelled: Callable[[], None] | None = None
    """Callback for a call that ends without a response.  It refers to the call, so each end removes it."""

    def reply(self, message: bytes) -> None:
        if self.done:
            return
        self.on_cancelled = None
        connection = self.connection
        size = len(message) + 5
        tally = self.request.tally
        tally.sent_bytes += size - 5
        if (
            size > connection.small_bytes_max
            or size > connection.send_window
            or self.remote_open
            or self.request.is_gzip
        ):
            self.send_headers()
            if self.request.is_gzip:
                connection.compressor.add(self, [message])
            elif size > UNCOPIED_BYTES_MIN:
                self.send_data(MESSAGE_PREFIX.pack(0, len(message)))
                self.send_data(message)
            else:
                self.send_data(prefixed(message))
            self.conclude(OK)
            return
        self.done = True
        tally.replied += 1
        if self.bucket is not None:
            self.bucket.pop(self, None)
        stream_id = self.stream_id
        connection.send_window -= size
        connection.data_sent_since_ping = True
        connection.out += (
            _pack_reply(_RESPONSE_HEAD, 4, stream_id, RESPONSE_BLOCK, size << 8, 0, stream_id, 0, size - 5),
            message,
            _pack_trailers_ok(_TRAILERS_HEAD, 5, stream_id, TRAILERS_OK_BLOCK),
        )
        streams = connection.streams
        del streams[stream_id]
        if not streams and connection.goaway_id is not None:
            connection.forget(self)
        if not connection.flush_scheduled:
            connection.schedule_flush()

    def fail(self, status: Status) -> None:
        if not self.done:
            self.on_cancelled = None
            self.conclude(status)

    def when_cancelled(self, then: Callable[[], None]) -> None:
        if not self.done:
            self.on_cancelled = then

    def abort(self, status: Status) -> None:
        """End the call with *status* and notify the service, if it has registered a callback."""
        self._notify_cancelled()
        super().abort(status)

    def lost(self, status: Status) -> None:
        """End the call because the client has left or the stream was reset."""
        self._notify_cancelled()
        super().lost(status)

    def _notify_cancelled(self) -> None:
        # Deferred, because the service may be in the middle of its own call.
        if self.on_cancelled is not None:
            self.connection.server.call_at_turn_end(self.crash, self.on_cancelled)
            self.on_cancelled = None

    def receive_whole(self, message: bytes) -> None:
        """Deliver a complete request, which the client has ended."""
        self.fresh = False
        self.remote_open = False
        unary = self.request.unary
        assert unary is not None, self.request.path
        self.request.tally.received_bytes += len(message)
        boundary = supervision.boundary()
        boundary.owner = self.crash
        try:
            unary(self, message)
        except Exception as error:  # noqa: BLE001 - the boundary
            supervision.contain(self.crash, error)
        finally:
            boundary.owner = None

    def receive(self, payload: bytes, ended: bool) -> None:
        """Collect the request's single message, and deliver it when the client has ended the request."""
        self.fresh = False
        if self.done:
            return
        reader = self.reader
        try:
            reader.feed(payload)
            if self.message is None:
                self.message = reader.read()
        except MessageFaultError as fault:
            self._refuse(fault.status)
            return
        if self.message is not None and reader.held_bytes:
            self._refuse(_SEVERAL_MESSAGES)
        elif ended and not self.connection.holds(self):
            self.deliver()
        else:
            self.count_buffered(reader.held_bytes + len(self.message or b""))
            self.grant()

    def _refuse(self, status: Status) -> None:
        """End a call whose request is malformed, without calling its method."""
        on_refused = self.connection.server.routes.on_refused
        if on_refused is not None:
            supervision.run(self.crash, on_refused, self, status)
        self.abort(status)

    def deliver(self) -> None:
        self.connection.uploads.release(self)
        self.count_buffered(0)
        if self.message is None:
            self._refuse(TORN_MESSAGE if self.reader.held_bytes else NO_MESSAGE)
            return
        message, self.message = self.message, None
        self.receive_whole(message)
