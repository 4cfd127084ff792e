"""The TCP gateway: forwards connections to reachable members, byte for byte, including TLS.

Owns an event loop with the listener and both ends of every connection.  It does not interpret the data, so it needs no
certificates.  A member that cannot be dialled is skipped for a while.  A connection from the gateway to itself is
closed, because it would be forwarded in an endless loop.  Behaviour: etcd's ``gateway``.
"""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from actcd.config.durations import format_duration
from actcd.net.accepting import accept_connections, cancel_and_wait
from actcd.net.dialing import connect_async
from actcd.net.lingering_close import unmapped
from actcd.proxy.tcpproxy.forwarding import pass_on

if TYPE_CHECKING:
    import structlog

    from actcd.proxy.tcpproxy.remotes import Remote, Remotes

DIAL_TIMEOUT_S = 5.0
FIRST_RETRY_S = 0.5


class Ends(NamedTuple):
    """Identifies a connection.  Its source alone does not: connections to different destinations can share a port."""

    source: object
    destination: object


class _Attempt:
    """A socket that is connecting to *remote*."""

    def __init__(self, remote: Remote) -> None:
        self.remote = remote
        self.source: object = None
        """Cached, because each new client is compared with all attempts, and thousands can come at once."""


class TcpProxy:
    """Forwards connections.  Everything happens in the event loop that runs it."""

    def __init__(self, remotes: Remotes, retry_s: float, logger: structlog.stdlib.BoundLogger) -> None:
        """Unreachable members are tried again after pauses that double, up to *retry_s*."""
        self._remotes = remotes
        self._retry_s = retry_s
        self._logger = logger
        self._retries: dict[Remote, asyncio.Task[None]] = {}
        self._dialling: dict[socket.socket, _Attempt] = {}
        self._outgoing: dict[Ends, Remote] = {}
        """The remotes of open connections."""

    async def run(self, listener: socket.socket) -> None:
        """Serve on *listener* until cancelled.  Raises OSError if the listener fails."""
        self._logger.info("ready to proxy client requests", endpoints=[each.address for each in self._remotes.all])
        try:
            await accept_connections(listener, self._serve, self._log_pause)
        finally:
            await cancel_and_wait(list(self._retries.values()))

    def _log_pause(self, error: OSError) -> None:
        self._logger.warning("cannot accept a connection; trying again", error=error.strerror)

    async def _serve(self, incoming: socket.socket, address: object) -> None:
        own = self._own(Ends(_end(address), _end(incoming.getsockname())))
        if own is not None:
            self._deactivate(own, "it is this gateway itself", self._retry_s)
            return
        dialled = await self._dial_any()
        if dialled is None:
            return
        outgoing, ends = dialled
        try:
            _send_at_once(incoming)
            await pass_on(incoming, outgoing)
        finally:
            self._outgoing.pop(ends, None)
            outgoing.close()

    def _own(self, ends: Ends) -> Remote | None:
        """Return the remote of an incoming connection if the gateway itself has dialled it."""
        for dialled, attempt in self._dialling.items():
            attempt.source = attempt.source or _source_of(dialled)
            if attempt.source == ends.source and _ends_of(dialled) == ends:
                return attempt.remote
        return self._outgoing.get(ends)

    async def _dial_any(self) -> tuple[socket.socket, Ends] | None:
        tried: list[Remote] = []
        while (remote := self._remotes.pick(tried)) is not None:
            tried.append(remote)
            remote.connections_count += 1
            try:
                outgoing = await self._dial(remote, turn=remote.connections_count - 1)
            except OSError as error:
                self._deactivate(remote, error.strerror or str(error) or "no answer", min(FIRST_RETRY_S, self._retry_s))
                continue
            ends = _ends_of(outgoing)
            self._outgoing[ends] = remote
            return outgoing, ends
        return None

    async def _dial(self, remote: Remote, turn: int = 0) -> socket.socket:
        """Return a connection.  Raises OSError."""
        attempts: list[socket.socket] = []

        def prepare(outgoing: socket.socket) -> None:
            _send_at_once(outgoing)
            attempts.append(outgoing)
            self._dialling[outgoing] = _Attempt(remote)

        try:
            async with asyncio.timeout(DIAL_TIMEOUT_S):
                srv = remote.srv
                return await connect_async(srv.target, srv.port, prepare, timeout_s=DIAL_TIMEOUT_S, turn=turn)
        finally:
            for outgoing in attempts:
                del self._dialling[outgoing]

    def _deactivate(self, remote: Remote, reason: str, pause_s: float) -> None:
        if remote.is_active:
            remote.is_active = False
            interval = format_duration(pause_s)
            self._logger.warning("deactivated endpoint", address=remote.address, interval=interval, error=reason)
            self._retries[remote] = asyncio.create_task(self._reactivate(remote, pause_s))

    async def _reactivate(self, remote: Remote, pause_s: float) -> None:
        while not remote.is_active:
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, self._retry_s)
            try:
                (await self._dial(remote)).close()
            except OSError as error:
                self._logger.warning(
                    "failed to activate endpoint (stay inactive for another interval)",
                    address=remote.address,
                    interval=format_duration(pause_s),
                    error=error.strerror or str(error) or "no answer",
                )
            else:
                remote.is_active = True
                self._logger.info("activated", address=remote.address)


def _ends_of(outgoing: socket.socket) -> Ends:
    """Return the ends of a dialled connection.  Both are None unless it is established."""
    try:
        return Ends(_end(outgoing.getsockname()), _end(outgoing.getpeername()))
    except OSError:
        return Ends(None, None)


def _source_of(outgoing: socket.socket) -> object:
    """Return None before the socket has begun to connect, and after its close."""
    try:
        address = outgoing.getsockname()
    except OSError:
        return None
    return _end(address) if address[1] else None


def _end(address: object) -> object:
    """Return a socket's *address* in the form that is the same at both ends of its connection."""
    return (unmapped(address[0]), address[1]) if isinstance(address, tuple) else address


def _send_at_once(connection: socket.socket) -> None:
    with suppress(OSError):  # macOS rejects options after a reset
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
