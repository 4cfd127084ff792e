"""Reserved ports, on the real loopback address."""

import socket

import pytest

from actcd.net import ports
from actcd.net.ports import LOOPBACK, reserve, reserve_port


def test_a_server_listens_on_a_reserved_port_without_any_socket_option():
    with reserve_port() as reservation, socket.socket() as server:
        server.bind(reservation.getsockname())
        server.listen()
        socket.create_connection(reservation.getsockname(), 10.0).close()


def test_a_reserved_port_without_a_server_refuses_connections():
    with reserve_port() as reservation, pytest.raises(ConnectionRefusedError):
        socket.create_connection(reservation.getsockname(), 10.0)


def test_a_port_is_not_reserved_twice():
    with reserve_port() as reservation, pytest.raises(OSError, match="in use"):
        reserve(reservation.getsockname()[1])


def test_the_port_of_another_program_is_not_reserved(monkeypatch):
    with socket.create_server((LOOPBACK, 0)) as server:
        monkeypatch.setattr(ports, "PORTS", [server.getsockname()[1]] * ports.ATTEMPTS_MAX)
        with pytest.raises(OSError, match=r"no port from \d+ to \d+ is free"):
            reserve_port()
