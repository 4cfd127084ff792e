"""A single HTTP/1.1 request on a connection of its own.  It blocks, and follows no redirect."""

from __future__ import annotations

import socket
from contextlib import closing
from http.client import HTTPS_PORT, HTTPConnection, HTTPException, HTTPMessage
from typing import TYPE_CHECKING, NamedTuple

from actcd.net.http_proxy import connect_through

if TYPE_CHECKING:
    import ssl
    from collections.abc import Mapping

    from actcd.net.http_proxy import Proxy


class Response(NamedTuple):
    """A response of any status."""

    status: int
    reason: str
    headers: HTTPMessage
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
                connection.sock = context.wrap_socket(connection.sock, server_hostname=host)
                connection.default_port = HTTPS_PORT  # the header Host omits it
            if is_long_poll:
                connection.sock.settimeout(None)  # TCP's keep-alive still notices a lost server
            connection.request(method, target, body, headers or {})
            with connection.getresponse() as response:
                return Response(response.status, response.reason, response.headers, response.read(read_bytes_max))
    except HTTPException as error:
        raise OSError(str(error) or type(error).__name__) from error
