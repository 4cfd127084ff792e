"""The peer of a transport, and a way to close it without losing the last response."""

from __future__ import annotations

import fcntl
import sys
import termios
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.inputs.addresses import host_port
from actcd.net.tls.certificates import common_name_in

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.timer_wheel import TimerWheel
    from actcd.net.transport import Transport

LINGER_S: Final = 1.0
"""Time from the last sent byte to the close.  Input is ignored in between, so that the client can read the response."""

STALL_S: Final = 10.0
"""A client that reads nothing for this long is disconnected, even if its last response is not fully sent."""


def unmapped(host: str) -> str:
    """Return the address *host* as its client knows it: a listener for both families shows IPv4 as ::ffff:10.0.0.1."""
    return host.removeprefix("::ffff:") if "." in host else host


def peer_name(transport: Transport) -> str:
    """Return the client's address, ``host:port`` or the path of a unix socket."""
    name = transport.get_extra_info("peername")
    if isinstance(name, tuple):
        return host_port(unmapped(name[0]), name[1])
    return str(name or "")


def common_name(transport: Transport) -> str | None:
    """Return the subject CN of the verified client certificate, if one was given."""
    certificate = transport.get_extra_info("peercert")
    return common_name_in(certificate) if certificate else None


def unacknowledged_bytes(transport: Transport) -> int:
    """Return the kernel's bytes that the client's machine has not acknowledged.  Only Linux reports them.

    They show the progress of a slow reader: the kernel accepts more only after a third of its buffer of up to 4 MB.
    """
    # A Unix socket would count the bytes that its client has not read.
    is_tcp = isinstance(transport.get_extra_info("peername"), tuple)
    if is_tcp and (connected := transport.get_extra_info("socket")) is not None:
        with suppress(OSError, ValueError):
            return int.from_bytes(fcntl.ioctl(connected.fileno(), termios.TIOCOUTQ, bytes(4)), sys.byteorder)
    return 0


def lingering_close(transport: Transport, deadlines: TimerWheel, now: Callable[[], float]) -> None:
    """Send the buffered data and the end of the stream, then close.

    A client that stops reading is disconnected after a while.  The socket is not closed immediately: with unread input
    that would reset the connection, and the last response might be lost.
    """
    if not transport.is_closing():
        transport.write_eof()
        _DelayedClose(transport, deadlines, now)


class _DelayedClose:
    """Closes a connection whose client neither reads the rest nor disconnects."""

    def __init__(self, transport: Transport, deadlines: TimerWheel, now: Callable[[], float]) -> None:
        self._transport = transport
        self._deadlines = deadlines
        self._left_bytes = self._count_left()
        self._wait(now())

    def expired(self, now_s: float) -> None:
        left_bytes, self._left_bytes = self._left_bytes, self._count_left()
        if self._left_bytes < left_bytes:
            self._wait(now_s)
        else:
            self._transport.abort()

    def _count_left(self) -> int:
        """Return 0 once the kernel has all bytes, because it also delivers them after the close."""
        size_bytes = self._transport.get_write_buffer_size()
        return size_bytes + unacknowledged_bytes(self._transport) if size_bytes else 0

    def _wait(self, now_s: float) -> None:
        self._deadlines.add(self, now_s + (STALL_S if self._left_bytes else LINGER_S))
