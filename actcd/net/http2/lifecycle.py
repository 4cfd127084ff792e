"""Life cycle of an HTTP/2 connection: handshake timeout, keepalive, drain, errors and close.

Each connection has one entry on the listener's timer wheel for all of its timeouts.  Keepalive and drain follow
grpc-go's server; errors follow RFC 9113, section 5.4.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Protocol

from actcd.net import supervision
from actcd.net.http2 import frames
from actcd.net.http2.frames import ErrorCode
from actcd.net.http2.uploads import Uploads
from actcd.net.http2.writer import CONGESTED_BYTES, QUEUED_BYTES_MAX, ConnectionWriter
from actcd.net.lingering_close import lingering_close, unacknowledged_bytes
from actcd.net.rpc import Code, Status

if TYPE_CHECKING:
    from actcd.net.http2.stream import Http2Stream
    from actcd.net.server_state import ServerState
    from actcd.net.timer_wheel import Bucket
    from actcd.net.transport import Transport

RESET_IDS_MAX: Final = 1000
"""Most reset streams that a connection remembers, to ignore their late frames."""

DRAIN_PING_S_MAX: Final = 1.0
"""Time for the answer to a drain's ping.  A blocking client does not read its idle connection, and a long stop would
cost leases."""

_KEEPALIVE_PING: Final = b"keepaliv"
_DRAIN_PING: Final = b"draining"

CANCELED: Final = Status(Code.CANCELLED, "context canceled")


class Deliverable(Protocol):
    def deliver(self) -> None:
        """Pass the request to the service."""


class ConnectionLifecycle(ConnectionWriter):
    """State of a connection as a whole, apart from its frames."""

    def __init__(self, server: ServerState, transport: Transport) -> None:
        super().__init__(server, transport)
        self.streams_max = 0
        """Most open streams: 0 before the client's SETTINGS, and after a drain."""
        self.last_stream_id = 0
        self.last_read_s = server.now()
        self.greeted_at_s: float | None = None
        self.block_since_s: float | None = None
        """Start of a header block that is still incomplete."""
        self.goaway_id: int | None = None
        """Id of the last stream that is served; None until a drain has determined it."""
        self.reset_ids: dict[int, int] = {}
        """Ids of streams that we have reset, each with the number of its late frames, which are ignored."""
        self._pinged_at_s: float | None = None
        self.uploads = Uploads()
        self.held: dict[Deliverable, None] = {}
        """The streams whose requests wait because too much output is queued, oldest first."""
        self._congested_peer = ""
        self._draining = False
        self._bucket: Bucket | None = None
        server.register(self)
        self.check_at(self.last_read_s + server.limits.header_timeout_s)

    def settings_received(self) -> None:
        """Start serving: the client's first SETTINGS have arrived."""
        self.greeted_at_s = self.last_read_s
        self.update_streams_max()
        if self.server.limits.keepalive_interval_s:
            self.check_at(self.last_read_s + self.server.limits.keepalive_interval_s)
        if self.server.draining:
            self.drain()

    def update_streams_max(self) -> None:
        settings_received = self.greeted_at_s is not None and self.goaway_id is None
        self.streams_max = self.server.limits.concurrent_streams_max if settings_received else 0

    def count_queued(self, change_bytes: int) -> None:
        """Add *change_bytes* to the bytes queued in all streams."""
        before = self.queued_bytes
        self.queued_bytes = before + change_bytes
        if (before > CONGESTED_BYTES) != (self.queued_bytes > CONGESTED_BYTES):
            self._congested_peer = self._congested_peer or self.peername
            on_congestion = self.server.routes.on_congestion
            if on_congestion is not None and self._congested_peer:  # clients of a unix socket have no address
                on_congestion(self._congested_peer, self.queued_bytes > CONGESTED_BYTES)
        if self.held and before > QUEUED_BYTES_MAX >= self.queued_bytes:
            self.server.call_at_turn_end(self.abort, self._release_held)

    def holds(self, stream: Deliverable) -> bool:
        """Return whether the request of *stream* has to wait.  If so, its `deliver` is called later."""
        if self.queued_bytes <= QUEUED_BYTES_MAX:
            return False
        self.held[stream] = None
        return True

    def _release_held(self) -> None:
        """Deliver one request in each turn, because the size of its response is not known yet."""
        if self.held and self.queued_bytes <= QUEUED_BYTES_MAX:
            oldest = next(iter(self.held))
            del self.held[oldest]
            oldest.deliver()
            self.server.call_at_turn_end(self.abort, self._release_held)

    def forget(self, stream: Http2Stream) -> None:
        """Remove a stream that we have ended; late frames of the client are ignored."""
        self.streams.pop(stream.stream_id, None)
        self.held.pop(stream, None)
        self.uploads.release(stream)
        if stream.remote_open:
            self.remember_reset(stream.stream_id)
        if not self.streams and self.goaway_id is not None:
            self.close()

    def remember_reset(self, stream_id: int) -> None:
        """Ignore frames for *stream_id* that are still in flight."""
        self.reset_ids[stream_id] = 0
        if len(self.reset_ids) > RESET_IDS_MAX:
            del self.reset_ids[next(iter(self.reset_ids))]

    def reset(self, stream_id: int, code: ErrorCode, status: Status) -> None:
        """End a stream with RST_STREAM; its call ends with *status*."""
        self.out.append(frames.reset_frame(stream_id, code))
        self.remember_reset(stream_id)
        self.schedule_flush()
        stream = self.streams.get(stream_id)
        if stream is not None:
            self.abandon(stream, status)

    def abandon(self, stream: Http2Stream, status: Status) -> None:
        """Remove a stream without sending anything more on it."""
        stream.remote_open = False
        stream.drop_queue()
        stream.lost(status)
        self.forget(stream)

    def fail(self, code: ErrorCode, reason: str) -> None:
        """End the connection after a protocol error of the peer: GOAWAY with *reason*, then close."""
        self.out.append(frames.goaway_frame(self.last_stream_id, code, reason))
        self.server.log_dropped(self.peername, f"{code.name}: {reason}")
        self.close()

    def drain(self) -> None:
        """Close when the open streams are done.  Streams that the client is opening at this moment are served, too."""
        if self.greeted_at_s is None:
            self.close()
        elif not self._draining and not self.ended:
            # As in grpc-go: the acknowledgement of the ping proves that the client has received the first GOAWAY.
            self._draining = True
            self.out.append(frames.goaway_frame(frames.STREAM_ID_MAX, ErrorCode.NO_ERROR, "graceful_stop"))
            self.out.append(frames.frame(frames.PING, 0, 0, _DRAIN_PING))
            self.schedule_flush()
            self.check_at(self.server.now() + DRAIN_PING_S_MAX)

    def pong(self, payload: bytes) -> None:
        """Handle a PING acknowledgement.  For the ping of a drain, fix the last stream that is served."""
        if self._draining and payload == _DRAIN_PING and self.goaway_id is None:
            self.goaway_id = self.last_stream_id
            self.out.append(frames.goaway_frame(self.goaway_id, ErrorCode.NO_ERROR, ""))
            self.update_streams_max()
            if not self.streams:
                self.close()

    def close(self) -> None:
        """Flush the output, end every stream, then close.  The peer's further input is ignored."""
        if self.ended:
            return
        self.flush()
        self.end_all(CANCELED)
        if not self.transport.is_closing():
            self.transport.resume_reading()
            lingering_close(self.transport, self.server.deadlines, self.server.now)

    def end_all(self, status: Status) -> None:
        """End every stream with *status*; nothing more is sent."""
        self.ended = True
        self.streams_max = 0
        self.goaway_id = None
        if self._bucket is not None:
            self._bucket.pop(self, None)
        for stream in list(self.streams.values()):
            self.abandon(stream, status)
        self.pending.clear()

    def check_at(self, at_s: float) -> None:
        """Schedule the next check of the timeouts, in place of the one before."""
        if self._bucket is not None:
            self._bucket.pop(self, None)
        self._bucket = self.server.deadlines.add(self, at_s)

    def expired(self, now_s: float) -> None:
        """Check the timeouts.  Called by the timer wheel."""
        supervision.run(self.abort, self._check_timeouts, now_s)

    def _check_timeouts(self, now_s: float) -> None:
        limits = self.server.limits
        self._bucket = None
        if self.greeted_at_s is None:
            self.transport.abort()
        elif self.block_since_s is not None and now_s - self.block_since_s >= limits.header_timeout_s:
            self.fail(ErrorCode.ENHANCE_YOUR_CALM, "header block not complete in time")
        elif self._draining and unacknowledged_bytes(self.transport):  # on a slow link, the ping waits behind responses
            self.check_at(now_s + DRAIN_PING_S_MAX)
        elif self._draining:
            self.pong(_DRAIN_PING)
            self.schedule_flush()
        elif limits.keepalive_interval_s:
            self._keep_alive(now_s)

    def _keep_alive(self, now_s: float) -> None:
        limits = self.server.limits
        if self._pinged_at_s is not None and self.last_read_s >= self._pinged_at_s:
            self._pinged_at_s = None
        if self._pinged_at_s is None:
            if now_s - self.last_read_s < limits.keepalive_interval_s:
                self.check_at(self.last_read_s + limits.keepalive_interval_s)
                return
            self._pinged_at_s = now_s
            self.out.append(frames.frame(frames.PING, 0, 0, _KEEPALIVE_PING))
            self.schedule_flush()
        elif limits.keepalive_timeout_s and now_s - self._pinged_at_s >= limits.keepalive_timeout_s:
            self.server.log_dropped(self.peername, "no answer to a ping")
            self.transport.abort()
            return
        self.check_at(now_s + (limits.keepalive_timeout_s or limits.keepalive_interval_s))
