"""TCP keep-alive: detects a peer that disappeared without closing its connection."""

from __future__ import annotations

import socket
import sys
from contextlib import suppress


def keep_alive(connection: socket.socket, interval_s: int) -> None:
    """Probe the peer of *connection* after each *interval_s* of silence."""
    with suppress(OSError):  # macOS rejects options after a reset, which the next read or write reports
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        if sys.platform == "darwin":
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPALIVE, interval_s)
        else:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, interval_s)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, interval_s)
