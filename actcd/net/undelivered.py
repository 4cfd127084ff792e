"""The bytes that a TCP socket has not delivered yet.

While packets are lost, the kernel retransmits them for minutes, even after close() or the end of the process.  A write
that its client has given up could then take effect after that client's later writes.
"""

from __future__ import annotations

import socket
import struct
import sys
from contextlib import suppress
from typing import Final

STALLED_ATTEMPTS_MIN: Final = 2
"""Consecutive retransmissions or probes without an acknowledgement.  Two take at least 0.6 s."""


def reset_at_close(connected: socket.socket, *, resets: bool = True) -> None:
    """Set whether the socket's close discards its undelivered bytes, and resets the connection."""
    with suppress(OSError):  # macOS rejects options after a reset
        connected.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))


def is_stalled(connected: socket.socket) -> bool:
    """Whether the other machine has stopped acknowledging, which a slow server does not.  Only Linux reports that."""
    if sys.platform == "linux":
        with suppress(OSError):  # a Unix socket, or a closed one
            _, _, retransmissions_count, probes_count = connected.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 4)
            return max(retransmissions_count, probes_count) >= STALLED_ATTEMPTS_MIN
    return False
