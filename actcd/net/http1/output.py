"""The output of an HTTP/1.1 or WebSocket connection, which goes to the transport in pieces, one in each turn.

asyncio would copy and encrypt a response of any size at once, and stop the event loop for that long.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.net.lingering_close import STALL_S, lingering_close, unacknowledged_bytes
from actcd.net.pieces import take_front

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.server_state import ServerState
    from actcd.net.transport import Transport

WRITE_BYTES_MAX: Final = 512 * 1024


class Output:
    """Calls *on_room* whenever it is no longer full."""

    def __init__(self, server: ServerState, transport: Transport, on_room: Callable[[], None]) -> None:
        self.is_full = False
        """Whether the socket is full, or the queue takes more than one turn."""
        self._server = server
        self._transport = transport
        self._on_room: Callable[[], None] | None = on_room
        self._queue: deque[bytes | memoryview] = deque()
        self._queued_bytes = 0
        self._is_scheduled = False
        self._is_paused = False
        self._is_closing = False
        self._left_bytes = 0
        """The undelivered bytes when the progress of a close was last checked."""

    @property
    def unsent_bytes(self) -> int:
        """Bytes that the socket has not accepted.  0 unless the output is full, because only then *on_room* follows."""
        return self._queued_bytes + self._transport.get_write_buffer_size() if self.is_full else 0

    def send(self, data: bytes | memoryview) -> None:
        """Queue *data*.  Writing begins at the end of this turn."""
        self._queue.append(data)
        self._queued_bytes += len(data)
        if self._queued_bytes > WRITE_BYTES_MAX:
            self.is_full = True
        self._schedule()

    def flush(self) -> None:
        """Write the next piece, unless the socket is full."""
        self._is_scheduled = False
        if not self._is_paused:
            self._write(WRITE_BYTES_MAX)
        if self._is_closing and not self._queue:
            self._is_closing = False
            lingering_close(self._transport, self._server.deadlines, self._server.now)
        if self._is_paused:
            return
        if self._queue:
            self._schedule()
        elif self.is_full:
            self.is_full = False
            if self._on_room is not None:
                self._on_room()

    def flush_all(self) -> None:
        """Write the whole queue, because the transport is about to close or to get another protocol."""
        self._write(self._queued_bytes)

    def pause(self) -> None:
        self._is_paused = self.is_full = True

    def resume(self) -> None:
        self._is_paused = False
        self.flush()

    def close(self) -> None:
        """Close the connection after the queue, or once the client has read nothing for STALL_S."""
        self._on_room, self._is_closing = None, True
        self.flush()
        if self._is_closing:
            self._expect_progress(self._server.now())

    def expired(self, now_s: float) -> None:
        if self._is_closing and self.unsent_bytes + unacknowledged_bytes(self._transport) < self._left_bytes:
            self._expect_progress(now_s)
        elif self._is_closing:
            self.abort()

    def abort(self) -> None:
        self._transport.abort()

    def release(self) -> None:
        """Drop the queue and the callback: the connection is lost, or has another protocol now."""
        self._queue.clear()
        self._on_room, self._is_closing, self._queued_bytes = None, False, 0

    def _expect_progress(self, now_s: float) -> None:
        self._left_bytes = self.unsent_bytes + unacknowledged_bytes(self._transport)
        self._server.deadlines.add(self, now_s + STALL_S)

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            self._server.flush_later(self)

    def _write(self, room_bytes: int) -> None:
        taken, size_bytes = take_front(self._queue, room_bytes)
        self._queued_bytes -= size_bytes
        if taken and not self._transport.is_closing():
            self._transport.write(b"".join(taken))
