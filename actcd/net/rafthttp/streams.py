"""The two ends of a stream between members.

The receiver dials: its IncomingStream sends the request and reads messages from the response's body.  The sender takes
the connection over from its listener: its OutgoingStream writes the response's head and then one chunk per batch.  Both
are used on one event loop, and their owner (see peer.py) enforces the timeouts.
"""

from __future__ import annotations

import asyncio
from collections import deque
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, override

from actcd.core.secret import shown_beginning
from actcd.net.http1.chunks import BodyFault, chunk
from actcd.net.http1.response_reader import ResponseReader
from actcd.net.rafthttp.causes import cause_of
from actcd.net.transport import Receiver, Transport

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.core.raft.messages import Message
    from actcd.net.rafthttp.stream_codec import FrameDecoder, FrameEncoder

UNSENT_BYTES_MAX: Final = 64 << 20
"""With more unsent bytes than this the peer is considered not to read, and further messages are dropped."""

PIECE_BYTES: Final = 128 << 10
"""Larger batches are written in pieces of this size, so that their progress on a thin link can be seen."""

REFUSAL_BYTES_MAX: Final = 4096
"""Longest text of a rejection that is kept."""

_OK: Final = int(HTTPStatus.OK)


class IncomingStream(Receiver):
    """Receives the messages of one peer."""

    def __init__(self, request: bytes, decoder: FrameDecoder, receive: Callable[[Sequence[Message]], None]) -> None:
        """Call *receive* with the messages of each read, on the event loop's thread."""
        self.opened = asyncio.Event()
        """Set when the peer has accepted the stream, or the connection has ended."""
        self.closed = asyncio.Event()
        self.fault = ""
        """Reason for the end of the connection."""
        self.received_bytes = 0
        self._request = request
        self._decoder = decoder
        self._receive = receive
        self._reader = ResponseReader()
        self._refusal = b""
        self._transport: Transport | None = None

    @property
    def status(self) -> int:
        """Status of the response; 0 while there is none."""
        return self._reader.status

    @property
    def headers(self) -> dict[str, str]:
        return self._reader.headers

    @property
    def refusal(self) -> str:
        """Text of a response that rejects the stream."""
        return shown_beginning(self._refusal, REFUSAL_BYTES_MAX // 2).decode(errors="replace").strip()

    def close(self, fault: str) -> None:
        """Close the connection immediately, for the reason *fault*."""
        self.fault = self.fault or fault
        if self._transport is not None:
            self._transport.abort()

    def pause(self) -> None:
        """Stop reading until resume()."""
        if self._transport is not None and not self._transport.is_closing():
            self._transport.pause_reading()

    def resume(self) -> None:
        if self._transport is not None and not self._transport.is_closing():
            self._transport.resume_reading()

    @override
    def connection_made(self, transport: Transport) -> None:
        self._transport = transport
        transport.write(self._request)

    @override
    def data_received(self, data: bytes) -> None:
        self.received_bytes += len(data)
        had_head = self._reader.status != 0
        try:
            body = self._reader.feed(data)
            if not self._reader.status:
                return
            if self._reader.status == _OK:
                if not had_head:
                    self.opened.set()
                messages = self._decoder.feed(body) if body else []
            else:
                self._refusal = (self._refusal + body)[:REFUSAL_BYTES_MAX]
                messages = []
        except (BodyFault, ValueError) as error:
            self.close(str(error))
            return
        if messages:
            self._receive(messages)
        if self._reader.done:
            self.close("the peer ended the stream")

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self.fault = self.fault or cause_of(exc)
        self.opened.set()
        self.closed.set()


class OutgoingStream(Receiver):
    """Sends messages to one peer."""

    def __init__(
        self, headers: Sequence[tuple[str, str]], encoder: FrameEncoder, on_lost: Callable[[OutgoingStream], None]
    ) -> None:
        self.sent_bytes = 0
        self._headers = headers
        self._encoder = encoder
        self._on_lost = on_lost
        self._transport: Transport | None = None
        self._stalled_since_s: float | None = None
        """Since when the transport has accepted no piece; None while it does."""
        self._pieces: deque[bytes] = deque()
        self._unsent_bytes = 0
        self._loop = asyncio.get_running_loop()

    def send(self, messages: Sequence[Message]) -> bool:
        """Send *messages*; return False if they were dropped because the peer does not read or has disconnected."""
        transport = self._transport
        if transport is None or transport.is_closing() or self._unsent_bytes > UNSENT_BYTES_MAX:
            return False
        self._write(transport, b"".join([self._encoder.encode(message) for message in messages]))
        return True

    def send_heartbeat(self, timeout_s: float) -> None:
        """Send a heartbeat, or close the connection if the peer has read nothing for *timeout_s*."""
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        if self._stalled_since_s is not None and self._loop.time() - self._stalled_since_s > timeout_s:
            transport.abort()
        elif self._stalled_since_s is None:
            self._write(transport, self._encoder.heartbeat())

    def close(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    @override
    def connection_made(self, transport: Transport) -> None:
        self._transport = transport
        transport.set_write_buffer_limits(PIECE_BYTES // 2, PIECE_BYTES // 8)
        lines = ["HTTP/1.1 200 OK", *(f"{name}: {value}" for name, value in self._headers)]
        lines += ["Transfer-Encoding: chunked", "", ""]
        transport.write("\r\n".join(lines).encode())

    def data_received(self, data: bytes) -> None:
        """Close the connection: a peer sends nothing after its request.  Called by the transport."""
        if data:
            self.close()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self._on_lost(self)

    @override
    def pause_writing(self) -> None:
        self._stalled_since_s = self._loop.time()

    @override
    def resume_writing(self) -> None:
        self._stalled_since_s = None
        self._loop.call_soon(self._write_pieces)

    def _write(self, transport: Transport, data: bytes) -> None:
        self.sent_bytes += len(data)
        if 0 < len(data) <= PIECE_BYTES and not self._unsent_bytes and self._stalled_since_s is None:
            transport.write(chunk(data))
            return
        self._unsent_bytes += len(data)
        for start in range(0, len(data), PIECE_BYTES):
            self._pieces.append(data[start : start + PIECE_BYTES])
        self._write_pieces()

    def _write_pieces(self) -> None:
        transport = self._transport
        assert transport is not None, "not connected"
        while self._pieces and self._stalled_since_s is None and not transport.is_closing():
            piece = self._pieces.popleft()
            self._unsent_bytes -= len(piece)
            transport.write(chunk(piece))
