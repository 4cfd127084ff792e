"""asyncio's event loop, with connections that are freed when they close.

asyncio's own transports and TLS protocols stay in reference cycles, with OpenSSL's state and their application's
protocol.  Only a full garbage collection would free them (daemon/process/memory.py).
"""

from __future__ import annotations

import asyncio
from asyncio import selector_events, sslproto
from contextlib import suppress
from ssl import SSLError
from typing import Any

from actcd.files.withheld import withhold_socket
from actcd.net.selector import new_selector


def drop_tracebacks(error: BaseException | None) -> None:
    """Remove the tracebacks of an expected *error* and its causes.  Their frames often refer to the error."""
    while error is not None:
        error.__traceback__ = None
        error = error.__cause__ or error.__context__


class _Transport(selector_events._SelectorSocketTransport):  # type: ignore[name-defined,misc]  # noqa: SLF001
    def _call_connection_lost(self, exc: BaseException | None) -> None:
        try:
            super()._call_connection_lost(exc)
        finally:
            self._conn_lost += 1  # asyncio omits this if a close had to wait for the buffer, and abort() then raises
            self._read_ready_cb = self._write_ready = None
            if isinstance(exc, OSError):
                drop_tracebacks(exc)


class TlsProtocol(sslproto.SSLProtocol):
    """asyncio's SSLProtocol, which forgets its application at the end.

    Its transport has the extra information `encrypted_transport`.  An application's method `flush_last`, if it has one,
    is called when TCP's input ends, because asyncio drops all later writes, even those in `eof_received`.
    """

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._extra["encrypted_transport"] = transport
        super().connection_made(transport)

    def eof_received(self) -> Any:
        if (flush_last := getattr(self._app_protocol, "flush_last", None)) is not None:
            flush_last()
        return super().eof_received()

    def connection_lost(self, exc: BaseException | None) -> None:
        super().connection_lost(exc)
        self._app_protocol_get_buffer = self._app_protocol_buffer_updated = None

    def _do_shutdown(self) -> None:
        # Input during a close, such as a ping, would be an error, at which asyncio drops the unsent output.
        with suppress(SSLError):
            while self._sslobj.read(self.max_size):  # type: ignore[attr-defined]
                pass
        super()._do_shutdown()  # type: ignore[misc]

    def _wakeup_waiter(self, exc: BaseException | None = None) -> None:
        if isinstance(exc, OSError):  # a failed handshake
            drop_tracebacks(exc)
        super()._wakeup_waiter(exc)


class EventLoop(asyncio.SelectorEventLoop):
    """The loop of members and of the gRPC proxy."""

    def __init__(self) -> None:
        super().__init__(new_selector())

    def _make_socket_transport(self, connected: Any, *arguments: Any, **options: Any) -> Any:
        return _Transport(self, withhold_socket(connected), *arguments, **options)

    def _make_ssl_transport(self, connected: Any, *arguments: Any, **options: Any) -> Any:
        for_tls = {name: options.pop(name) for name in list(options) if name.startswith(("server_", "ssl_"))}
        tls = TlsProtocol(self, *arguments, **for_tls)
        _Transport(self, withhold_socket(connected), tls, **options)
        return tls._app_transport  # noqa: SLF001
