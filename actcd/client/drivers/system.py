"""The clock, the randomness and the sockets of this operating system, for both forms of the client."""

from __future__ import annotations

import os
import socket
import time
from functools import partial
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

READ_BYTES: Final = 262_144
READS_MAX: Final = 16
"""Maximum number of socket reads before a call begins.  A server that keeps sending must not delay it for ever."""
STALLED: Final = "the connection was reset, because its packets are lost"

_CLOCK: Final = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))
now: Final[Callable[[], float]] = time.monotonic if _CLOCK is None else partial(time.clock_gettime, _CLOCK)
"""Monotonic seconds.  On Linux and macOS they include suspensions of the machine, during which leases expire, too."""


def jitter() -> float:
    """Return a random factor from 0.5 to 1.  The module random would repeat itself in programs that seed it."""
    return 1 - os.urandom(1)[0] / 510


def unix_family() -> int:
    """Return the address family of Unix sockets; raises ValueError on Windows."""
    if not hasattr(socket, "AF_UNIX"):
        raise ValueError("this system has no Unix sockets")
    return socket.AF_UNIX
