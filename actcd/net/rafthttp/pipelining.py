"""Many small requests to one member, on a few lasting connections (HTTP/1.1 pipelining, RFC 9112 section 9.3.2).

A connection for each request costs a TLS handshake, and one request at a time a round trip. Responses come in order, so
new requests avoid a connection that waits for a slow one. Requests must be safe to repeat.

etcd gets one request at a time on each connection: after a response, it may wait for more bytes before it handles a
request that it has already received.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import TYPE_CHECKING, Final, override

from actcd.net.http1.chunks import BodyFault
from actcd.net.http1.response_reader import ResponseReader
from actcd.net.rafthttp.client import ANSWER_BYTES_MAX, Answer
from actcd.net.rafthttp.headers import PIPELINING
from actcd.net.transport import Receiver, Transport

if TYPE_CHECKING:
    from collections.abc import Callable

    Then = Callable[[Answer | None], None]

CONNECTIONS_MAX: Final = 64
DEPTH: Final = 16
"""A member serves one request of each connection per turn of its loop, and under load a turn is long."""
SLOW_S: Final = 0.2
"""A connection is busy if DEPTH requests wait on it, or if it has had no response for this long."""


class PipelinedConnection(Receiver):
    """Accepts requests before it is connected. It closes if a response takes longer than *timeout_s*."""

    def __init__(self, timeout_s: float, changed: Callable[[], None], failed: Callable[[], None]) -> None:
        """Call *changed* after responses have arrived, and *failed* if requests have got none."""
        self.is_closed = self.has_responded = False
        self._changed = changed
        self._failed = failed
        self._depth = 1
        self._waiting: deque[Then] = deque()
        self._timeout_s = timeout_s
        self._loop = asyncio.get_running_loop()
        self._transport: Transport | None = None
        self._unsent: list[bytes] = []
        self._reader = ResponseReader()
        self._body = bytearray()
        self._waits_since_s = 0.0
        self._timer: asyncio.TimerHandle | None = None

    @property
    def is_busy(self) -> bool:
        count = len(self._waiting)
        return count >= self._depth or (count > 0 and self._loop.time() - self._waits_since_s > SLOW_S)

    def ask(self, request: bytes, then: Then) -> None:
        if not self._waiting:
            self._waits_since_s = self._loop.time()
        self._waiting.append(then)
        if self._timer is None:
            self._check_timeout()
        if not self._unsent:
            self._loop.call_soon(self._flush)
        self._unsent.append(request)

    def close(self) -> None:
        """Close immediately. The waiting requests get None."""
        self.is_closed = True
        if self._transport is not None:
            self._transport.abort()
        if self._timer is not None:
            self._timer.cancel()
        if self._waiting:
            self._failed()
        while self._waiting:
            self._waiting.popleft()(None)

    @override
    def connection_made(self, transport: Transport) -> None:
        self._transport = transport
        if self.is_closed:
            transport.abort()
        self._flush()

    @override
    def data_received(self, data: bytes) -> None:
        self._waits_since_s = self._loop.time()
        try:
            while data and not self.is_closed:
                data = self._read(data)
        except BodyFault:
            self.close()
        self._changed()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self.close()

    def _read(self, data: bytes) -> bytes:
        """Read up to the end of one response, and return the bytes after it. Raises BodyFault."""
        reader = self._reader
        self._body += reader.feed(data)
        if not self._waiting or len(self._body) > ANSWER_BYTES_MAX:
            raise BodyFault("the response is unexpected or too long")
        if not reader.done:
            return b""
        answer = Answer(reader.status, reader.headers, bytes(self._body))
        self._reader, self._body = ResponseReader(), bytearray()
        self.has_responded = True
        if PIPELINING in answer.headers:
            self._depth = DEPTH
        self._waiting.popleft()(answer)
        if not reader.keeps_alive:
            self.close()
        return reader.rest

    def _flush(self) -> None:
        if self._transport is not None and not self.is_closed:
            self._transport.write(b"".join(self._unsent))
            self._unsent.clear()

    def _check_timeout(self) -> None:
        self._timer = None
        due_s = self._waits_since_s + self._timeout_s
        if self._waiting and self._loop.time() >= due_s:
            self.close()
        elif self._waiting:
            self._timer = self._loop.call_at(due_s, self._check_timeout)


class PipelinedRequests:
    """The connections to one member. *connect* dials for a new one, and closes it if that fails."""

    def __init__(self, connect: Callable[[PipelinedConnection], None]) -> None:
        self._connect = connect
        self._connections: list[PipelinedConnection] = []
        self._queue: deque[tuple[bytes, float, Then]] = deque()

    def ask(self, request: bytes, timeout_s: float, then: Then) -> None:
        """Send an encoded request. Call *then* with its response, or with None if there is none."""
        self._queue.append((request, timeout_s, then))
        if len(self._queue) == 1:
            asyncio.get_running_loop().call_soon(self._dispatch)

    def close(self) -> None:
        """Close all connections. Later requests open new ones."""
        for connection in self._connections:
            connection.close()
        self._fail_queue()

    def _dispatch(self) -> None:
        """Fill the connections. If that is not enough, open as many more as have responded, and at least two."""
        if not self._queue:
            return
        connections = self._connections = [each for each in self._connections if not each.is_closed]
        for connection in connections:
            self._fill(connection)
        count_max = min(max(2, 2 * sum(each.has_responded for each in connections)), CONNECTIONS_MAX)
        while self._queue and len(connections) < count_max:
            connection = PipelinedConnection(self._queue[0][1], self._dispatch, self._fail_queue)
            connections.append(connection)
            self._connect(connection)
            self._fill(connection)

    def _fill(self, connection: PipelinedConnection) -> None:
        while self._queue and not connection.is_busy:
            request, _, then = self._queue.popleft()
            connection.ask(request, then)

    def _fail_queue(self) -> None:
        while self._queue:
            self._queue.popleft()[2](None)
