"""Streaming gRPC calls on HTTP/2 streams: the native engine's Stream.

Messages are delivered to the service one by one, in order.  What the service sends is written at the end of the turn of
the event loop, or waits in the stream for the client's flow-control windows.  The service's on_drained and on_closed
are never called from within its own calls.
"""

from __future__ import annotations

from functools import partial
from struct import Struct
from typing import TYPE_CHECKING, Final

from actcd.net import supervision
from actcd.net.http2.compression import STREAM_COMPRESSED_BYTES_MIN
from actcd.net.http2.grpc_framing import MESSAGE_PREFIX, MessageFaultError, prefixed
from actcd.net.http2.grpc_unary import TORN_MESSAGE, GrpcCall
from actcd.net.http2.lifecycle import CANCELED
from actcd.net.rpc import OK, ClosedStreamHandler, Status

if TYPE_CHECKING:
    from actcd.net.rpc import StreamHandler


_MESSAGE: Final = Struct(">IBIBI")
"""The header of a DATA frame and the prefix of the message in it."""

_pack_message: Final = _MESSAGE.pack


class StreamCall(GrpcCall):
    """A streaming call in flight; *handler* is set right after the service has opened it."""

    handler: StreamHandler
    paused = False
    half_closed = False
    closed_notified = False
    """Whether on_closed was called, or will be at the end of this turn."""
    final = CANCELED

    def open(self) -> None:
        """Let the service open its handler."""
        self.counted_bytes_max = 0
        self.handler = ClosedStreamHandler()
        supervision.run(self.crash, self._open_handler)

    def _open_handler(self) -> None:
        open_handler = self.request.stream
        assert open_handler is not None, self.request.path
        self.handler = open_handler(self)

    def send(self, message: bytes) -> None:
        connection = self.connection
        size = len(message) + 5
        if size > connection.frame_bytes_max or (
            self.request.is_gzip and connection.compressor.is_needed(self, size - 5)
        ):
            self.send_pieces([message])
            return
        if self.done:
            return
        self._begin_message(len(message))
        if (
            self.queue
            or size > connection.small_bytes_max
            or size > connection.send_window
            or size > connection.initial_window + self.window_delta
        ):
            self.send_data(prefixed(message))
            return
        connection.send_window -= size
        self.window_delta -= size
        connection.data_sent_since_ping = True
        connection.out += (_pack_message(size << 8, 0, self.stream_id, 0, size - 5), message)
        if not connection.flush_scheduled:
            connection.schedule_flush()

    def send_pieces(self, pieces: list[bytes]) -> None:
        """Queue the message that consists of *pieces*, without a copy.  None of them is empty."""
        if not self.done:
            size_bytes = sum([len(piece) for piece in pieces])
            self._begin_message(size_bytes)
            if self.request.is_gzip and self.connection.compressor.is_needed(self, size_bytes):
                self.connection.compressor.add(self, pieces, STREAM_COMPRESSED_BYTES_MIN)
            else:
                self.queue_pieces([MESSAGE_PREFIX.pack(0, size_bytes), *pieces], size_bytes + 5)

    def _begin_message(self, size_bytes: int) -> None:
        if not self.headers_sent:
            self.send_headers()
        tally = self.request.tally
        tally.sent += 1
        tally.sent_bytes += size_bytes

    def finish(self, status: Status = OK) -> None:
        if not self.done:
            self.final = status
            self.conclude(status)

    def abort(self, status: Status) -> None:
        """End the call with *status*; queued messages are dropped."""
        if not self.done:
            self.final = status
        super().abort(status)

    def pause_reading(self) -> None:
        self.paused = True

    def resume_reading(self) -> None:
        """Undo pause_reading.  Held messages are delivered at the end of this turn, not within this call."""
        if self.paused:
            self.paused = False
            self.connection.server.call_at_turn_end(self.crash, self.deliver)

    def receive(self, payload: bytes, ended: bool) -> None:
        """Add bytes and deliver the messages that are complete now, in order."""
        if self.done:
            return
        self.reader.feed(payload)
        self.half_closed = ended
        self.deliver()

    def drained(self) -> None:
        """Notify the service that its queue is empty; after the call's end, send the final frame instead."""
        if self.tail is not None:
            self.send_tail()
        else:
            supervision.run(self.crash, self.handler.on_drained)

    def send_tail(self) -> None:
        """Send the final frame and notify the service of the end."""
        super().send_tail()
        self._notify_closed(self.final)

    def lost(self, status: Status) -> None:
        """End the call because the client has left or the stream was reset."""
        super().lost(status)
        self._notify_closed(status)

    def deliver(self) -> None:
        reader = self.reader
        is_held = not self.headers_sent and self.connection.holds(self)  # running streams pace themselves
        while not is_held and not self.paused and not self.done:
            try:
                message = reader.read()
            except MessageFaultError as fault:
                self.abort(fault.status)
                return
            if message is None:
                if not self.half_closed:
                    break
                self.half_closed = False
                if reader.held_bytes:
                    self.abort(TORN_MESSAGE)
                else:
                    supervision.run(self.crash, self.handler.on_half_close)
                break
            if self.connection.uploads.reserved_bytes:
                self.connection.uploads.release(self)
            self.request.tally.received += 1
            self.request.tally.received_bytes += len(message)
            supervision.run(self.crash, self.handler.on_message, message)
        self.count_buffered(0 if self.done else reader.held_bytes)
        if not self.paused and not is_held:
            self.grant()

    def _notify_closed(self, status: Status) -> None:
        # Deferred, because the service may be in the middle of its own call of finish.
        if not self.closed_notified:
            self.closed_notified = True
            self.connection.server.call_at_turn_end(self.crash, partial(self._close_handler, status))

    def _close_handler(self, status: Status) -> None:
        handler, self.handler = self.handler, ClosedStreamHandler()  # the handler refers to this call
        handler.on_closed(status)
