"""Receives a snapshot, on a connection taken over after the head of POST /raft/snapshot.

The body consists of a length, the raft message that belongs to the snapshot, and the snapshot's file.  The file is
written to a sink piece by piece.  When it is complete, *arrived* is called with the message, and sends the response.
"""

from __future__ import annotations

import asyncio
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Protocol, override

from actcd.core.raft.messages import Message, MessageType
from actcd.net.http1.body import BodyReader
from actcd.net.http1.chunks import BodyFault
from actcd.net.http1.status_lines import PHRASES
from actcd.net.rafthttp.stream_codec import MessageDecoder
from actcd.net.transport import Receiver, Transport

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.net.http1.parser import Head

MESSAGE_BYTES_MAX: Final = 64 << 20
"""Longest raft message that is accepted before the file (etcd's limit)."""

UNSYNCED_BYTES_MAX: Final = 2 << 20
"""The transfer waits for the disk after this many bytes.  One sync of the whole file would hold up those of the log."""


class Sink(Protocol):
    """Destination of one snapshot's file.  No call follows *finish* or *discard*."""

    def write(self, piece: bytes) -> None:
        """Write the next piece.  Raises OSError."""

    def sync(self, then: Callable[[], None]) -> None:
        """Make the pieces durable in the background, and call *then*.  An error fails the next write."""

    def finish(self) -> None:
        """Complete the file."""

    def discard(self) -> None:
        """Remove the incomplete file; the rest will not arrive."""


class SnapshotHandler(Receiver):
    """The connection of one snapshot, from the body of its request to the response."""

    def __init__(
        self,
        head: Head,
        headers: Sequence[tuple[str, str]],
        open_sink: Callable[[Message], Sink],
        arrived: Callable[[Message, Sink, SnapshotHandler], None],
        timeout_s: float,
    ) -> None:
        """Call *open_sink* when the message is complete (OSError rejects the snapshot), *arrived* when the file is."""
        self._head = head
        self._headers = headers
        self._open_sink = open_sink
        self._arrived = arrived
        self._timeout_s = timeout_s
        self._body: BodyReader | None = None
        self._start = bytearray()
        self._message: Message | None = None
        self._sink: Sink | None = None
        self._unsynced_bytes = 0
        self._closed = False
        self._transport: Transport | None = None
        self._loop = asyncio.get_running_loop()
        self._deadline: asyncio.TimerHandle | None = None

    @override
    def connection_made(self, transport: Transport) -> None:
        self._transport = transport
        self._wait()
        try:
            self._body = BodyReader(self._head.headers)
        except BodyFault as fault:
            self.answer(HTTPStatus.BAD_REQUEST, str(fault))

    @override
    def data_received(self, data: bytes) -> None:
        if self._closed or self._body is None:
            return
        self._wait()
        try:
            self._take(self._body.feed(data))
            if self._body.done:
                self._complete()
            elif self._unsynced_bytes >= UNSYNCED_BYTES_MAX:
                self._sync()
        except (BodyFault, ValueError) as error:
            self.answer(HTTPStatus.BAD_REQUEST, str(error))
        except OSError as error:
            self.answer(HTTPStatus.INTERNAL_SERVER_ERROR, f"cannot store the snapshot: {error.strerror}")

    @override
    def eof_received(self) -> bool:
        return self._closed

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self._end()

    def answer(self, status: HTTPStatus, text: str) -> None:
        """Send a response with *status* and *text*, and close the connection.  Later responses are dropped."""
        transport = self._transport
        self._end()
        if transport is None or transport.is_closing():
            return
        lines = [f"HTTP/1.1 {status.value} {PHRASES[status]}", *(f"{name}: {value}" for name, value in self._headers)]
        body = b"" if status is HTTPStatus.NO_CONTENT else text.encode() + b"\n"
        if body:
            lines.append(f"Content-Length: {len(body)}")
        transport.write("\r\n".join([*lines, "Connection: close", "", ""]).encode() + body)
        transport.write_eof()  # a close with unread input would reset the connection, and could lose the response
        transport.resume_reading()
        self._wait()

    def _take(self, piece: bytes) -> None:
        if self._sink is not None:
            if piece:
                self._sink.write(piece)
                self._unsynced_bytes += len(piece)
            return
        self._start += piece
        if len(self._start) < 8:
            return
        length = int.from_bytes(self._start[:8], "big")
        if length > MESSAGE_BYTES_MAX:
            raise ValueError(f"the message before the snapshot is too long: {length} bytes")
        if len(self._start) < 8 + length:
            return
        messages = MessageDecoder(with_file=True).feed(bytes(self._start[: 8 + length]))
        if len(messages) != 1 or messages[0].type is not MessageType.SNAPSHOT or messages[0].snapshot is None:
            raise ValueError("wrong raft message type")
        self._message = messages[0]
        self._sink = self._open_sink(self._message)
        rest = bytes(self._start[8 + length :])
        self._start.clear()
        if rest:
            self._sink.write(rest)

    def _sync(self) -> None:
        assert self._transport is not None
        assert self._sink is not None
        self._unsynced_bytes = 0
        self._cancel_deadline()
        self._transport.pause_reading()
        self._sink.sync(self._resume)

    def _resume(self) -> None:
        if self._transport is not None and not self._closed:
            self._wait()
            self._transport.resume_reading()

    def _complete(self) -> None:
        if self._message is None or self._sink is None:
            raise ValueError("the body ended before the snapshot")
        sink, self._sink = self._sink, None
        sink.finish()
        self._closed = True
        self._cancel_deadline()
        self._arrived(self._message, sink, self)

    def _wait(self) -> None:
        self._cancel_deadline()
        self._deadline = self._loop.call_later(self._timeout_s, self._give_up)

    def _cancel_deadline(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()

    def _give_up(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    def _end(self) -> None:
        self._closed = True
        self._cancel_deadline()
        sink, self._sink = self._sink, None
        if sink is not None:
            sink.discard()
