"""One stream of an HTTP/2 connection: its state, its flow-control windows and its send queue.

Base class of gRPC calls and plain HTTP exchanges, but independent of both.  Spec: RFC 9113, sections 5.1 and 5.2.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.net.http2 import frames
from actcd.net.http2.frames import FRAME_HEADER, ErrorCode, StreamFaultError
from actcd.net.http2.writer import COUNTED_BYTES_MAX
from actcd.net.pieces import take_front

if TYPE_CHECKING:
    from actcd.net.http2.frame_handler import FrameHandler
    from actcd.net.rpc import Status
    from actcd.net.timer_wheel import Bucket

STREAM_WINDOW_BYTES: Final = 64 * 1024
"""Receive window of one stream.  A larger request gets more when it has its reservation (uploads.py)."""

WIDE_WINDOW_BYTES: Final = 2 << 20
"""The window that a connection announces instead while it has memory to spare, to save distant clients round trips.
Streams count only with STREAM_WINDOW_BYTES, so they can continue when the difference is taken back."""


class Http2Stream:
    """A stream, from its opening by the client until both sides have ended it.

    Defaults are class attributes, because most streams are unary calls that never change them.
    """

    remote_open = True
    """Whether the client may still send."""
    done = False
    """Whether our side has ended (its last bytes may still be queued), or the stream is lost."""
    headers_sent = False
    window_delta = 0
    """The send window minus the connection's INITIAL_WINDOW_SIZE (RFC 9113, section 6.9.2)."""
    receive_window = STREAM_WINDOW_BYTES
    body_bytes_left: int | None = None
    """Bytes of the body that are still due according to content-length; None without that field."""
    queue: deque[bytes | memoryview] | None = None
    """DATA payload that waits for the flow-control window or the socket."""
    unsent_bytes = 0
    counted_bytes_max = COUNTED_BYTES_MAX
    """How much of `unsent_bytes` counts as congestion of the connection; 0 for a stream of responses, because its
    service paces it."""
    is_pending = False
    tail: bytes | None = None
    """The frame that ends our side, sent after the queue."""
    bucket: Bucket | None = None
    """The timer wheel's bucket that holds the deadline."""

    def __init__(self, connection: FrameHandler, stream_id: int) -> None:
        self.connection = connection
        self.stream_id = stream_id

    def receive(self, payload: bytes, ended: bool) -> None:
        """Handle the payload of a DATA frame, which `take` has checked; trailers come as an empty payload."""
        raise NotImplementedError

    def deliver(self) -> None:
        """Pass the request, or the messages so far, to the service."""
        raise NotImplementedError

    def upload(self) -> tuple[int, int]:
        """Return the size of the unfinished request, and how much of that is missing; zeros if that is unknown."""
        raise NotImplementedError

    def lost(self, status: Status) -> None:
        """End the stream because the client has left or the stream was reset; nothing more can be sent."""
        raise NotImplementedError

    def drained(self) -> None:
        """Handle an empty queue: send the final frame if our side has ended."""
        if self.tail is not None:
            self.send_tail()

    def take(self, flow_bytes: int, payload_bytes: int, ended: bool) -> None:
        """Check a DATA frame against the stream's state, window and content-length.

        `receive` gets its payload next.
        """
        if not self.remote_open:
            raise StreamFaultError(ErrorCode.STREAM_CLOSED, "DATA after END_STREAM")
        self.receive_window -= flow_bytes
        if self.receive_window < self.connection.stream_window_min:
            raise StreamFaultError(ErrorCode.FLOW_CONTROL_ERROR, "the stream's window is exceeded")
        if self.body_bytes_left is not None:
            self.body_bytes_left -= payload_bytes
            if self.body_bytes_left < 0 or (ended and self.body_bytes_left):
                raise StreamFaultError(ErrorCode.PROTOCOL_ERROR, "content-length disagrees with the body")

    def grant(self) -> None:
        """Extend the client's window if it runs short.  Call this after the received bytes are consumed."""
        if self.done or not self.remote_open:
            return
        size_bytes, missing_bytes = self.upload()
        if size_bytes > STREAM_WINDOW_BYTES and not self.connection.uploads.reserve(self, size_bytes):
            return
        if self.receive_window < max(missing_bytes, STREAM_WINDOW_BYTES // 2):
            self.connection.widen_windows()
            increment = missing_bytes + STREAM_WINDOW_BYTES - self.receive_window
            self.receive_window += increment
            self.connection.out.append(frames.window_update_frame(self.stream_id, increment))
            self.connection.schedule_flush()

    def send_data(self, payload: bytes) -> None:
        """Send DATA now if the windows and the socket allow it; else queue it."""
        connection = self.connection
        size = len(payload)
        if (
            self.queue
            or not connection.writable
            or size > connection.send_window
            or size > connection.frame_bytes_max
            or size > connection.initial_window + self.window_delta
        ):
            if size:
                self.queue_data(payload)
            return
        connection.send_window -= size
        self.window_delta -= size
        connection.data_sent_since_ping = True
        connection.out.append(FRAME_HEADER.pack(size << 8 | frames.DATA, 0, self.stream_id))
        connection.out.append(payload)
        connection.schedule_flush()

    def queue_data(self, payload: bytes) -> None:
        """Queue DATA for the connection's next flush.  It must not be empty."""
        self.queue_pieces([payload], len(payload))

    def queue_pieces(self, pieces: list[bytes], size_bytes: int) -> None:
        """Like queue_data, for *pieces* that have *size_bytes* together."""
        if self.queue is None:
            self.queue = deque()
        self.queue.extend(pieces)
        self.count_unsent(size_bytes)
        self.connection.enqueue(self)

    def send_queued(self, room: int) -> int:
        """Send one DATA frame with at most *room* queued bytes; return the size of its payload."""
        queue = self.queue
        assert queue, self.stream_id
        pieces, size = take_front(queue, room)
        connection = self.connection
        connection.send_window -= size
        self.window_delta -= size
        self.count_unsent(-size)
        connection.data_sent_since_ping = True
        connection.out.append(FRAME_HEADER.pack(size << 8 | frames.DATA, 0, self.stream_id))
        connection.out += pieces
        return size

    def finish_with(self, tail: bytes) -> None:
        """End our side with the frame *tail*, after the queued data."""
        self.tail = tail
        if not self.unsent_bytes:
            self.send_tail()

    def send_tail(self) -> None:
        """Send the final frame and remove the stream."""
        assert self.tail is not None, self.stream_id
        connection = self.connection
        connection.data_sent_since_ping = True
        connection.out.append(self.tail)
        if self.remote_open:
            # RFC 9113, section 8.1: the response is complete, so the rest of the request is not needed.
            connection.out.append(frames.reset_frame(self.stream_id, ErrorCode.NO_ERROR))
        connection.forget(self)
        connection.schedule_flush()

    def drop_queue(self) -> None:
        if self.unsent_bytes:
            self.queue = None
            self.connection.compressor.drop(self)
            self.count_unsent(-self.unsent_bytes)

    def count_unsent(self, change_bytes: int) -> None:
        counted_bytes = min(self.unsent_bytes, self.counted_bytes_max)
        self.unsent_bytes += change_bytes
        self.connection.count_queued(min(self.unsent_bytes, self.counted_bytes_max) - counted_bytes)
