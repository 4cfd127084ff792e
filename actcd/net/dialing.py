"""TCP connections to a host with several addresses, of which some may drop packets.

Python's own functions give the first address all the time, so that the second is never tried.
"""

from __future__ import annotations

import socket
import time
from typing import TYPE_CHECKING, Any, Final

from actcd.net.keep_alive import keep_alive

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable, Sequence

    Address = tuple[Any, ...]
    """An item of `socket.getaddrinfo`."""

HEAD_START_S: Final = 0.3
"""Time after which the next address is tried beside those that have not answered (Go's value)."""

SHARE_S_MIN: Final = 0.5
"""Shortest time for one address of a blocking connection, so that many addresses do not rule out a distant host."""


def connect(host: str, port: int, timeout_s: float) -> socket.socket:
    """Return a connection, whose timeout is the rest of *timeout_s*.  The addresses share the time.  Raises OSError."""
    addresses = _alternating(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
    deadline_s = time.monotonic() + timeout_s
    failure: OSError | None = None
    for tried, (family, kind, protocol, _, address) in enumerate(addresses):
        left_s = deadline_s - time.monotonic()
        if left_s <= 0:
            break
        made = None
        try:
            made = socket.socket(family, kind, protocol)
            keep_alive(made)
            made.settimeout(min(left_s, max(SHARE_S_MIN, left_s / (len(addresses) - tried))))
            made.connect(address)
            made.settimeout(max(deadline_s - time.monotonic(), 0.001))
        except BaseException as error:
            if made is not None:
                made.close()
            if not isinstance(error, OSError):
                raise
            failure = error
        else:
            return made
    raise failure or TimeoutError("timed out")


async def connect_async(
    host: str, port: int, prepare: Callable[[socket.socket], object] = lambda _: None
) -> socket.socket:
    """Return a non-blocking connection to the first address that answers.  Raises OSError; has no timeout.

    *prepare* is called with each socket before it connects.
    """
    import asyncio  # the blocking client starts faster without it

    try:  # an address needs no thread that asks DNS
        found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    except socket.gaierror:
        found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    if len(found) == 1:
        return await _attempt(found[0], prepare)
    untried = _alternating(found)
    attempts: list[asyncio.Task[socket.socket]] = []
    winner = None
    try:
        while winner is None:
            if untried:
                attempts.append(asyncio.create_task(_attempt(untried.pop(0), prepare)))
            pending = [each for each in attempts if not each.done()]
            if pending:
                timeout_s = HEAD_START_S if untried else None
                await asyncio.wait(pending, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
            winner = next((each for each in attempts if each.done() and each.exception() is None), None)
            if winner is None and not untried and all(each.done() for each in attempts):
                return attempts[0].result()  # raises its error
        return winner.result()
    finally:
        for attempt in attempts:
            if attempt is not winner and not attempt.cancel():
                _discard(attempt)


def _discard(attempt: asyncio.Task[socket.socket]) -> None:
    if not attempt.cancelled() and attempt.exception() is None:
        attempt.result().close()


async def _attempt(address: Address, prepare: Callable[[socket.socket], object]) -> socket.socket:
    import asyncio

    made = socket.socket(*address[:3])
    try:
        made.setblocking(False)
        keep_alive(made)
        prepare(made)
        await asyncio.get_running_loop().sock_connect(made, address[4])
    except BaseException:
        made.close()
        raise
    return made


def _alternating(addresses: Sequence[Address]) -> list[Address]:
    """Return *addresses* with IPv4 and IPv6 alternating, because often a whole family is unreachable."""
    families = [address[0] for address in addresses]
    order = sorted(range(len(addresses)), key=lambda at: families[:at].count(families[at]))
    return [addresses[at] for at in order]
