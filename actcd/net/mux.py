"""Detects the protocol of a new connection: HTTP/2 if it begins with the HTTP/2 preface, else HTTP/1.1.

This works the same with and without TLS, whatever was negotiated by ALPN.  After the decision, the transport passes the
input directly to the protocol's own object.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.net.fair_queue import NEW
from actcd.net.http1.connection import Http1Connection
from actcd.net.http2.connection import Http2Connection
from actcd.net.http2.frames import PREFACE
from actcd.net.lingering_close import peer_name
from actcd.net.transport import Receiver, Transport

if TYPE_CHECKING:
    from actcd.net.server_state import ServerState
    from actcd.net.timer_wheel import Bucket


def has_room(server: ServerState, transport: Transport) -> bool:
    """Whether the listener may keep the new connection *transport*."""
    limits = server.limits
    if server.draining:
        return False
    if len(server.connections) >= limits.connections_max:
        server.log_dropped(peer_name(transport), f"the listener has {limits.connections_max} connections")
        return False
    if limits.descriptor_max and transport.get_extra_info("socket").fileno() > limits.descriptor_max:
        server.log_dropped(peer_name(transport), "the limit of open files is nearly reached; raise it with ulimit -n")
        return False
    return True


class MuxConnection(Receiver):
    """A connection whose protocol is not known yet."""

    def __init__(self, server: ServerState, *, is_new: bool = True) -> None:
        """*is_new* is False after a handshake, which has waited among the fair queue's new connections already."""
        self._used_s = NEW if is_new else 0.0
        self._server = server
        self._seen = b""
        self._transport: Transport | None = None
        self._bucket: Bucket | None = None

    def connection_made(self, transport: Transport) -> None:
        """Register the connection, or close it if there are too many.  Called by the transport."""
        self._transport = transport
        if not has_room(self._server, transport):
            transport.abort()
            return
        self._server.register(self)
        timeout_s = self._server.limits.header_timeout_s
        self._bucket = self._server.deadlines.add(self, self._server.now() + timeout_s)

    def data_received(self, data: bytes) -> None:
        """Decide as soon as the input differs from the preface or contains all of it.  Called by the transport."""
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        self._seen += data
        known = self._seen[: len(PREFACE)]
        if known == PREFACE:
            http2 = (self._server.new_http2 or Http2Connection)(self._server, transport)
            http2.used_s = self._used_s
            self._hand_over(http2)
        elif not PREFACE.startswith(known):
            http1 = Http1Connection(self._server, transport)
            http1.used_s = self._used_s
            self._hand_over(http1)

    def connection_lost(self, exc: Exception | None) -> None:
        """Unregister the connection.  Called by the transport."""
        del exc
        self._forget()

    def expired(self, now_s: float) -> None:
        """Close the connection: the client has not sent enough in time."""
        del now_s
        self.close()

    def close(self) -> None:
        """Close immediately: no request has begun."""
        self._forget()
        if self._transport is not None:
            self._transport.abort()

    def abort(self) -> None:
        self.close()

    def drain(self) -> None:
        """Close: no request has begun."""
        self.close()

    def flush(self) -> None:
        """Do nothing: there is no output yet."""

    def _hand_over(self, protocol: Receiver) -> None:
        assert self._transport is not None, "not connected"
        self._forget()
        self._transport.set_protocol(protocol)
        protocol.data_received(self._seen)

    def _forget(self) -> None:
        self._server.unregister(self)
        if self._bucket is not None:
            self._bucket.pop(self, None)
            self._bucket = None
