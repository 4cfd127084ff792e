"""The HTTP/2 connection to grpcio, which carries the calls of all clients of a listener.

A connection for each client would take two more descriptors, and two more system calls for each of its requests.
No client can end the link, because it chooses only the bytes within DATA frames.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from typing import TYPE_CHECKING, Final

from actcd.net import supervision
from actcd.net.grpcio.relayed_stream import RESPONSE_WINDOW_BYTES, RelayedStream
from actcd.net.http2 import frames
from actcd.net.http2.headers import encode_literal
from actcd.net.rpc import Code, Status

if TYPE_CHECKING:
    import socket

    from actcd.net.grpcio.relay import Relay
    from actcd.net.http2.request import Request
    from actcd.net.server_state import ServerState

WINDOW_BYTES: Final = 1 << 20
"""The link's window in each direction.  It is small, because a short call waits behind that many bytes."""
RESETS_A_TURN: Final = 16
"""Streams that are cancelled in one turn.  All calls wait behind the events that resets cause in grpcio's queue."""
WAITING_RESETS_PER_EXTRA: Final = 1000
"""The number of waiting resets that adds one to RESETS_A_TURN, so that their queue cannot grow without a bound."""
BROKEN: Final = Status(Code.UNAVAILABLE, "grpcio has ended the call")

_HEADER_BYTES: Final = frames.FRAME_HEADER.size
_GOAWAY_TEXT_AT: Final = 8
"""The text of a GOAWAY frame follows a stream id and an error code."""

_pack: Final = frames.FRAME_HEADER.pack
_unpack: Final = frames.FRAME_HEADER.unpack_from


