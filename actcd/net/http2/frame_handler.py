"""Handles each kind of frame off the hot path (RFC 9113, section 6), also on closed streams.

Harmless violations that grpc-go's server tolerates are tolerated, too; docs/internals/http2.md lists them.
Owns the receiving half of a connection: header blocks, receive windows and flood protection.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.net.http2 import flood_protection as guard
from actcd.net.http2 import frames
from actcd.net.http2.compression import Compressor
from actcd.net.http2.frames import ConnectionFaultError, ErrorCode, StreamFaultError
from actcd.net.http2.headers import FLOOD_FACTOR, Decoded, HeaderBlockCache, HeaderDecoder, decode_string
from actcd.net.http2.lifecycle import CANCELED, ConnectionLifecycle
from actcd.net.http2.open_stream import open_stream, refuse_oversized
from actcd.net.http2.request import Request, check_trailers, parse_timeout_s
from actcd.net.http2.stream import STREAM_WINDOW_BYTES, WIDE_WINDOW_BYTES, Http2Stream
from actcd.net.rpc import Status

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.server_state import ServerState
    from actcd.net.transport import Transport

CONNECTION_WINDOW_BYTES: Final = 16 * 1024 * 1024
"""Receive window of all streams of a connection together."""

BUFFERED_BYTES_MAX: Final = 256 << 20
"""Maximum size of a connection's undelivered requests, apart from those with a reservation (uploads.py).  A stream that
exceeds it is reset."""

NARROWED_FROM_BYTES: Final = 8 << 20
"""Wide windows are taken back when the undelivered requests exceed this.  The client learns that before the
connection's window is extended again, so at most CONNECTION_WINDOW_BYTES more arrive through them."""

TIMEOUTS_MAX: Final = 4096
"""Most decoded `grpc-timeout` values that a listener caches."""


