"""Accepts the calls that relays pass to grpcio, routes them, and shuts grpcio down."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.net.grpcio.admission import Admission
from actcd.net.grpcio.calls import GrpcioStream, GrpcioUnary, OpenCalls, ignore
from actcd.net.grpcio.completions import Completions
from actcd.net.grpcio.link import Links
from actcd.net.http2.lifecycle import CANCELED
from actcd.net.http2.request import unknown_method
from actcd.net.rpc_counters import RpcCounters

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.grpcio.internals import RequestCallEvent
    from actcd.net.grpcio.port import GrpcioPort
    from actcd.net.grpcio.relay import Relay
    from actcd.net.rpc import Limits, Routes

ACCEPTING_COUNT: Final = 32
"""Calls that are requested in advance; further ones wait in grpcio.  More are slower, and fewer would get too small a
share of the queue beside many busy streams."""


class GrpcioServer:
    """Serves *routes* at *port*.  It belongs to the event loop on which it is created."""

    def __init__(
        self,
        port: GrpcioPort,
        routes: Routes,
        limits: Limits,
        fatal: Callable[[BaseException], None],
        on_batch_end: Callable[[], None],
    ) -> None:
        self.links = Links(port.address, limits.descriptor_max)
        self.admission = Admission(self.links.loop.call_later)
        self._port = port
        self._routes = routes
        self._on_batch_end = on_batch_end
        self._events = Completions(port, fatal, self._end_batch)
        self._calls = OpenCalls(self._events, routes, limits.receive_message_bytes_max)
        self._is_accepting = False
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
        if event.success:
            self.admission.count_accepted()
            # grpcio cancels a call when its last reference is gone.
            relay = self.links.relays.get(event.call.peer())
            if relay is not None and event.call_details.deadline > time.time():
                self._serve(event, relay)

    def _end_batch(self) -> None:
        self.admission.admit()
        self._on_batch_end()

    def _serve(self, event: RequestCallEvent, relay: Relay) -> None:
        routes, calls = self._routes, self._calls
        path = event.call_details.method.decode("utf-8", "replace")
        if (unary := routes.unary.get(path)) is not None:
            calls.add(call := GrpcioUnary(path, event, relay, calls, routes.tallies))
            call.serve(unary)
        elif (open_handler := routes.streams.get(path)) is not None:
            calls.add(stream := GrpcioStream(path, event, relay, calls, routes.tallies))
            stream.serve(open_handler)
        else:
            calls.add(call := GrpcioUnary(path, event, relay, calls, RpcCounters()))
            call.refuse(unknown_method(path, routes))

    async def close(self) -> None:
        """Cancel all calls, and release the port."""
        if self._life is not None:
            self._closing.set()
            await asyncio.shield(self._life)

    async def _live(self) -> None:
        """Release the port at `close`, or when the loop cancels its tasks, as after a crash of the actor."""
        with suppress(asyncio.CancelledError):
            await self._closing.wait()
        for relay in list(self.links.relays.values()):
            relay.end_all(CANCELED)
            relay.abort()
        self._is_accepting = False
        self._port.server.shutdown(self._port.queue, ignore)
        self._events.expect()
        self._port.server.cancel_all_calls()
        await self._events.ended.wait()
        self._port.destroy()
