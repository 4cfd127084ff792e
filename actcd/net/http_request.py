"""A single HTTP/1.1 request on a connection of its own.  It blocks, and follows no redirect."""

from __future__ import annotations

import socket
from contextlib import closing
from http.client import HTTPS_PORT, HTTPConnection, HTTPException
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.net.http1.chunks import BodyFault
from actcd.net.http1.response_reader import ResponseReader
from actcd.net.http_proxy import connect_through

if TYPE_CHECKING:
    import ssl
    from collections.abc import Mapping

    from actcd.net.http_proxy import Proxy

PIECE_BYTES_MAX: Final = 1 << 16


class Response(NamedTuple):
    """A response of any status."""

    status: int
    reason: str
    headers: Mapping[str, str]
    """Lower-case names."""
    body: bytes

    def page(self) -> bytes:
        """Return the body.  Raises OSError unless the status is 200."""
        if self.status != 200:
            raise OSError(f"the server responds with {self.status} {self.reason}")
        return self.body


def send_request(
    host: str,
    port: int,
    target: str,
    *,
    timeout_s: float,
    context: ssl.SSLContext | None = None,
    tunnel: Proxy | None = None,
    method: str = "GET",
    headers: Mapping[str, str] | None = None,
    body: bytes | None = None,
    is_long_poll: bool = False,
    read_bytes_max: int | None = None,
) -> Response:
    """Return the response for *target*, over TLS if there is a *context*.  Raises OSError.

    *timeout_s* limits the connection, and then each wait for the server, unless the request *is_long_poll*.
    A body longer than *read_bytes_max* is cut.
    """
    try:
        with closing(HTTPConnection(host, port)) as connection:
            connection.sock = connect_through(tunnel, host, port, timeout_s)
            connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.sock.settimeout(timeout_s)
            if context is not None:
                connection.sock = secured = context.wrap_socket(connection.sock, server_hostname=host)
                secured.suppress_ragged_eofs = False  # type: ignore[attr-defined]  # a body may end with the connection
                connection.default_port = HTTPS_PORT  # the header Host omits it
            if is_long_poll:
                connection.sock.settimeout(None)  # TCP's keep-alive still notices a lost server
            connection.request(method, target, body, headers or {})
            response, content = ResponseReader(), bytearray()
            while not response.done and (read_bytes_max is None or len(content) <= read_bytes_max):
                content += receive_piece(connection.sock, response)
            return Response(response.status, response.reason, response.headers, bytes(content[:read_bytes_max]))
    except HTTPException as error:
        raise OSError(str(error) or type(error).__name__) from error


def receive_piece(connected: socket.socket, response: ResponseReader) -> bytes:
    """Wait for more of *response*, and return the new part of its body.  Raises OSError.

    http.client's reader takes most interim responses for the final one, and a body that ends early for a whole one.
    """
    data = connected.recv(PIECE_BYTES_MAX)
    try:
        if not data:
            response.end()
        return response.feed(data)
    except BodyFault as fault:
        raise (OSError if data else ConnectionError)(str(fault)) from fault
