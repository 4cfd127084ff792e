"""The grpcio engine: accepts the calls of a port, routes them, and shuts the port down.

It serves gRPC only, because grpcio cannot share its port with HTTP/1.1.  Calls and streams behave as specified in
net/rpc.py.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.net.grpcio.calls import GrpcioStream, GrpcioUnary, OpenCalls, ignore
from actcd.net.grpcio.completions import Completions
from actcd.net.grpcio.tls import common_name_of
from actcd.net.http2.request import unknown_method
from actcd.net.rpc_counters import RpcCounters

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.grpcio.internals import RequestCallEvent
    from actcd.net.grpcio.port import GrpcioPort
    from actcd.net.rpc import Routes

ACCEPTING_COUNT: Final = 32
"""Calls that are requested in advance; further ones wait in grpcio.  More are slower, and fewer would get too small a
share of the queue beside many busy streams."""
LULL_S: Final = 0.1
LULL_TIMEOUT_S: Final = 1.0
"""The time without a new call that a graceful stop waits for, and the limit of that wait."""
DISCONNECT_S: Final = 2.0
"""Time that a graceful stop waits for clients to disconnect, because a call ends before its response has crossed a slow
link.  A blocking client does not read its idle connection, and a longer stop would cost leases."""
LINGER_S: Final = 0.2
"""Time for clients to read their last responses, and to disconnect."""
CHECK_S: Final = 0.005
"""Interval at which a graceful stop checks whether all calls have ended."""


class GrpcioListener:
    """Serves *routes* at *port*.  It belongs to the event loop on which it is created."""

    def __init__(
        self,
        port: GrpcioPort,
        routes: Routes,
        *,
        fatal: Callable[[BaseException], None],
        on_batch_end: Callable[[], None],
    ) -> None:
        self._port = port
        self._routes = routes
        self._events = Completions(port, fatal, on_batch_end)
        self._calls = OpenCalls(self._events, routes, port.message_bytes_max)
        self._is_accepting = False
        self._held: list[RequestCallEvent] | None = None
        """The calls that have arrived since a graceful stop began."""
        self._closing = asyncio.Event()
        self._life: asyncio.Task[None] | None = None

    @property
    def delivering(self) -> bool:
        return self._events.delivering

    def start(self) -> None:
        self._port.start()
        self._is_accepting = True
        for _ in range(ACCEPTING_COUNT):
            self._request_call()
        self._events.start()
        self._life = asyncio.create_task(self._live())

    def _request_call(self) -> None:
        if self._is_accepting:
            port = self._port
            self._events.expect(port.server.request_call(port.queue, port.queue, self._accepted))

    def _accepted(self, event: RequestCallEvent) -> None:
        self._request_call()
        if not event.success:
            return
        if self._held is None:
            self._serve(event)
        else:
            self._held.append(event)

    def _serve(self, event: RequestCallEvent) -> None:
        routes, calls = self._routes, self._calls
        path = event.call_details.method.decode("utf-8", "replace")
        name = common_name_of(event.call) if self._port.is_secure else None
        if (unary := routes.unary.get(path)) is not None:
            calls.add(call := GrpcioUnary(path, event, name, calls, routes.tallies))
            call.serve(unary)
        elif (open_handler := routes.streams.get(path)) is not None:
            calls.add(stream := GrpcioStream(path, event, name, calls, routes.tallies))
            stream.serve(open_handler)
        else:
            calls.add(call := GrpcioUnary(path, event, name, calls, RpcCounters()))
            call.refuse(unknown_method(path, routes))

    async def drain(self, timeout_s: float) -> bool:
        """Stop accepting and finish the calls in flight; return whether they ended within *timeout_s*.

        grpcio cancels the calls that cross its GOAWAY on the wire.  So new calls are first held until the clients have
        fallen silent, and are served after the GOAWAY.
        """
        now_s = self._events.loop.time
        began_s, count = now_s(), -1
        if self._is_accepting:
            held = self._held = self._held or []
            while len(held) > count and now_s() < began_s + min(timeout_s, LULL_TIMEOUT_S):
                count = len(held)
                await asyncio.sleep(LULL_S)
            self._shut_down()
        while self._calls.count and now_s() < began_s + timeout_s:  # noqa: ASYNC110 - costs the calls nothing
            await asyncio.sleep(CHECK_S)
        if self._life is not None:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._events.ended.wait(), min(DISCONNECT_S, began_s + timeout_s - now_s()))
        return not self._calls.count

    def _shut_down(self) -> None:
        if self._is_accepting:
            self._is_accepting = False
            self._port.server.shutdown(self._port.queue, ignore)
            self._events.expect()
            held, self._held = self._held or [], None
            for event in held:
                self._serve(event)
            held.clear()  # `drain` still has this list, whose calls would keep their connections open

    async def close(self) -> None:
        """Close all connections.  Calls in flight end with UNAVAILABLE."""
        if self._life is not None:
            self._closing.set()
            await asyncio.shield(self._life)

    async def _live(self) -> None:
        """Release the port at `close`, or when the loop cancels its tasks, as after a crash of the actor."""
        with suppress(asyncio.CancelledError):
            await self._closing.wait()
        self._shut_down()
        lingering = self._events.loop.call_later(LINGER_S, self._port.server.cancel_all_calls)
        await self._events.ended.wait()
        lingering.cancel()
        self._port.destroy()
