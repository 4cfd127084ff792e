"""Loopback ports for servers that stop and start again, by one method for Linux and macOS.

A bound TCP socket cannot keep a server's port.  On macOS, the server could not bind the same address, and clients of a
stopped server would wait instead of being refused.  So these ports lie below the ranges from which the systems assign
ports, and a UDP socket with the same number marks a port as taken, for all processes that use this module.
"""

from __future__ import annotations

import errno
import socket
from random import SystemRandom
from typing import Final

LOOPBACK: Final = "127.0.0.1"
PORTS: Final = range(15000, 32000)
"""Linux assigns ports from 32768 on, and macOS from 49152 on."""
ATTEMPTS_MAX: Final = 1000


def reserve_port() -> socket.socket:
    """Return a socket that reserves a free TCP port until it is closed.  ``getsockname()`` has the port.

    Raises OSError.
    """
    for port in SystemRandom().sample(PORTS, ATTEMPTS_MAX):  # test suites give each process the same seed
        try:
            return reserve(port)
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
    raise OSError(errno.EADDRINUSE, f"no port from {PORTS[0]} to {PORTS[-1]} is free on {LOOPBACK}")


def reserve(port: int) -> socket.socket:
    """Return a socket that reserves the TCP port *port*.  Raises OSError if that is reserved or in use."""
    reservation = socket.socket(type=socket.SOCK_DGRAM)
    try:
        reservation.bind((LOOPBACK, port))
        with socket.socket() as probe:
            probe.bind((LOOPBACK, port))
    except BaseException:
        reservation.close()
        raise
    return reservation


def check_port(port: int) -> None:
    """Raise OSError if a server cannot listen on *port*.  Recent connections do not prevent that."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((LOOPBACK, port))
        except OSError as error:
            raise OSError(error.errno, f"cannot listen on {LOOPBACK}:{port}: {error.strerror}") from error
