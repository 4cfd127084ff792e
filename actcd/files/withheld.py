"""Keeps a member's sockets and locks from the children that its program forks.

A port stays bound, a connection open and a file locked until the last copy of its descriptor is closed.  A worker of
`multiprocessing` would hold them after the member has stopped.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final
from weakref import WeakSet

if TYPE_CHECKING:
    from socket import socket

_sockets: Final[WeakSet[socket]] = WeakSet()
_descriptors: Final[set[int]] = set()


def withhold_socket(opened: socket) -> socket:
    """Return *opened*, which forked children will not share."""
    _sockets.add(opened)
    return opened


def withhold(descriptor: int) -> int:
    """Return *descriptor*, which forked children will not share.  Only close() of this module may close it."""
    _descriptors.add(descriptor)
    return descriptor


def close(descriptor: int) -> None:
    """Close *descriptor*, which need not be withheld."""
    _descriptors.discard(descriptor)  # first, because the number may then belong to any other file
    os.close(descriptor)


def _after_fork() -> None:
    """Replace the descriptors.  If they were closed, their objects could later close others with the same numbers."""
    if numbers := (_descriptors | {each.fileno() for each in _sockets}) - {-1}:
        with open(os.devnull, "rb") as nothing:  # noqa: PTH123 - a device
            for number in numbers:
                os.dup2(nothing.fileno(), number, inheritable=False)


if hasattr(os, "register_at_fork"):  # Windows has no fork
    os.register_at_fork(after_in_child=_after_fork)
