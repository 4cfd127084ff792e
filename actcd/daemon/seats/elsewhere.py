"""Whether the cluster of a backup still runs at other addresses. A restore is then a drill, and succeeds nobody."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.inputs.addresses import address_of

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.core.seats.listed import Seat
    from actcd.core.seats.recovery import Predecessor

CONNECT_TIMEOUT_S: Final = 3.0


def runs_elsewhere(cluster: Predecessor, listed: Iterable[Seat]) -> bool:
    """Return whether *cluster* has none of the *listed* addresses, and one of its own accepts a connection.

    Nothing is sent, because a drill may lack that cluster's certificates.
    """
    theirs = _addresses(cluster.peer_urls)
    if theirs & _addresses(seat.url for seat in listed):
        return False
    with ThreadPoolExecutor() as pool:
        return any(pool.map(_accepts, theirs))


def _addresses(urls: Iterable[str]) -> set[tuple[str, int]]:
    """Return their hosts and ports, also with each IP address, because a host has several names."""
    found = set()
    for url in urls:
        with suppress(OSError, ValueError):
            host, port = address_of(url)
            if url.startswith("http") and host and port:
                found.add((host, port))
                found |= {(str(it[4][0]), port) for it in socket.getaddrinfo(host, port)}
    return found


def _accepts(address: tuple[str, int]) -> bool:
    with suppress(OSError, ValueError), socket.create_connection(address, CONNECT_TIMEOUT_S):
        return True
    return False
