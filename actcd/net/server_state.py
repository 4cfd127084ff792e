"""State that all connections of one listener share: routes, limits, clock, timer wheel and batching.

Responses that are given outside of a connection's own read are collected here and sent once per turn of the event loop,
with one write per connection.  Services are notified of the end of a batch of requests at the same moment.  Used only
on the listener's event loop.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final, Protocol

from actcd.net import supervision
from actcd.net.fair_queue import FairQueue

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.fair_queue import QueuedConnection
    from actcd.net.http1.parser import Head
    from actcd.net.http2.connection import Http2Connection
    from actcd.net.rpc import HttpHandler, Limits, Routes
    from actcd.net.timer_wheel import TimerWheel
    from actcd.net.transport import Receiver, Transport

    TakeOver = Callable[[Head], Receiver | None]
    """Returns the protocol that takes over an HTTP/1.1 connection after a request's head; None for ordinary
    requests."""


FLUSH_S: Final = 0.005
"""Time for sending in one turn of the event loop.  Connections that are not flushed within it wait for the next
turn."""


class Flushable(Protocol):
    """A connection with output that has not been written."""

    def flush(self) -> None:
        """Write the collected output."""

    def abort(self) -> None:
        """Close the connection immediately; unsent data is lost."""


class Connection(Flushable, Protocol):
    """A connection of any protocol, as its listener sees it."""

    def drain(self) -> None:
        """Finish the requests in flight, accept no new ones, then close."""

    def close(self) -> None:
        """Cancel the requests in flight, send the buffered output, then close."""


class Scheduler(Protocol):
    """The part of an event loop that connections need."""

    def time(self) -> float:
        """Return monotonic seconds."""

    def call_soon(self, callback: Callable[[], object]) -> object:
        """Run *callback* in the next turn of the loop."""


class ServerState:
    """The shared state, which every connection of a listener gets.

    *fatal* is called with an exception in the work for all connections.  *log* is a structlog logger.
    """

    def __init__(
        self,
        *,
        routes: Routes,
        http: HttpHandler | None,
        limits: Limits,
        scheduler: Scheduler,
        deadlines: TimerWheel,
        fatal: Callable[[BaseException], None],
        log: Any,  # structlog's loggers have no common type
        on_batch_end: Callable[[], None] | None = None,
        take_over: TakeOver | None = None,
        new_http2: Callable[[ServerState, Transport], Http2Connection] | None = None,
    ) -> None:
        self.new_http2 = new_http2
        self.take_over = take_over
        self.routes = routes
        self.http = http
        self.limits = limits
        self.now = scheduler.time
        self.deadlines = deadlines
        self.fatal = fatal
        self.log = log
        self.connections: dict[Connection, None] = {}
        self.empty = asyncio.Event()
        """Set while there is no connection."""
        self.empty.set()
        self.input = FairQueue(scheduler.time)
        """The order in which connections' input is handled.  Use `handle_input` and `handle_later` to add to it."""
        self.timeouts: dict[bytes, float] = {}
        """Recent values of `grpc-timeout`, decoded to seconds."""
        self._dropped_count = 0
        self.draining = False
        self.delivering = False
        """Whether requests are being delivered to services, so that a call of *on_batch_end* will follow."""
        self._call_soon = scheduler.call_soon
        self._on_batch_end = on_batch_end
        self._scheduled = False
        self._undelivered_end = False
        self._delivering = 0
        self._was_alone = False
        self._last_reader_id = 0
        self._unflushed: list[Flushable] = []
        self._notices: list[tuple[supervision.Owner, Callable[[], None]]] = []

    def register(self, connection: Connection) -> None:
        self.connections[connection] = None
        self.empty.clear()

    def unregister(self, connection: Connection) -> None:
        self.connections.pop(connection, None)
        if not self.connections:
            self.empty.set()

    def log_dropped(self, peer: str, reason: str) -> None:
        """Log that we have ended a connection."""
        self._dropped_count += 1
        self.log.warning("ended a client's connection", peer=peer, reason=reason, total_count=self._dropped_count)

    def flush_later(self, connection: Flushable) -> None:
        """Flush *connection* at the end of this turn.  Call this only once before the flush."""
        self._unflushed.append(connection)
        self._schedule()

    def flush_alone(self) -> None:
        """Flush now if a single connection has output; several wait for the end of the turn.

        A lone client saves the time that the rest of the turn takes.  With several clients, the first to be answered
        would send its next requests, as a batch of their own, before the others have their responses.
        """
        if len(self._unflushed) == 1:
            self.flush()

    def flush(self) -> None:
        """Flush the connections with output, in order, until this turn's time for sending is used up."""
        unflushed, self._unflushed = self._unflushed, []
        until_s = self.now() + FLUSH_S
        for number, connection in enumerate(unflushed, 1):
            try:
                connection.flush()
            except Exception as error:  # noqa: BLE001 - the boundary
                supervision.contain(connection.abort, error)
            if self.now() > until_s and number < len(unflushed):
                self._unflushed[:0] = unflushed[number:]
                self._schedule()
                break

    def handle_input(self, reader: QueuedConnection) -> None:
        """Let *reader* handle its input: now, or when the fair queue serves it."""
        self.delivering = True
        try:
            self.input.take(reader)
        finally:  # other connections may have delivered requests, and need the end of the batch even after an error
            self._delivered(id(reader))

    def handle_later(self, reader: QueuedConnection) -> None:
        """Let *reader* handle its buffered input at the end of this turn, or when the fair queue serves it."""
        self.input.put(reader)
        self._schedule()

    def _delivered(self, reader_id: int) -> None:
        """Schedule the end of the batch, because requests may have been delivered to services.

        If the last batch had the input of this connection alone, end it now instead of waiting for that of others.
        """
        is_same, self._last_reader_id = reader_id == self._last_reader_id, reader_id
        self.delivering = False
        self._undelivered_end = True
        self._delivering += 1
        if self._was_alone and not self._scheduled and is_same:
            self._scheduled = True  # responses given in it must not schedule another
            self._end_turn()
        else:
            self._schedule()

    def call_at_turn_end(self, owner: supervision.Owner, notice: Callable[[], None]) -> None:
        """Call *notice* for *owner* at the end of this turn, before the batch ends."""
        self._notices.append((owner, notice))
        self._schedule()

    def _schedule(self) -> None:
        if not self._scheduled:
            self._scheduled = True
            self._call_soon(self._end_turn)

    def _end_turn(self) -> None:
        try:
            self._finish_turn()
        except Exception as error:  # noqa: BLE001 - within a read, the transport would only close that connection
            self.fatal(error)

    def _finish_turn(self) -> None:
        notices, self._notices = self._notices, []
        for owner, notice in notices:
            supervision.run(owner, notice)
        if self._undelivered_end and self._on_batch_end is not None:
            self._undelivered_end = False
            self._on_batch_end()  # its responses are sent in this same turn
        self._scheduled = False
        if self._notices:
            self._schedule()
        self.flush()
        if self._delivering:
            self._was_alone = self._delivering == 1
            self._delivering = 0
        if self.input:
            self._go_on()
        self.input.begin_turn()

    def _go_on(self) -> None:
        # Runs after the responses to light clients are sent.  The batch of the requests delivered here ends with the
        # next turn.
        self._schedule()
        self.delivering = self._undelivered_end = True
        self._delivering = 2
        try:
            self.input.go_on()
        finally:
            self.delivering = False
