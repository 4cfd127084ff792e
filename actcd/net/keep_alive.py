"""TCP keep-alive, which Go turns on for every connection.

Its probes keep a quiet connection known to firewalls, and detect a peer that vanished without closing it.  Sockets get
it when they are made: in net/dialing.py, or from their listening socket, whose options they inherit.
"""

from __future__ import annotations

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
