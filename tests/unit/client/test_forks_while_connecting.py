"""A green thread that was connecting at a fork goes on in the child, which must not use that socket."""

import socket

import pytest

from actcd.client.drivers import blocking, blocking_channel
from actcd.client.endpoints import Endpoint


@pytest.mark.parametrize("module", [blocking, blocking_channel])
def test_a_socket_from_before_the_fork_is_closed_unused(module, monkeypatch):
    monkeypatch.setattr(module, "getpid", iter([1, 2]).__next__)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        host, port = listener.getsockname()
        connect = {
            blocking: lambda: blocking.connect_any(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM), 30),
            blocking_channel: lambda: blocking.Channel.connect(Endpoint(host, port, tls=False), None, None, 30),
        }[module]
        with pytest.raises(OSError, match="the process has forked"):
            connect()
        with listener.accept()[0] as accepted:
            assert accepted.recv(1) == b""
