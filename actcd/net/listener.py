"""The native engine: gRPC over HTTP/2, and HTTP/1.1, on the same port, with or without TLS.

Owns the listening sockets and the order of start, drain and close.  Everything runs on the event loop that called
start, and services are called only there.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, Any, Final

from actcd.net.accepting import accept_each, cancel_and_wait
from actcd.net.http2.connection import Http2Connection
from actcd.net.mux import MuxConnection
from actcd.net.server_state import ServerState
from actcd.net.timer_wheel import TimerWheel
from actcd.net.tls.handshake import HandshakeConnection, HandshakeTracker
from actcd.net.transport import Transport

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Sequence

    from actcd.net.rpc import HttpHandler, Limits, Routes
    from actcd.net.server_state import TakeOver
    from actcd.net.tls.handshake import TlsPolicy

BACKLOG: Final = 65_535
"""The system lowers it to its maximum.  Clients beyond it try again only after seconds, as when a fleet restarts."""

CLOSE_TIMEOUT_S: Final = 0.25
"""Time for clients to read their last responses and disconnect, before a close cuts them off."""


class NativeListener:
    """Serves gRPC calls by *routes* and other requests by *http*; without *http*, those are rejected as by grpc-go.

    *fatal* is called with exceptions outside of any call or connection.  *on_batch_end* is called once per turn of the
    event loop in which requests were delivered, after all of them; responses given in it are sent in the same turn.
    *take_over* may accept HTTP/1.1 connections, and must close them itself.  Without *security* there is no TLS.
    """

    def __init__(
        self,
        routes: Routes,
        http: HttpHandler | None,
        limits: Limits,
        log: Any,  # structlog's loggers have no common type
        *,
        fatal: Callable[[BaseException], None],
        on_batch_end: Callable[[], None] | None = None,
        security: TlsPolicy | None = None,
        take_over: TakeOver | None = None,
    ) -> None:
        self._routes = routes
        self._http = http
        self._limits = limits
        self._log = log
        self._fatal = fatal
        self._on_batch_end = on_batch_end
        self._security = security
        self._take_over = take_over
        self._new_http2: Callable[[ServerState, Transport], Http2Connection] | None = None
        self._accepting: dict[asyncio.Task[None], socket.socket] = {}
        self._server: ServerState | None = None
        self._life: asyncio.Task[None] | None = None

    async def start(self, sockets: Sequence[socket.socket]) -> None:
        """Serve on bound *sockets*; raises OSError if one cannot listen."""
        loop = asyncio.get_running_loop()
        server = self._server = ServerState(
            routes=self._routes,
            http=self._http,
            limits=self._limits,
            scheduler=loop,
            deadlines=TimerWheel(loop.time, loop.call_at),
            fatal=self._fatal,
            log=self._log,
            on_batch_end=self._on_batch_end,
            take_over=self._take_over,
            new_http2=self._new_http2,
        )
        self._life = loop.create_task(_abort_when_cancelled(server))
        tracker = None if self._security is None else HandshakeTracker(server, self._security)

        def take(connected: socket.socket, address: object) -> None:
            protocol = MuxConnection(server) if tracker is None else HandshakeConnection(tracker)
            Transport(connected, protocol, address).start()

        for sock in sockets:
            sock.listen(BACKLOG)
            task = loop.create_task(accept_each(sock, take, self._log_failure))
            task.add_done_callback(lambda done: done.cancelled() or done.result())  # raises a crash in the loop
            self._accepting[task] = sock

    def _log_failure(self, error: OSError) -> None:
        self._log.warning("a listener cannot accept connections", error=error.strerror)

    async def adopt(self, connected: socket.socket) -> None:
        """Serve a socket that is connected already."""
        if self._server is None:
            await self.start([])
        assert self._server is not None
        Transport(connected, MuxConnection(self._server)).start()

    def forget_routes(self) -> None:
        """Empty the connections' caches of requests, which contain their methods."""
        for connection in () if self._server is None else self._server.connections:
            if isinstance(connection, Http2Connection):
                connection.block_cache.clear()

    @property
    def delivering(self) -> bool:
        """Whether requests are being delivered to services, so that a call of *on_batch_end* will follow."""
        return self._server is not None and self._server.delivering

    def flush(self) -> None:
        """Send the responses to a lone client now, instead of at the end of this turn of the event loop."""
        if self._server is not None:
            self._server.flush_alone()

    async def drain(self, timeout_s: float) -> bool:
        """Stop accepting and finish the requests in flight; return whether they ended within *timeout_s*."""
        server = self._server
        if server is None:
            return True
        await self._stop_accepting()
        server.draining = True
        for connection in list(server.connections):
            connection.drain()
        try:
            await asyncio.wait_for(server.empty.wait(), timeout_s)
        except TimeoutError:
            return False
        return True

    async def close(self) -> None:
        """Close all connections.  Calls in flight are cancelled."""
        await self._stop_accepting()
        server = self._server
        if server is None:
            return
        server.draining = True
        for connection in list(server.connections):
            connection.close()
        # Time for the last responses to arrive, and for services to be notified of the streams that have ended.
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(server.empty.wait(), CLOSE_TIMEOUT_S)
        assert self._life is not None
        self._life.cancel()
        await asyncio.wait([self._life])
        server.deadlines.close()

    async def _stop_accepting(self) -> None:
        accepting, self._accepting = self._accepting, {}
        try:
            await cancel_and_wait(accepting)
        finally:
            for sock in accepting.values():
                sock.close()


async def _abort_when_cancelled(server: ServerState) -> None:
    """Abort all connections when this task is cancelled: by `close`, or by the loop of a node that has crashed."""
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.Event().wait()
    for connection in list(server.connections):
        connection.abort()
    await asyncio.sleep(0)