class FrameHandler(ConnectionLifecycle):
    """The receiving half of a connection; Http2Connection adds the read buffer and the hot path."""

    def __init__(self, server: ServerState, transport: Transport) -> None:
        super().__init__(server, transport)
        limits = server.limits
        self.block_cache: HeaderBlockCache[Request] = HeaderBlockCache()
        self.ids_skipped = False
        self.receive_window = CONNECTION_WINDOW_BYTES
        self.buffered_bytes = 0
        self.stream_window_min = 0
        """The lowest legal value of a stream's receive window; negative once the windows have been wide."""
        self._is_wide = False
        self.compressor = Compressor()
        self.unfinished_block: tuple[int, int, bytearray] | None = None
        self._decoder = HeaderDecoder(limits.header_list_bytes_max)
        self.timeout_s = 0.0
        """The timeout of the latest call that had one."""
        self.earlier_stream_id = 0
        """Id of the last stream that was opened before the latest read."""
        self._timeouts = server.timeouts
        self._is_secure = transport.get_extra_info("ssl_object") is not None
        self._written_at_settings = 0
        self._flood_tokens = guard.TokenBucket(self.last_read_s)
        self._ping_strikes = guard.PingStrikes(limits.keepalive_min_time_s)
        settings = {
            frames.SETTINGS_HEADER_TABLE_SIZE: 0,
            frames.SETTINGS_INITIAL_WINDOW_SIZE: STREAM_WINDOW_BYTES,
            frames.SETTINGS_MAX_HEADER_LIST_SIZE: limits.header_list_bytes_max,
        }
        if limits.concurrent_streams_max < 0xFFFFFFFF:
            settings[frames.SETTINGS_MAX_CONCURRENT_STREAMS] = limits.concurrent_streams_max
        self.out.append(frames.settings_frame(settings))
        increment = CONNECTION_WINDOW_BYTES - frames.WINDOW_BYTES_DEFAULT
        self.out.append(frames.window_update_frame(0, increment))
        self.schedule_flush()

    def dispatch(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        """Handle one frame.  Raises StreamFaultError or ConnectionFaultError if the peer violated the protocol."""
        if self.unfinished_block is not None and kind != frames.CONTINUATION:
            raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "header block interrupted")
        if self.greeted_at_s is None and kind != frames.SETTINGS:
            raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "first frame is not SETTINGS")
        if kind < len(_HANDLERS):
            _HANDLERS[kind](self, flags, stream_id, payload)
        else:
            self.charge(guard.USELESS_COST)

    def charge(self, cost: int) -> None:
        """Take *cost* tokens from the peer; without enough tokens the connection ends."""
        if not self._flood_tokens.spend(cost, self.last_read_s):
            raise ConnectionFaultError(ErrorCode.ENHANCE_YOUR_CALM, "too many useless frames")

    def grant(self) -> None:
        """Extend the connection's receive window once half of it is used.  The streams' windows limit the memory."""
        if self.receive_window < CONNECTION_WINDOW_BYTES // 2:
            self.out.append(frames.window_update_frame(0, CONNECTION_WINDOW_BYTES - self.receive_window))
            self.receive_window = CONNECTION_WINDOW_BYTES

    def widen_windows(self) -> None:
        """Enlarge the windows of all streams, because one has run short, unless requests are piling up."""
        if not self._is_wide and self.buffered_bytes < WIDE_WINDOW_BYTES:
            self.stream_window_min = STREAM_WINDOW_BYTES - WIDE_WINDOW_BYTES
            self._announce_window(WIDE_WINDOW_BYTES)

    def _announce_window(self, size_bytes: int) -> None:
        self._is_wide = size_bytes == WIDE_WINDOW_BYTES
        self.out.append(frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: size_bytes}))

    def find_timed(self, block: bytes) -> tuple[Request, float] | None:
        """Look up a block that is cached with any `grpc-timeout`; return its request and this timeout in seconds."""
        found = self.block_cache.find_timed(block)
        if found is None:
            return None
        request, raw = found
        timeout_s = self._timeouts.get(raw)
        if timeout_s is None:
            parsed = parse_timeout_s(decode_string(raw))
            if isinstance(parsed, Status) or parsed <= 0:
                return None
            if len(self._timeouts) >= TIMEOUTS_MAX:
                self._timeouts.clear()
            timeout_s = self._timeouts[raw] = parsed
        return request, timeout_s

    def _data(self, flags: int, stream_id: int, payload: bytes) -> None:
        self.receive_window -= len(payload)
        body = frames.unpad(payload, flags & frames.PADDED) if flags & frames.PADDED else payload
        ended = bool(flags & frames.END_STREAM)
        if not body and not ended:
            self.charge(guard.USELESS_COST)
        stream = self._stream(stream_id)
        if stream is not None:
            stream.take(len(payload), len(body), ended)
            stream.remote_open = not ended
            before_bytes = self.buffered_bytes
            stream.receive(body, ended)
            if self._is_wide and self.buffered_bytes > NARROWED_FROM_BYTES:
                self._announce_window(STREAM_WINDOW_BYTES)
            limit_bytes = BUFFERED_BYTES_MAX + self.uploads.reserved_bytes
            if self.buffered_bytes > max(before_bytes, limit_bytes) and not self.uploads.is_unfinished(stream):
                self.reset(stream_id, ErrorCode.ENHANCE_YOUR_CALM, CANCELED)

    def _headers(self, flags: int, stream_id: int, payload: bytes) -> None:
        if not stream_id & 1:
            raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "HEADERS on a stream with an even id")
        if flags & (frames.PADDED | frames.PRIORITIZED):
            payload = frames.unpad(payload, flags)
        if flags & frames.END_HEADERS:
            self._block(flags, stream_id, payload)
        else:
            self.unfinished_block = (stream_id, flags, bytearray(payload))
            self.block_since_s = self.last_read_s
            self.check_at(self.last_read_s + self.server.limits.header_timeout_s)

    def _continuation(self, flags: int, stream_id: int, payload: bytes) -> None:
        if self.unfinished_block is None or self.unfinished_block[0] != stream_id:
            raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "CONTINUATION without HEADERS")
        self.charge(guard.USELESS_COST)
        _, headers_flags, block = self.unfinished_block
        block += payload
        if len(block) > FLOOD_FACTOR * self.server.limits.header_list_bytes_max:
            raise ConnectionFaultError(ErrorCode.ENHANCE_YOUR_CALM, "header block too large")
        if flags & frames.END_HEADERS:
            self.unfinished_block = None
            self.block_since_s = None
            self._block(headers_flags, stream_id, bytes(block))

    def _block(self, flags: int, stream_id: int, block: bytes) -> None:
        ended = bool(flags & frames.END_STREAM)
        if stream_id <= self.last_stream_id:
            self._trailers(stream_id, self._decode(block), ended)
            return
        if stream_id > self.last_stream_id + 2:
            self.ids_skipped = True
        self.last_stream_id = stream_id
        found = self._find(block) or self.decode_new(block)
        if self.goaway_id is not None:
            self.remember_reset(stream_id)
            return
        if len(self.streams) >= self.streams_max:
            raise StreamFaultError(ErrorCode.REFUSED_STREAM, "too many streams")
        if found is None:
            self.charge(guard.OVERSIZED_COST)
            refuse_oversized(self, stream_id, ended)
        else:
            self.open_stream(stream_id, found[0], found[1], ended)

    def open_stream(self, stream_id: int, request: Request, timeout_s: float | Status | None, ended: bool) -> None:
        open_stream(self, stream_id, request, timeout_s, ended)

    def _find(self, block: bytes) -> tuple[Request, float | None] | None:
        request = self.block_cache.whole.get(block)
        return self.find_timed(block) if request is None else (request, None)

    def decode_new(self, block: bytes) -> tuple[Request, float | Status | None] | None:
        """Decode a new block, and cache it if it can be reused; None if its header list is too large."""
        decoded = self._decode(block)
        if decoded.size_bytes > self.server.limits.header_list_bytes_max:
            return None
        request = Request(decoded.fields, self.server.routes, decoded.size_bytes)
        timeout_s: float | Status | None = None
        for name, value in decoded.fields:
            if name == b"grpc-timeout":
                timeout_s = parse_timeout_s(value)
        if not decoded.changed_table and (decoded.timeout_at >= 0 or timeout_s is None):
            self.block_cache.remember(block, decoded, request)
        return request, timeout_s

    def _decode(self, block: bytes) -> Decoded:
        decoded = self._decoder.decode(block)
        if decoded.resized_table:
            self.block_cache.clear()
        elif decoded.changed_table:
            self.block_cache.table_changed()
        return decoded

    def _trailers(self, stream_id: int, decoded: Decoded, ended: bool) -> None:
        stream = self.streams.get(stream_id)
        if stream is None:
            if stream_id in self.reset_ids:
                return
            code = ErrorCode.PROTOCOL_ERROR if self.ids_skipped else ErrorCode.STREAM_CLOSED
            raise ConnectionFaultError(code, "HEADERS on a closed stream")
        if not stream.remote_open:
            raise StreamFaultError(ErrorCode.STREAM_CLOSED, "HEADERS after END_STREAM")
        check_trailers(decoded.fields)
        if not ended:
            raise StreamFaultError(ErrorCode.PROTOCOL_ERROR, "trailers without END_STREAM")
        stream.take(0, 0, ended=True)
        stream.remote_open = False
        stream.receive(b"", ended=True)

    def _priority(self, _flags: int, stream_id: int, payload: bytes) -> None:
        if stream_id == 0:
            raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "PRIORITY on stream 0")
        if len(payload) != 5:
            raise StreamFaultError(ErrorCode.FRAME_SIZE_ERROR, "PRIORITY of a wrong length")
        self.charge(guard.USELESS_COST)

    def _rst_stream(self, _flags: int, stream_id: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise ConnectionFaultError(ErrorCode.FRAME_SIZE_ERROR, "RST_STREAM of a wrong length")
        if stream_id == 0:
            raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "RST_STREAM on stream 0")
        if stream_id > self.last_stream_id:
            self.charge(guard.USELESS_COST)
        stream = self.streams.get(stream_id)
        if stream is not None:
            if stream_id > self.earlier_stream_id and not stream.headers_sent:
                self.charge(guard.RESET_COST)
            self.abandon(stream, CANCELED)

    def _settings(self, flags: int, stream_id: int, payload: bytes) -> None:
        if stream_id != 0:
            raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "SETTINGS on a stream")
        if flags & frames.ACK:
            if payload:
                raise ConnectionFaultError(ErrorCode.FRAME_SIZE_ERROR, "SETTINGS acknowledgement with a payload")
            self.charge(guard.USELESS_COST)
            return
        if self.written_bytes < self._written_at_settings + guard.SETTINGS_FREE_AFTER_BYTES:
            self.charge(guard.SETTINGS_COST + len(self.streams) // guard.STREAMS_PER_SETTINGS_COST)
        self._written_at_settings = self.written_bytes
        self.apply_settings(frames.parse_settings(payload))
        self.out.append(frames.SETTINGS_ACK)
        if self.greeted_at_s is None:
            self.settings_received()

    def _push_promise(self, _flags: int, _stream_id: int, _payload: bytes) -> None:
        raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "PUSH_PROMISE from a client")

    def _ping(self, flags: int, stream_id: int, payload: bytes) -> None:
        if stream_id != 0:
            raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "PING on a stream")
        if len(payload) != 8:
            raise ConnectionFaultError(ErrorCode.FRAME_SIZE_ERROR, "PING of a wrong length")
        if flags & frames.ACK:
            self.charge(guard.USELESS_COST)
            self.pong(payload)
            return
        self.out.append(frames.frame(frames.PING, frames.ACK, 0, payload))
        data_sent, self.data_sent_since_ping = self.data_sent_since_ping, False
        if self._is_secure:  # etcd answers any number of pings there
            self.charge(0 if data_sent else guard.USELESS_COST)
        elif not self._ping_strikes.pinged(self.last_read_s, data_sent=data_sent, streams_open=bool(self.streams)):
            raise ConnectionFaultError(ErrorCode.ENHANCE_YOUR_CALM, "too_many_pings")

    def _goaway(self, _flags: int, stream_id: int, payload: bytes) -> None:
        if stream_id != 0 or len(payload) < 8:
            code = ErrorCode.PROTOCOL_ERROR if stream_id else ErrorCode.FRAME_SIZE_ERROR
            raise ConnectionFaultError(code, "GOAWAY on a stream or too short")
        # The client opens no more streams and closes the connection when its own are done, so there is nothing to do.
        self.charge(guard.USELESS_COST)

    def _window_update(self, _flags: int, stream_id: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise ConnectionFaultError(ErrorCode.FRAME_SIZE_ERROR, "WINDOW_UPDATE of a wrong length")
        if stream_id > self.last_stream_id:
            self.charge(guard.USELESS_COST)
        else:
            self.apply_window_update(stream_id, frames.parse_uint31(payload))

    def _stream(self, stream_id: int) -> Http2Stream | None:
        """Return the stream of a DATA frame; None if we have reset it, or it was never opened."""
        stream = self.streams.get(stream_id)
        if stream is not None:
            return stream
        if stream_id == 0:
            raise ConnectionFaultError(ErrorCode.PROTOCOL_ERROR, "DATA on stream 0")
        if stream_id > self.last_stream_id:
            self.charge(guard.USELESS_COST)
            return None
        if stream_id in self.reset_ids:
            self.reset_ids[stream_id] += 1
            self.charge(guard.USELESS_COST if self.reset_ids[stream_id] > guard.LATE_FRAMES_FREE else 0)
            return None
        raise StreamFaultError(ErrorCode.STREAM_CLOSED, "DATA on a closed stream")


# Functions of the class, not bound methods of each connection.  Those would be reference cycles: closed connections
# would stay in memory until the garbage collector frees thousands of them in one pause, while all clients wait.
_HANDLERS: Final[tuple[Callable[[FrameHandler, int, int, bytes], None], ...]] = (
    FrameHandler._data,  # noqa: SLF001 - its own module, here and below
    FrameHandler._headers,  # noqa: SLF001
    FrameHandler._priority,  # noqa: SLF001
    FrameHandler._rst_stream,  # noqa: SLF001
    FrameHandler._settings,  # noqa: SLF001
    FrameHandler._push_promise,  # noqa: SLF001
    FrameHandler._ping,  # noqa: SLF001
    FrameHandler._goaway,  # noqa: SLF001
    FrameHandler._window_update,  # noqa: SLF001
    FrameHandler._continuation,  # noqa: SLF001
)
