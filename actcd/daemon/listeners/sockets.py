"""Listening sockets for URLs: TCP, and Unix sockets, whose file name consists of the URL's host and path."""

from __future__ import annotations

import errno
import os
import socket
import stat
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

from actcd.files.withheld import withhold_socket
from actcd.net.keep_alive import keep_alive

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.config.urls import Url

LISTEN_BACKLOG = 65_535
"""The kernel lowers it to its own limit, which Go asks for."""
ALL_ADDRESSES = frozenset({"", "0.0.0.0", "::"})  # noqa: S104 - only if the operator asks for it
"""Hosts that stand for all addresses of the machine, of IPv4 and IPv6, as in Go."""


class ListenError(Exception):
    """The address cannot be listened on.  The text is for the operator."""


def bind_host(url: Url) -> str:
    """Return the address to bind for *url*.  For localhost, it is the IPv4 loopback address, as for most clients."""
    return "127.0.0.1" if url.host == "localhost" else url.host


def listen(url: Url, *, reuse_port: bool = False, beside: Iterable[Url] = ()) -> socket.socket:
    """Return a listening socket for *url*.  Clients that connect early wait until they are served.

    With *reuse_port*, several processes can listen on one port, and the kernel distributes the clients.  0.0.0.0 leaves
    IPv6 to a URL *beside* it that has such an address and the same port.  Raises ListenError.
    """
    try:
        if url.is_unix:
            return _listen_unix(url.host + url.path)
        ipv6_is_taken = any(other != url and ":" in other.host and other.port == url.port for other in beside)
        return listen_tcp(bind_host(url), url.port, reuse_port=reuse_port, both_families=not ipv6_is_taken)
    except OSError as error:
        reason = error.strerror or str(error)
        raise ListenError(
            f"cannot listen on {url}: {reason}. Is another server running there? Choose another address"
        ) from error


def listen_tcp(host: str, port: int, *, reuse_port: bool = False, both_families: bool = True) -> socket.socket:
    """Return a non-blocking socket that listens on *host*; for a name, on its IPv4 address if it has one.

    Raises OSError.
    """
    is_dual = host in ALL_ADDRESSES and both_families and socket.has_dualstack_ipv6()
    found = socket.getaddrinfo(
        "::" if is_dual else host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
    )
    family, _, _, _, address = min(found, key=lambda each: each[0] != socket.AF_INET)
    with ExitStack() as failed:
        made = failed.enter_context(socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP))
        # Go sets it on all listeners, so etcd's setting has no effect on Linux, and neither has ours.
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if reuse_port:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        if is_dual:
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        keep_alive(made)
        made.bind(address)
        made.listen(LISTEN_BACKLOG)
        made.setblocking(False)
        failed.pop_all()
    return withhold_socket(made)


def file_of(listening: socket.socket) -> str:
    """Return the file name of a Unix socket; empty for other sockets."""
    return str(listening.getsockname()) if listening.family is socket.AF_UNIX else ""


def remove_file(path: str) -> None:
    """Remove the file of a closed Unix socket, if *path* is not empty."""
    if path:
        with suppress(OSError):
            os.unlink(path)  # noqa: PTH108 - a name from the kernel


def _listen_unix(path: str) -> socket.socket:
    _remove_stale(path)
    with ExitStack() as failed:
        made = failed.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_STREAM))
        made.bind(path)
        made.listen(LISTEN_BACKLOG)
        made.setblocking(False)
        failed.pop_all()
    return withhold_socket(made)


def _remove_stale(path: str) -> None:
    """Remove the socket file of an earlier process.  Raises OSError if it is in use, or not a socket."""
    try:
        found = os.stat(path)  # noqa: PTH116 - the name of a socket
    except FileNotFoundError:
        return
    if not stat.S_ISSOCK(found.st_mode):
        raise OSError(errno.EEXIST, "a file with that name exists, and is not a socket")
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        try:
            probe.connect(path)
        except ConnectionRefusedError:
            os.unlink(path)  # noqa: PTH108 - see above
            return
    raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
