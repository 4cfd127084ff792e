"""Forwards the bytes between two sockets.

Each socket stays registered with the event loop: `sock_recv` would register it for each packet, and resume a task.
"""

from __future__ import annotations

import asyncio
import socket
from typing import Final

from actcd.net.undelivered import is_stalled, reset_at_close

PIECE_BYTES_MAX: Final = 1 << 18
"""Larger pieces need fewer turns of the loop.  Each direction whose sink is slow keeps one in memory."""


async def pass_on(here: socket.socket, there: socket.socket) -> None:
    """Forward data in both directions, each until its end; return when both have ended or one has failed.

    Unless both have ended, the close of *there* discards the requests that it has not delivered.
    """
    reset_at_close(there)
    ends: asyncio.Queue[bool] = asyncio.Queue()
    directions = _Direction(here, there, ends, has_requests=True), _Direction(there, here, ends, has_requests=False)
    try:
        if await ends.get() and await ends.get():
            reset_at_close(there, resets=False)
    finally:
        for direction in directions:
            direction.stop()


class _Direction:
    """Reads *source* while *sink* accepts the data.  At its end, it puts into *ends* whether it has succeeded."""

    def __init__(
        self, source: socket.socket, sink: socket.socket, ends: asyncio.Queue[bool], *, has_requests: bool
    ) -> None:
        self._source, self._sink = source, sink
        self._source_descriptor, self._sink_descriptor = source.fileno(), sink.fileno()
        self._ends = ends
        self._has_requests = has_requests
        self._unsent = b""
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(self._source_descriptor, self._read)

    def stop(self) -> None:
        self._loop.remove_reader(self._source_descriptor)
        self._loop.remove_writer(self._sink_descriptor)

    def _read(self) -> None:
        try:
            self._unsent = self._source.recv(PIECE_BYTES_MAX)
            if self._unsent:
                self._unsent = self._unsent[self._sink.send(self._unsent) :]
            elif self._has_requests and is_stalled(self._sink):  # Go's clients give up a write with an ordinary close
                self._end(has_succeeded=False)
            else:
                self._sink.shutdown(socket.SHUT_WR)
                self._end(has_succeeded=True)
        except BlockingIOError:
            pass
        except OSError:
            self._end(has_succeeded=False)
        if self._unsent:
            self._loop.remove_reader(self._source_descriptor)
            self._loop.add_writer(self._sink_descriptor, self._write)

    def _write(self) -> None:
        try:
            self._unsent = self._unsent[self._sink.send(self._unsent) :]
        except BlockingIOError:
            return
        except OSError:
            self._end(has_succeeded=False)
            return
        if not self._unsent:
            self._loop.remove_writer(self._sink_descriptor)
            self._loop.add_reader(self._source_descriptor, self._read)

    def _end(self, *, has_succeeded: bool) -> None:
        self._unsent = b""
        self.stop()
        self._ends.put_nowait(has_succeeded)
