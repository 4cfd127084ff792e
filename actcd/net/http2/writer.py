"""The sending half of an HTTP/2 connection: output buffer, flow control and waiting streams.

Frames are collected in `out` and written together at the end of the read, or the turn of the event loop, that caused
them.  DATA that the peer's windows or a full socket hold back waits in its stream.  `pending` lists the streams that
can send as soon as the connection can; they alternate.  Spec: RFC 9113, sections 5.2 and 6.9.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.net.http2 import frames
from actcd.net.http2.frames import ConnectionFaultError, ErrorCode, StreamFaultError
from actcd.net.lingering_close import common_name, peer_name
from actcd.net.transport import Receiver, Transport

if TYPE_CHECKING:
    from actcd.net.http2.stream import Http2Stream
    from actcd.net.server_state import ServerState

WRITE_BYTES_MAX: Final = 256 * 1024
"""Approximate size of one write, after which the connection checks again whether the socket is full."""

TURN_BYTES_MAX: Final = 1024 * 1024
"""Most bytes that a connection sends in one turn, so that others are served in between.  Sending 30 MB at once to a
client that reads as fast blocked the event loop for 40 ms."""

SOCKET_BUFFER_HIGH_BYTES: Final = 512 * 1024
SOCKET_BUFFER_LOW_BYTES: Final = 128 * 1024
"""Limits of the socket's write buffer.  Above the high one the connection's requests are not read, until the low one is
reached."""

CONGESTED_BYTES: Final = 64 << 20
"""Above this many queued bytes, the connection is congested, and services delay its large reads."""
QUEUED_BYTES_MAX: Final = 256 << 20
"""Above this many queued bytes, all further requests of the connection wait, because any response can be large."""
COUNTED_BYTES_MAX: Final = CONGESTED_BYTES // 4
"""Most bytes of one response that count as queued, so that one client behind a proxy cannot hold up the others."""

_TABLE_BYTES_DEFAULT: Final = 4096


class ConnectionWriter(Receiver):
    """Output of one connection.  The attributes are public because the hot paths of streams use them directly."""

    def __init__(self, server: ServerState, transport: Transport) -> None:
        self.server = server
        self.transport = transport
        self.out: list[bytes | memoryview] = []
        self.streams: dict[int, Http2Stream] = {}
        self.send_window = frames.WINDOW_BYTES_DEFAULT
        self.initial_window = frames.WINDOW_BYTES_DEFAULT
        self.frame_bytes_max = frames.PAYLOAD_BYTES_DEFAULT
        self.small_bytes_max = frames.PAYLOAD_BYTES_DEFAULT
        """Most bytes that a stream which has sent nothing yet may send at once, if the connection's window has room."""
        self.pending: deque[Http2Stream] = deque()
        self.queued_bytes = 0
        self.writable = True
        self.read_ahead = False
        """Whether reading is paused because too much input is unhandled."""
        self.ended = False
        """Whether the connection has ended: after an error, a drain or a disconnection.  Further input and output are
        ignored."""
        self.flush_scheduled = False
        """Whether a flush is scheduled already."""
        self.data_sent_since_ping = False
        """Whether HEADERS or DATA were sent since the peer's last ping."""
        self.written_bytes = 0
        self._owes_table_size = False
        """Whether the peer has reduced its header table.  We use none, but must confirm it (RFC 7541, section 4.2)."""
        transport.set_write_buffer_limits(SOCKET_BUFFER_HIGH_BYTES, SOCKET_BUFFER_LOW_BYTES)

    def schedule_flush(self) -> None:
        """Schedule a flush of `out` for the end of this turn."""
        if not self.flush_scheduled:
            self.flush_scheduled = True
            self.server.flush_later(self)

    def flush(self) -> None:
        """Write the collected frames, and as much queued DATA as flow control allows."""
        self.flush_scheduled = False
        if self.pending:
            self._pump()
        if self.out:
            self._write()

    def abort(self) -> None:
        self.transport.abort()

    @property
    def peername(self) -> str:
        """The client's address, ``host:port`` or the path of a unix socket."""
        return peer_name(self.transport)

    @property
    def common_name(self) -> str | None:
        """The subject CN of the verified client certificate, if one was given."""
        return common_name(self.transport)

    def count_queued(self, change_bytes: int) -> None:
        """Add *change_bytes* to the bytes queued in all streams."""
        raise NotImplementedError

    def enqueue(self, stream: Http2Stream) -> None:
        """Add *stream*, which has queued data, to the pending ones."""
        if not stream.is_pending:
            stream.is_pending = True
            self.pending.append(stream)
        self.schedule_flush()

    def pause_writing(self) -> None:
        """Stop sending, and stop reading requests, because the socket is full.  Called by the transport."""
        self.writable = False
        self._update_small_bytes_max()
        self.update_reading()

    def resume_writing(self) -> None:
        """Continue after pause_writing.  Called by the transport."""
        self.writable = True
        self._update_small_bytes_max()
        self.update_reading()
        self.flush()

    def update_reading(self) -> None:
        """Read from the socket, unless it is full or too much input is unhandled."""
        if self.writable and not self.read_ahead:
            self.transport.resume_reading()
        else:
            self.transport.pause_reading()

    def apply_window_update(self, stream_id: int, increment: int) -> None:
        """Apply a WINDOW_UPDATE of the peer."""
        if stream_id == 0:
            if increment == 0:
                raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "WINDOW_UPDATE with an increment of 0")
            self.send_window += increment
            if self.send_window > frames.WINDOW_BYTES_MAX:
                raise ConnectionFaultError(ErrorCode.FLOW_CONTROL_ERROR, "the connection's window overflows")
            return
        stream = self.streams.get(stream_id)
        if increment == 0:
            raise StreamFaultError(ErrorCode.PROTOCOL_ERROR, "WINDOW_UPDATE with an increment of 0")
        if stream is not None:
            stream.window_delta += increment
            if self.initial_window + stream.window_delta > frames.WINDOW_BYTES_MAX:
                raise StreamFaultError(ErrorCode.FLOW_CONTROL_ERROR, "the stream's window overflows")
            if stream.queue:
                self.enqueue(stream)

    def apply_settings(self, settings: list[tuple[int, int]]) -> None:
        """Apply the peer's settings, which the caller then acknowledges.  Those that do not concern us are ignored."""
        # Only the last value of each setting counts.  Updating all streams for every repetition would allow a cheap
        # attack.
        for name, value in dict(settings).items():
            if name == frames.SETTINGS_MAX_FRAME_SIZE:
                self.frame_bytes_max = min(value, WRITE_BYTES_MAX)  # larger messages alternate with others
            elif name == frames.SETTINGS_INITIAL_WINDOW_SIZE:
                self._change_initial_window(value)
        # A smaller table counts even if a later value restores its size.
        if any(name == frames.SETTINGS_HEADER_TABLE_SIZE and value < _TABLE_BYTES_DEFAULT for name, value in settings):
            self._write()  # these frames precede the acknowledgement
            self._owes_table_size = True
        self._update_small_bytes_max()

    def _change_initial_window(self, size: int) -> None:
        self.initial_window = size
        for stream in self.streams.values():
            if stream.queue:
                self.enqueue(stream)

    def _update_small_bytes_max(self) -> None:
        self.small_bytes_max = min(self.initial_window, self.frame_bytes_max) if self.writable else -1

    def _pump(self) -> None:
        """Send one frame of each pending stream in turn, as long as the connection's window and the socket allow."""
        pending = self.pending
        collected = written = 0
        while pending and self.writable and self.send_window > 0:
            if written >= TURN_BYTES_MAX:
                self.schedule_flush()  # continue in the next turn
                break
            stream = pending.popleft()
            room = min(self.send_window, self.initial_window + stream.window_delta, self.frame_bytes_max)
            if room <= 0 or not stream.queue:
                stream.is_pending = False
                continue
            collected += stream.send_queued(room)
            if stream.queue:
                pending.append(stream)
            else:
                stream.is_pending = False
                if not stream.unsent_bytes:  # others may wait for their compression
                    stream.drained()
            if collected >= WRITE_BYTES_MAX:
                self._write()
                written += collected
                collected = 0

    def _write(self) -> None:
        chunk = b"".join(self.out)
        self.out.clear()
        self.written_bytes += len(chunk)
        if self._owes_table_size and (confirming := frames.with_empty_table(chunk)) is not None:
            chunk, self._owes_table_size = confirming, False
        if not self.ended and not self.transport.is_closing():
            self.transport.write(chunk)
