"""Accepts connections, and leaves no socket or task behind when it is cancelled.

asyncio's own means leak at that moment: start_server and sock_accept deliver a socket some turns of the loop after they
accept it, and a task that is cancelled before its first step runs none of its ``finally`` clauses.
"""

from __future__ import annotations

import asyncio
import errno
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Collection, Coroutine

ACCEPT_PAUSE_S: Final = 0.1

ACCEPTS_A_TURN: Final = 16
"""Connections accepted in one turn of the event loop, so that a burst delays no other work."""

_TEMPORARY: Final = {errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM}
"""Errors of accept(): resources that are free again when connections end."""


async def accept_each(
    listener: socket.socket, take: Callable[[socket.socket, object], object], on_error: Callable[[OSError], object]
) -> None:
    """Give *take* the non-blocking socket and the address of each connection, until cancelled.

    After *on_error* has received an error of *listener*, accepting pauses.  The caller closes *listener*.
    """
    listener.setblocking(False)
    while True:
        for _ in range(ACCEPTS_A_TURN):
            try:
                incoming, address = listener.accept()
            except BlockingIOError:
                await _wait_until_readable(listener)
            except ConnectionAbortedError:
                pass  # the client has left
            except OSError as error:
                on_error(error)
                await asyncio.sleep(ACCEPT_PAUSE_S)
            else:
                incoming.setblocking(False)
                take(incoming, address)
        await asyncio.sleep(0)


async def accept_connections(
    listener: socket.socket,
    serve: Callable[[socket.socket, object], Coroutine[None, None, None]],
    on_pause: Callable[[OSError], object] = lambda _: None,
) -> None:
    """Run *serve* with the socket and address of each connection, and close the socket afterwards, until cancelled.

    *on_pause* receives temporary errors of *listener*; others are raised.  The caller closes *listener*.
    """
    sockets: dict[asyncio.Task[None], socket.socket] = {}

    def take(incoming: socket.socket, address: object) -> None:
        task = asyncio.create_task(serve(incoming, address))
        sockets[task] = incoming
        task.add_done_callback(lambda done: sockets.pop(done).close())

    def on_error(error: OSError) -> None:
        if error.errno not in _TEMPORARY:
            raise error
        on_pause(error)

    try:
        await accept_each(listener, take, on_error)
    finally:
        await cancel_and_wait(list(sockets))


async def cancel_and_wait(tasks: Collection[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks)


async def _wait_until_readable(listener: socket.socket) -> None:
    loop, readable, descriptor = asyncio.get_running_loop(), asyncio.Event(), listener.fileno()
    loop.add_reader(descriptor, readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(descriptor)
