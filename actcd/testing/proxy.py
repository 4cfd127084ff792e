"""A proxy in front of one member's peer port, which can block, hold back, delay or break the traffic.

The first request of a connection names the member that has dialled it.  Faults apply to one direction between two
members, whichever of them has dialled: streams carry messages from the dialled member to the dialling one.
"""

import asyncio
import re
import socket
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.net.accepting import accept_connections, cancel_and_wait

if TYPE_CHECKING:
    from collections.abc import Sequence

READ_BYTES_MAX: Final = 1 << 16
_SENDER: Final = re.compile(rb"x-server-from: ([0-9a-f]+)\r\n", re.IGNORECASE)


class Proxy:
    """Forwards connections to one member's peer port.  Its methods may be called from any thread."""

    def __init__(self, loop: asyncio.AbstractEventLoop, target_port: int) -> None:
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = int(self._listener.getsockname()[1])
        self.broken_count = 0
        """Requests that *break_off* has cut."""
        self._loop = loop
        self._target_port = target_port
        self._blocked: frozenset[str] = frozenset()
        self._all_blocked = False
        self._held_from: frozenset[str] = frozenset()
        self._held_to: frozenset[str] = frozenset()
        self._delay_s = 0.0
        self._break: tuple[bytes, int, int] = (b"", 0, 0)
        self._changed = asyncio.Event()
        self._open: dict[asyncio.StreamWriter, str] = {}
        asyncio.run_coroutine_threadsafe(self._start(), loop).result(10.0)

    def block(self, senders: Sequence[str], *, everybody: bool = False) -> None:
        """Close and reject the connections of these members (hexadecimal ids), or of all.

        An empty list ends the block.
        """
        asyncio.run_coroutine_threadsafe(self._block(frozenset(senders), everybody=everybody), self._loop).result(10.0)

    def hold(self, *, from_members: Sequence[str] = (), to_members: Sequence[str] = ()) -> None:
        """Hold back messages to the member behind this proxy from some members, and messages from it to some.

        Connections stay open.  Messages are delivered when their member is no longer listed.
        """
        self._loop.call_soon_threadsafe(self._hold, frozenset(from_members), frozenset(to_members))

    def delay(self, delay_s: float) -> None:
        """Delay all data by *delay_s* in each direction."""
        self._delay_s = delay_s

    def break_off(self, start: bytes, after_bytes: int, times: int) -> None:
        """Cut the next *times* connections whose request begins with *start*, after *after_bytes*."""
        self._break = (start, after_bytes, times)

    def close(self) -> None:
        """Close all connections and the listener."""
        asyncio.run_coroutine_threadsafe(self._close(), self._loop).result(10.0)

    async def _start(self) -> None:
        self._accepting = asyncio.create_task(accept_connections(self._listener, self._serve))

    async def _close(self) -> None:
        await cancel_and_wait([self._accepting])
        self._listener.close()

    async def _block(self, senders: frozenset[str], *, everybody: bool) -> None:
        self._blocked, self._all_blocked = senders, everybody
        for writer, sender in list(self._open.items()):
            if everybody or sender in senders:
                writer.transport.abort()

    def _hold(self, from_members: frozenset[str], to_members: frozenset[str]) -> None:
        self._held_from, self._held_to = from_members, to_members
        self._changed.set()
        self._changed = asyncio.Event()

    async def _serve(self, incoming: socket.socket, _address: object) -> None:
        reader, writer = await asyncio.open_connection(sock=incoming)
        try:
            await self._forward(reader, writer)
        finally:
            writer.transport.abort()

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError):
            head = await reader.readuntil(b"\r\n\r\n")
            found = _SENDER.search(head)
            sender = found[1].decode() if found else ""
            if self._keeps_out(sender):
                return
            there_reader, there_writer = await asyncio.open_connection("127.0.0.1", self._target_port)
            self._open[writer] = self._open[there_writer] = sender
            try:
                if self._keeps_out(sender):  # it may have been blocked while the connection was opened
                    return
                there_writer.write(head)
                async with asyncio.TaskGroup() as pumps:
                    pumps.create_task(self._pump(reader, there_writer, sender, bytes_max=self._take_break(head)))
                    pumps.create_task(self._pump(there_reader, writer, sender, answers=True))
            finally:
                del self._open[writer], self._open[there_writer]
                there_writer.transport.abort()

    def _keeps_out(self, sender: str) -> bool:
        return self._all_blocked or sender in self._blocked

    def _take_break(self, head: bytes) -> int | None:
        start, after_bytes, times = self._break
        if not times or not head.startswith(start):
            return None
        self._break = (start, after_bytes, times - 1)
        self.broken_count += 1
        return after_bytes

    async def _pump(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        sender: str,
        *,
        answers: bool = False,
        bytes_max: int | None = None,
    ) -> None:
        passed_bytes = 0
        try:
            with suppress(OSError):
                while data := await reader.read(READ_BYTES_MAX):
                    if self._delay_s:
                        await asyncio.sleep(self._delay_s)
                    while sender in (self._held_to if answers else self._held_from):
                        await self._changed.wait()
                    passed_bytes += len(data)
                    if bytes_max is not None and passed_bytes > bytes_max:
                        break
                    writer.write(data)
                    await writer.drain()
        finally:
            writer.transport.abort()
