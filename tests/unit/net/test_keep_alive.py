"""TCP keepalive for connections whose peer may vanish silently."""

from __future__ import annotations

import socket

from actcd.net.keep_alive import keep_alive


def test_keepalive_is_enabled() -> None:
    """Without it, a connection to a machine that lost its power would stay open forever."""
    with socket.socket() as connection:
        keep_alive(connection)
        assert connection.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
        assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL) == 15


def test_a_connection_that_rejects_options_is_no_error():
    """On macOS, a reset connection does that. A closed socket stands in for it."""
    connection = socket.socket()
    connection.close()
    assert keep_alive(connection) is None
