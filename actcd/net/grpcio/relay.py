"""An HTTP/2 connection whose calls grpcio serves.

The first request decides.  If it is not gRPC, as from curl or a browser, this stays an ordinary Http2Connection.
Otherwise it gets a link to grpcio, and relays the frames of its streams in both directions.  Messages and flow control
are then grpcio's.  Pings, timeouts, the check of headers and the graceful stop remain those of the base classes.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Final

from actcd.net.grpcio.link import Link
from actcd.net.grpcio.relayed_stream import RelayedStream
from actcd.net.http2 import frames
from actcd.net.http2.connection import Http2Connection
from actcd.net.http2.frames import FRAME_HEADER, ErrorCode, StreamFaultError
from actcd.net.http2.stream import WIDE_WINDOW_BYTES
from actcd.net.http2.writer import WRITE_BYTES_MAX
from actcd.net.rpc import Status

if TYPE_CHECKING:
    import asyncio

    from actcd.net.grpcio.admission import Admission
    from actcd.net.grpcio.link import Links
    from actcd.net.http2.request import Request
    from actcd.net.server_state import ServerState

WAITING_BYTES_MAX: Final = 2 * WIDE_WINDOW_BYTES
"""The client is not read while more of its input waits for grpcio."""


class Relay(Http2Connection):
    """Announces grpcio's windows of WIDE_WINDOW_BYTES from the start, so that a first large call loses no time."""

    def __init__(self, links: Links, admission: Admission, server: ServerState, transport: asyncio.Transport) -> None:
        self.waiting: OrderedDict[RelayedStream, None] = OrderedDict()
        self._links = links
        self._admission = admission
        self._link: Link | None = None
        self._is_plain = self._is_greeted = self._is_backed_up = False
        self._expects_own_ack = True
        self._from_link = b""
        """The start of a frame, or of a header block, from grpcio."""
        self._unwritten_bytes = 0
        super().__init__(server, transport, WIDE_WINDOW_BYTES)
        self.widen_windows()
        self.caller = self.peername, self.common_name

    # -- from the client -----------------------------------------------------------------------------------------------

    def decode_new(self, block: bytes) -> tuple[Request, float | Status | None] | None:
        found = super().decode_new(block)
        if found is not None:
            found[0].quick = False  # the hot path would bypass open_stream
        return found

    def open_stream(self, stream_id: int, request: Request, timeout_s: float | Status | None, ended: bool) -> None:
        if not request.grpc:
            if self._link is not None:
                raise StreamFaultError(ErrorCode.HTTP_1_1_REQUIRED, "the connection serves gRPC")
            self._is_plain = True
        if self._is_plain or request.refusal or isinstance(timeout_s, Status) or timeout_s == 0.0:
            super().open_stream(stream_id, request, timeout_s, ended)
            return
        self.timeout_s = timeout_s or self.timeout_s
        stream = RelayedStream(self._link or self._open_link(), stream_id, request, timeout_s or 0.0, ended)
        self.streams[stream_id] = stream
        self.waiting[stream] = None

    def _open_link(self) -> Link:
        link = self._link = Link(self._links, self)
        # Without a table for grpcio's header blocks, ours can come between them.
        settings = {frames.SETTINGS_HEADER_TABLE_SIZE: 0, frames.SETTINGS_INITIAL_WINDOW_SIZE: self.initial_window}
        link.send(frames.PREFACE + frames.settings_frame(settings))
        if (increment := min(self.send_window, frames.WINDOW_BYTES_MAX) - frames.WINDOW_BYTES_DEFAULT) > 0:
            link.send(frames.window_update_frame(0, increment))
        self.receive_window += WIDE_WINDOW_BYTES - frames.WINDOW_BYTES_DEFAULT  # grpcio will announce these again
        return link

    def dispatch(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if self._link is not None and kind in (frames.DATA, frames.WINDOW_UPDATE) and self.unfinished_block is None:
            stream = self.streams.get(stream_id)
            if isinstance(stream, RelayedStream):
                stream.relay(kind, flags, payload)
                return
            if kind == frames.WINDOW_UPDATE and not stream_id:
                self._link.send(frames.frame(kind, flags, 0, payload))
                return
        super().dispatch(kind, flags, stream_id, payload)

    def acknowledge_settings(self) -> None:
        if self._link is None:
            super().acknowledge_settings()
        else:  # grpcio does, after its last frame for the old window
            self._link.send(frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: self.initial_window}))

    def grant(self) -> None:
        """Extend the connection's window by what grpcio has granted, and by the bytes that did not go to grpcio."""
        if self._is_plain:
            super().grant()
        elif self.receive_window < WIDE_WINDOW_BYTES:
            self.out.append(frames.window_update_frame(0, WIDE_WINDOW_BYTES - self.receive_window))
            self.receive_window = WIDE_WINDOW_BYTES

    def pass_calls(self, count_max: int) -> int:
        count, now_s = 0, self.server.now()
        while self.waiting and count < count_max:
            count += self.waiting.popitem(last=False)[0].pass_on(now_s)
        self._flush_link()
        return count

    # -- from grpcio ---------------------------------------------------------------------------------------------------

    def link_received(self, data: bytes) -> None:
        """Pass on the whole frames of streams, and handle those of the connection."""
        data = self._from_link + data
        start = end = at = 0  # the frames from start to end are for the client
        ended: list[int] = []
        head: int
        flags: int
        stream_id: int
        while at + 9 <= len(data) and not self.ended:
            head, flags, stream_id = FRAME_HEADER.unpack_from(data, at)
            kind, at = head & 0xFF, at + 9 + (head >> 8)
            if at > len(data):
                break
            if kind in (frames.HEADERS, frames.CONTINUATION) and not flags & frames.END_HEADERS:
                continue
            if not stream_id:
                self._pass_frames(data, start, end)
                self._link_frame(kind, flags, data[end + 9 : at])
                start = at
            elif kind == frames.RST_STREAM or data[end + 4] & frames.END_STREAM:  # the first frame of a block has it
                ended.append(stream_id)
            end = at
        self._pass_frames(data, start, end)
        self._from_link = data[end:]
        for stream_id in ended:
            if (stream := self.streams.get(stream_id)) is not None:
                self.forget(stream)
        self.schedule_flush()
        self._pace_link()

    def _pass_frames(self, data: bytes, start: int, end: int) -> None:
        if start < end:
            self.out.append(data[start:end])
            self._unwritten_bytes += end - start
            self.data_sent_since_ping = True

    def _link_frame(self, kind: int, flags: int, payload: bytes) -> None:
        assert self._link is not None
        if kind == frames.WINDOW_UPDATE:
            self.receive_window -= frames.parse_uint31(payload)
        elif kind == frames.PING:
            self._link.send(frames.frame(frames.PING, frames.ACK, 0, payload))
        elif kind == frames.GOAWAY:
            self.fail(ErrorCode.PROTOCOL_ERROR, payload[8:].decode(errors="replace"))
        elif kind == frames.SETTINGS and not flags & frames.ACK:
            self._link.send(frames.SETTINGS_ACK)
            self._is_greeted = True
        elif kind == frames.SETTINGS and self._expects_own_ack:
            self._expects_own_ack = False
        elif kind == frames.SETTINGS:
            self.out.append(frames.SETTINGS_ACK)

    # -- both directions -----------------------------------------------------------------------------------------------

    def flush(self) -> None:
        if self.waiting and self._is_greeted:
            self._admission.add(self)
        self._flush_link()
        self.grant()
        super().flush()
        self._unwritten_bytes = 0
        self._pace_link()

    def _flush_link(self) -> None:
        if self._link is not None:
            self._link.flush()
            if self._is_backed_up != (self.buffered_bytes + self._link.unsent_bytes > WAITING_BYTES_MAX):
                self._is_backed_up = not self._is_backed_up
                self.update_reading()

    def _pace_link(self) -> None:
        if self._link is not None:
            self._link.set_reading(self.writable and self._unwritten_bytes < 2 * WRITE_BYTES_MAX)

    def update_reading(self) -> None:
        if self._is_backed_up:
            self.transport.pause_reading()
        else:
            super().update_reading()

    def refuse(self, reason: str) -> None:
        """End a connection that cannot get its link.  The client may repeat its calls, because none has begun."""
        self.out.append(frames.goaway_frame(0, ErrorCode.REFUSED_STREAM, reason))
        self.server.log_dropped(self.peername, reason)
        self.close()

    def end_all(self, status: Status) -> None:
        super().end_all(status)
        link, self._link, self._is_backed_up = self._link, None, False
        if link is not None:
            link.close()
