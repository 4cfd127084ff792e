"""The grpcio engine: a native listener owns the port, TLS and plain HTTP, and relays gRPC to grpcio."""

from __future__ import annotations

import time
from functools import partial
from typing import TYPE_CHECKING, Any, Final, override

from actcd.net.grpcio.engine import GrpcioServer
from actcd.net.grpcio.relay import Relay
from actcd.net.listener import NativeListener

if TYPE_CHECKING:
    import socket
    from collections.abc import Sequence

    from actcd.net.grpcio.port import GrpcioPort

LINGER_S: Final = 0.2
"""Time for the last responses to pass through grpcio, before a close cuts them off."""


class GrpcioListener(NativeListener):
    """Takes grpcio's *port*, and the arguments of a NativeListener."""

    def __init__(self, port: GrpcioPort, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        assert self._on_batch_end is not None
        self._grpcio = GrpcioServer(port, self._routes, self._limits, self._fatal, self._on_batch_end)
        self._on_batch_end = self._grpcio.end_batch
        self._new_http2 = partial(Relay, self._grpcio.admission)

    @override
    async def start(self, sockets: Sequence[socket.socket]) -> None:
        self._grpcio.start()
        await super().start(sockets)
        assert self._server is not None
        self._server.input.cpu_time = time.thread_time  # grpcio's threads interrupt this one

    @property
    @override
    def delivering(self) -> bool:
        return self._grpcio.delivering or super().delivering

    @override
    async def close(self) -> None:
        await self.drain(LINGER_S)
        await super().close()
        await self._grpcio.close()
