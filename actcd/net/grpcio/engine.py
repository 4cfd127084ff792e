"""Accepts the calls that relays pass to grpcio, and shuts grpcio down."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.net.grpcio.admission import Admission
from actcd.net.grpcio.calls import GrpcioStream, GrpcioUnary, ListenerState, ignore
from actcd.net.grpcio.completions import Completions

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.grpcio.internals import Call, RequestCallEvent
    from actcd.net.grpcio.port import GrpcioPort
    from actcd.net.grpcio.relayed_stream import RelayedStream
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
        self.admission = Admission(port.address, asyncio.get_running_loop().call_later)
        self._port = port
        self._on_batch_end = on_batch_end
        self._events = Completions(port, fatal, self.end_batch)
        self._shared = ListenerState(self._events, routes, limits.receive_message_bytes_max)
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
        stream = self.admission.accept(event.call_details.host) if event.success else None
        if stream is not None:  # grpcio frees an unserved call when its last reference is gone
            self._serve(event.call, stream)

    def end_batch(self) -> None:
        self.admission.admit()
        self._on_batch_end()

    def _serve(self, accepted: Call, stream: RelayedStream) -> None:
        request, shared = stream.request, self._shared
        if request.unary is not None:
            GrpcioUnary(accepted, stream, shared).serve(request.unary)
        else:
            assert request.stream is not None, "the relay rejects unknown methods"
            GrpcioStream(accepted, stream, shared).serve(request.stream)

    async def close(self) -> None:
        """Cancel all calls, and release the port."""
        if self._life is not None:
            self._closing.set()
            await asyncio.shield(self._life)

    async def _live(self) -> None:
        """Release the port at `close`, or when the loop cancels its tasks, as after a crash of the actor."""
        with suppress(asyncio.CancelledError):
            await self._closing.wait()
        self.admission.close()
        self._is_accepting = False
        self._port.server.shutdown(self._port.queue, ignore)
        self._events.expect()
        self._port.server.cancel_all_calls()
        await self._events.ended.wait()
        self._port.destroy()