class Link:
    """A client of grpcio on the non-blocking socket *connected*, which it closes."""

    def __init__(self, server: ServerState, connected: socket.socket) -> None:
        self._server = server
        self._socket = connected
        self._loop = asyncio.get_running_loop()
        self._streams: dict[int, RelayedStream] = {}
        self._pending: OrderedDict[Relay, dict[RelayedStream, None]] = OrderedDict()
        """The streams with input to send.  Their connections alternate, and so do the streams of each."""
        self._next_id = 1
        self._window = frames.WINDOW_BYTES_DEFAULT
        """The bytes of requests that grpcio accepts now, on all streams together."""
        self._initial_window = frames.WINDOW_BYTES_DEFAULT
        """The same for each new stream."""
        self._ungranted_bytes = 0
        """The bytes of responses since the last window update to grpcio."""
        self._out: list[bytes] = []
        """The frames for the next write."""
        self._resets: deque[bytes] = deque()
        """The RST_STREAM frames of streaming calls that wait for their turn (RESETS_A_TURN)."""
        self._buffer = memoryview(bytearray(512 << 10))
        self._rest = b""
        """The start of a frame whose end has not arrived."""
        self._block = b""
        """The start of a header block that continues in further frames."""
        self._block_is_last = False
        """Whether that block ends its stream."""
        self._is_scheduled = False
        """Whether `flush` will be called."""
        self._is_full = False
        """Whether the socket has refused a part of the last write."""
        self.is_closed = False
        # Without HPACK's table, grpcio's header blocks are valid on any client's connection.
        settings = {frames.SETTINGS_HEADER_TABLE_SIZE: 0, frames.SETTINGS_INITIAL_WINDOW_SIZE: RESPONSE_WINDOW_BYTES}
        self.send(frames.PREFACE + frames.settings_frame(settings))
        self.send(frames.window_update_frame(0, WINDOW_BYTES - frames.WINDOW_BYTES_DEFAULT))
        self._loop.add_reader(connected, supervision.run, self.abort, self._read)

    @property
    def takes_calls(self) -> bool:
        """False after a billion calls, when the link has no stream ids left.  It closes after its last stream."""
        return not self.is_closed and self._next_id <= frames.STREAM_ID_MAX

    def add(self, stream: RelayedStream) -> None:
        stream.link = self
        stream.link_id = self._next_id
        self._next_id += 2
        self._streams[stream.link_id] = stream
        block = encode_literal(b":authority", stream.number) + _block_of(stream.request)
        self.send(frames.frame(frames.HEADERS, frames.END_HEADERS, stream.link_id, block))
        self.enqueue(stream)

    def remove(self, stream: RelayedStream) -> None:
        del self._streams[stream.link_id]
        if not self._streams and not self.takes_calls:
            self.abort()

    def abort(self) -> None:
        """Close the link, and fail its calls."""
        if not self.is_closed:
            self.is_closed = True
            self._loop.remove_reader(self._socket)
            self._loop.remove_writer(self._socket)
            self._socket.close()
            self._pending.clear()
            self._resets.clear()
            for stream in list(self._streams.values()):
                stream.abort(BROKEN)

    # -- to grpcio -----------------------------------------------------------------------------------------------------

    def send(self, frame: bytes) -> None:
        self._out.append(frame)
        self._schedule()

    def reset(self, stream: RelayedStream) -> None:
        """Cancel the call in grpcio.  A unary call's reset does not wait, because it may still save its work."""
        frame = frames.reset_frame(stream.link_id, frames.ErrorCode.CANCEL)
        if stream.request.unary is None:
            self._resets.append(frame)
        else:
            self._out.append(frame)
        self._schedule()

    def enqueue(self, stream: RelayedStream) -> None:
        self._pending.setdefault(stream.relay, {})[stream] = None
        self._schedule()

    def send_data(self, stream: RelayedStream, payload: bytes, flags: int) -> None:
        self._window -= len(payload)
        stream.link_window_delta -= len(payload)
        self._out.append(_pack(len(payload) << 8 | frames.DATA, flags, stream.link_id))
        self._out.append(payload)

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            self._server.flush_later(self)

    def flush(self) -> None:
        self._is_scheduled = False
        if self._is_full or self.is_closed:
            return
        end_window = max(self._window - WINDOW_BYTES, 0)  # grpcio enlarges its window for large messages
        while self._pending and self._window > end_window:
            relay, streams = self._pending.popitem(last=False)
            stream = next(iter(streams))
            del streams[stream]
            room_bytes = max(min(self._window, self._initial_window + stream.link_window_delta), 0)
            if not stream.done and stream.send_input(self, room_bytes) and room_bytes:
                streams[stream] = None
            if streams:
                self._pending[relay] = streams
        self._queue_some_resets()
        if self._out:
            self._write(b"".join(self._out))
        if self._resets or (self._pending and self._window):
            self._schedule()

    def _queue_some_resets(self) -> None:
        waiting_count = len(self._resets)
        allowed_count = RESETS_A_TURN + waiting_count // WAITING_RESETS_PER_EXTRA
        for _ in range(min(waiting_count, allowed_count)):
            self._out.append(self._resets.popleft())

    def _write(self, data: bytes) -> None:
        self._out.clear()
        try:
            data = data[self._socket.send(data) :]
        except BlockingIOError:
            pass
        except OSError as error:
            self._fail(str(error))
            return
        if data:
            self._out.append(data)
            self._is_full = True
            self._loop.add_writer(self._socket, supervision.run, self.abort, self._write_rest)

    def _write_rest(self) -> None:
        self._is_full = False
        self._loop.remove_writer(self._socket)
        self._write(b"".join(self._out))
        self._schedule()

    def _fail(self, reason: str) -> None:
        self._server.log_dropped("grpcio", reason)
        self.abort()

    # -- from grpcio ---------------------------------------------------------------------------------------------------

    def _read(self) -> None:
        buffer = self._buffer
        rest_bytes = len(self._rest)
        buffer[:rest_bytes] = self._rest
        try:
            size_bytes = self._socket.recv_into(buffer[rest_bytes:])
        except BlockingIOError:
            return
        except OSError:
            size_bytes = 0
        if not size_bytes:
            self._fail("the link is closed")
            return
        self._rest = self._take_frames(buffer[: rest_bytes + size_bytes])
        if self._ungranted_bytes >= WINDOW_BYTES // 4:
            self.send(frames.window_update_frame(0, self._ungranted_bytes))
            self._ungranted_bytes = 0
        self._server.flush_alone()

    def _take_frames(self, data: memoryview) -> bytes:
        """Handle the complete frames in *data*, and return the rest.  Each payload is copied once."""
        size_bytes = len(data)
        at = 0
        head: int
        stream_id: int
        while at + _HEADER_BYTES <= size_bytes:
            head, flags, stream_id = _unpack(data, at)
            kind = head & 0xFF
            end = at + _HEADER_BYTES + (head >> 8)
            if end > size_bytes:
                break
            payload = bytes(data[at + _HEADER_BYTES : end])
            if stream_id:
                self._stream_frame(kind, flags, self._streams.get(stream_id), payload)
            else:
                self._link_frame(kind, flags, payload)
            at = end
        return bytes(data[at:])

    def _stream_frame(self, kind: int, flags: int, stream: RelayedStream | None, payload: bytes) -> None:
        if kind == frames.DATA:
            self._ungranted_bytes += len(payload)
        if stream is None:
            return
        if kind == frames.DATA:
            stream.pass_data(payload)
        elif kind == frames.WINDOW_UPDATE:
            stream.link_window_delta += frames.parse_uint31(payload)
            self.enqueue(stream)
        elif kind == frames.RST_STREAM:
            stream.abort(BROKEN)
        elif kind in (frames.HEADERS, frames.CONTINUATION):
            if kind == frames.HEADERS:
                self._block = b""
                self._block_is_last = bool(flags & frames.END_STREAM)
            self._block += payload
            if flags & frames.END_HEADERS:
                stream.pass_headers(self._block, self._block_is_last)

    def _link_frame(self, kind: int, flags: int, payload: bytes) -> None:
        if kind == frames.WINDOW_UPDATE:
            self._window += frames.parse_uint31(payload)
            if self._pending:
                self._schedule()
        elif kind == frames.PING:
            self.send(frames.frame(frames.PING, frames.ACK, 0, payload))
        elif kind == frames.GOAWAY:
            self._fail(payload[_GOAWAY_TEXT_AT:].decode(errors="replace"))
        elif kind == frames.SETTINGS and not flags & frames.ACK:
            settings = dict(frames.parse_settings(payload))
            self._initial_window = settings.get(frames.SETTINGS_INITIAL_WINDOW_SIZE, self._initial_window)
            self.send(frames.SETTINGS_ACK)
            for stream in self._streams.values():
                self.enqueue(stream)


def _block_of(request: Request) -> bytes:
    """Return the fields that grpcio needs.  Services take the metadata from *request* itself."""
    if not request.relayed_block:
        fields = {
            ":method": "POST",
            ":scheme": "http",
            ":path": request.path,
            "content-type": "application/grpc",
            "te": "trailers",
        }
        if request.encoding != "identity":
            fields["grpc-encoding"] = request.encoding
        request.relayed_block = b"".join(
            [encode_literal(name.encode(), text.encode()) for name, text in fields.items()]
        )
    return request.relayed_block
