"""TCP keep-alive, which Go turns on for every connection.

Its probes keep a quiet connection known to firewalls, and detect a peer that vanished without closing it.  Sockets get
it when they are made: in net/dialing.py, or from their listening socket, whose options they inherit.
"""

from __future__ import annotations

import os
import socket
import sys
from contextlib import suppress
from typing import Final

INTERVAL_S: Final = 15
"""Silence before each probe (Go's default).  Linux gives up after nine."""


def keep_alive(tcp: socket.socket) -> None:
    with suppress(OSError, AttributeError):  # macOS rejects options after a reset, and some systems lack the intervals
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        if sys.platform == "darwin":
            tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPALIVE, INTERVAL_S)
        else:
            tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, INTERVAL_S)
        tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, INTERVAL_S)


def keep_port_alive(port: int) -> None:
    """Turn keep-alive on for this process' sockets with the local *port*.  grpcio neither does so nor exposes them."""
    with suppress(OSError):  # /proc may not be mounted
        for name in os.listdir("/dev/fd"):  # noqa: PTH208 - only the numbers are needed
            with suppress(OSError):  # not a socket, or closed meanwhile
                _keep_alive_at(int(name), port)


def _keep_alive_at(descriptor: int, port: int) -> None:
    # Not a duplicate, because closing one releases the locks of a file.  The flag stops Python from applying a default
    # timeout, which would make a socket of the embedding program non-blocking.
    borrowed = socket.socket(type=socket.SOCK_STREAM | getattr(socket, "SOCK_NONBLOCK", 0), fileno=descriptor)
    try:
        address = borrowed.getsockname()
        if isinstance(address, tuple) and address[1] == port:
            keep_alive(borrowed)
    finally:
        borrowed.detach()
