"""Opens a stream for the header block of a request, or rejects the request.

Used by every request off the hot path.  Rejections are those of grpc-go.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.net.http2 import frames
from actcd.net.http2.frames import ErrorCode, StreamFaultError
from actcd.net.http2.grpc_framing import check_encoding, percent_encode, trailers_frame
from actcd.net.http2.grpc_stream import StreamCall
from actcd.net.http2.grpc_unary import DEADLINE, UnaryCall
from actcd.net.http2.headers import encode_literal
from actcd.net.http2.http_exchange import HttpExchange
from actcd.net.rpc import Code, RejectedCall, Status

if TYPE_CHECKING:
    from actcd.net.http2.frame_handler import FrameHandler
    from actcd.net.http2.request import Request
    from actcd.net.http2.stream import Http2Stream
    from actcd.net.rpc import HttpRequest, HttpResponder


def open_stream(
    connection: FrameHandler, stream_id: int, request: Request, timeout_s: float | Status | None, ended: bool
) -> None:
    """Open a stream for *request*, or reject it.  *timeout_s* is a Status if it was malformed."""
    if request.content_length and ended:
        raise StreamFaultError(ErrorCode.PROTOCOL_ERROR, "content-length disagrees with the body")
    stream: Http2Stream
    if not request.grpc:
        # Rejected only after its body has arrived: curl hangs or fails if the response comes while it sends.
        stream = HttpExchange(connection, stream_id, request, connection.server.http or _refuse_content_type)
    else:
        refusal = _refusal(request, timeout_s)
        if refusal is not None:
            http_status, status = refusal
            on_refused = connection.server.routes.on_refused
            if on_refused is not None:
                names = connection.peername, connection.common_name
                on_refused(RejectedCall(request.path, request.metadata(), *names), status)
            tail = trailers_frame(stream_id, status, alone=True, http_status=http_status)
            _answer_early(connection, stream_id, tail, ended)
            return
        assert not isinstance(timeout_s, Status), timeout_s
        deadline_s = None if timeout_s is None else connection.last_read_s + timeout_s
        connection.timeout_s = timeout_s or connection.timeout_s
        call = UnaryCall if request.unary is not None else StreamCall
        stream = call(connection, stream_id, request, deadline_s)
        if deadline_s is not None:
            stream.bucket = connection.server.deadlines.add(stream, deadline_s)
    connection.streams[stream_id] = stream
    stream.body_bytes_left = request.content_length
    stream.remote_open = not ended
    if isinstance(stream, StreamCall):
        stream.open()
    elif isinstance(stream, HttpExchange) and not ended:
        stream.begin()
    if ended:
        stream.receive(b"", ended=True)


def refuse_oversized(connection: FrameHandler, stream_id: int, ended: bool) -> None:
    """Reject a request whose header list is above the limit (RFC 9113, section 10.5.1)."""
    block = encode_literal(b":status", b"431")
    tail = frames.frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, stream_id, block)
    _answer_early(connection, stream_id, tail, ended)


def _refuse_content_type(request: HttpRequest, responder: HttpResponder) -> None:
    text = f'invalid gRPC request content-type "{request.headers.get("content-type", "")}"'
    status = (("grpc-status", str(int(Code.INVALID_ARGUMENT))), ("grpc-message", percent_encode(text).decode()))
    responder.reply(415, (("content-type", "application/grpc"), *status), b"")


def _refusal(request: Request, timeout_s: float | Status | None) -> tuple[int, Status] | None:
    if isinstance(timeout_s, Status):
        return 400, timeout_s
    if request.refusal is not None:
        return request.refusal
    if timeout_s is not None and timeout_s <= 0:
        return 200, DEADLINE
    encoding = check_encoding(request.encoding)
    return None if encoding is None else (200, encoding)


def _answer_early(connection: FrameHandler, stream_id: int, tail: bytes, ended: bool) -> None:
    connection.out.append(tail)
    connection.data_sent_since_ping = True
    if not ended:
        connection.out.append(frames.reset_frame(stream_id, ErrorCode.NO_ERROR))
        connection.remember_reset(stream_id)
    connection.schedule_flush()
