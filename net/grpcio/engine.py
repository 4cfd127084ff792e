"""The grpcio engine: serves the same Routes with `grpc.aio`, as reference and fallback for the native engine.

It serves gRPC only, because grpcio cannot share its port with HTTP/1.1.  Calls and streams behave as specified in
net/rpc.py.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Any, Final

import grpc
import grpc.aio

from actcd.net.grpcio.calls import AioStream, AioUnary
from actcd.net.http2.request import unknown_method
from actcd.net.keep_alive import keep_port_alive
from actcd.net.rpc_counters import RpcCounters

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.rpc import Limits, Routes

PING_STRIKES_MAX: Final = 2
CHECK_S: Final = 0.2


def _is_worth_logging(record: logging.LogRecord) -> bool:
    """Whether *record* is more than grpcio's stack for a header that is not UTF-8, whose value may be a token."""
    if record.name == "asyncio":
        error = record.exc_info[1] if record.exc_info else None
        return not (isinstance(error, UnicodeDecodeError) and "never retrieved" in record.getMessage())
    return record.msg != "Invalid encoding on %s" and not isinstance(record.msg, UnicodeDecodeError)


logging.getLogger("grpc._cython.cygrpc").addFilter(_is_worth_logging)
logging.getLogger("asyncio").addFilter(_is_worth_logging)


class GrpcioListener:
    """Serves *routes* with grpcio; the arguments are NativeListener's, without HTTP."""

    def __init__(
        self,
        routes: Routes,
        limits: Limits,
        *,
        fatal: Callable[[BaseException], None],
        on_batch_end: Callable[[], None] | None = None,
        credentials: grpc.ServerCredentials | None = None,
        reuse_port: bool = False,
    ) -> None:
        self._routes = routes
        self._limits = limits
        self._fatal = fatal
        self._on_batch_end = on_batch_end
        self._credentials = credentials
        self._reuse_port = reuse_port
        self._server: grpc.aio.Server | None = None
        self._keeper: asyncio.Task[None] | None = None

    async def start(self, address: str) -> int:
        """Listen on *address*, HOST:PORT (0: any) or unix:PATH; return the port.  Raises RuntimeError if that fails."""
        port = await self._listen(address)
        if address.endswith(":0") and not address.startswith("unix"):
            address = f"{address[:-1]}{port}"
        self._keeper = asyncio.create_task(self._keep_listening(address))
        return port

    async def _keep_listening(self, address: str) -> None:
        """Replace grpcio's server when a path that is not UTF-8 has ended it.  Its other crashes are fatal."""
        try:
            while (server := self._server) is not None:
                try:
                    await server.wait_for_termination(CHECK_S)  # with open calls, it raises only at the timeout
                except UnicodeDecodeError:
                    logging.getLogger("grpc").warning("a path that is not UTF-8 has ended grpcio's server; restarting")
                    await asyncio.shield(server.stop(None))
                    await self._listen(address)
        except Exception as error:  # noqa: BLE001 - the port would stay silent
            self._fatal(error)

    async def _listen(self, address: str) -> int:
        limits = self._limits
        options: list[tuple[str, Any]] = [
            ("grpc.so_reuseport", int(self._reuse_port)),
            ("grpc.server_handshake_timeout_ms", int(limits.header_timeout_s * 1000)),
            ("grpc.max_allowed_incoming_connections", limits.connections_max),
            ("grpc.max_receive_message_length", limits.receive_message_bytes_max),
            ("grpc.max_send_message_length", -1),
            ("grpc.max_metadata_size", limits.header_list_bytes_max),
            ("grpc.http2.min_ping_interval_without_data_ms", int(limits.keepalive_min_time_s * 1000)),
            ("grpc.http2.max_ping_strikes", PING_STRIKES_MAX if self._credentials is None else 0),  # 0: no limit
        ]
        if limits.concurrent_streams_max < 0x7FFFFFFF:
            options.append(("grpc.max_concurrent_streams", limits.concurrent_streams_max))
        if limits.keepalive_interval_s:
            options.append(("grpc.keepalive_time_ms", int(limits.keepalive_interval_s * 1000)))
            timeout_ms = int((limits.keepalive_timeout_s or 20.0) * 1000)
            # By default grpcio pings only clients with open calls, at most twice without data, and waits a minute for
            # the acknowledgement.
            options += [
                ("grpc.keepalive_timeout_ms", timeout_ms),
                ("grpc.http2.ping_timeout_ms", timeout_ms),
                ("grpc.keepalive_permit_without_calls", 1),
                ("grpc.http2.max_pings_without_data", 0),
            ]
        server = self._server = grpc.aio.server(options=options)
        handler = _Handler(self._routes, Turns(self._fatal, self._on_batch_end))
        server.add_generic_rpc_handlers((handler,))
        if self._credentials is None:
            bound = server.add_insecure_port(address)
        else:
            bound = server.add_secure_port(address, self._credentials)
        keep_port_alive(bound)
        await server.start()
        return bound

    async def drain(self, timeout_s: float) -> bool:
        """Stop accepting and finish the calls in flight; return whether they ended within *timeout_s*."""
        started_s = asyncio.get_running_loop().time()
        await self._stop(timeout_s)
        return asyncio.get_running_loop().time() - started_s < timeout_s

    async def close(self) -> None:
        """Close all connections.  Calls in flight are cancelled."""
        await self._stop(None)

    async def _stop(self, grace_s: float | None) -> None:
        if self._keeper is not None:
            self._keeper.cancel()
        if self._server is not None:
            await self._server.stop(grace_s)


class Turns:
    """Calls *on_batch_end* once per turn of the event loop in which messages were delivered."""

    def __init__(self, fatal: Callable[[BaseException], None], on_batch_end: Callable[[], None] | None) -> None:
        self._fatal = fatal
        self._on_batch_end = on_batch_end
        self._scheduled = False

    def delivered(self) -> None:
        """Report that a message was delivered to a service in this turn of the event loop."""
        if self._on_batch_end is not None and not self._scheduled:
            self._scheduled = True
            asyncio.get_running_loop().call_soon(self._end)

    def _end(self) -> None:
        self._scheduled = False
        assert self._on_batch_end is not None, "scheduled for nothing"
        try:
            self._on_batch_end()
        except Exception as error:  # noqa: BLE001 - the batch is the work of all calls
            self._fatal(error)


class _Handler(grpc.GenericRpcHandler):
    """Finds the route of a call.  It sets no serializers, so messages stay bytes."""

    def __init__(self, routes: Routes, turns: Turns) -> None:
        self._routes = routes
        self._turns = turns

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler[bytes, bytes]:
        """Return the handler of a call.  Called by grpcio."""
        path = str(handler_call_details.method)
        unary = self._routes.unary.get(path)
        if unary is not None:

            async def serve_unary(request: bytes, context: grpc.aio.ServicerContext[bytes, bytes]) -> bytes:
                return await AioUnary(path, context, self._turns, self._routes.tallies).serve(unary, request)

            return grpc.unary_unary_rpc_method_handler(serve_unary)
        stream = self._routes.streams.get(path)

        async def serve_stream(_requests: object, context: grpc.aio.ServicerContext[bytes, bytes]) -> None:
            if stream is None:
                status = unknown_method(path, self._routes)
                call = AioUnary(path, context, self._turns, RpcCounters())
                if self._routes.on_refused is not None:
                    self._routes.on_refused(call, status)
                await call.abort(status)
            else:
                await AioStream(path, context, self._turns, self._routes.tallies).serve(stream)

        return grpc.stream_stream_rpc_method_handler(serve_stream)
