"""The TCP gateway on real sockets: forwarding, and members that do not respond."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from random import Random
from typing import TYPE_CHECKING, Any

from actcd.net.dns_srv import Srv
from actcd.proxy.tcpproxy import tcp_proxy
from actcd.proxy.tcpproxy.remotes import Remotes
from actcd.proxy.tcpproxy.tcp_proxy import TcpProxy
from tests.support.linux import needs_linux

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

WAIT_S = 10.0


class Log:
    """A logger that records its events."""

    def __init__(self) -> None:
        self.events: list[str] = []
        self._waiting: dict[str, asyncio.Event] = {}

    def __getattr__(self, _level: str) -> Callable[..., None]:
        return self._tell

    async def told(self, event: str) -> None:
        """Wait until *event* is logged."""
        if event not in self.events:
            await self._waiting.setdefault(event, asyncio.Event()).wait()

    def _tell(self, event: str, **_: object) -> None:
        self.events.append(event)
        if event in self._waiting:
            self._waiting[event].set()


def listening() -> socket.socket:
    return socket.create_server(("127.0.0.1", 0))


def through(endpoints: list[Srv], client: Callable[[int, Log], Coroutine[Any, Any, None]]) -> Log:
    """Run a gateway while *client* runs with its port and its log.

    Without *endpoints*, the gateway connects to itself.
    """
    log = Log()

    async def both() -> None:
        with listening() as listener:
            port = listener.getsockname()[1]
            gateway = TcpProxy(Remotes(endpoints or [Srv("127.0.0.1", port)], Random(1)), 60.0, log)
            serving = asyncio.create_task(gateway.run(listener))
            try:
                await asyncio.wait_for(client(port, log), WAIT_S)
            finally:
                serving.cancel()
                with suppress(asyncio.CancelledError):
                    await serving

    asyncio.run(both())
    return log


async def shouting(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Read until the client has finished, then respond with the same text in upper case."""
    said = await reader.read()
    writer.write(said.upper())
    writer.close()


def member(port_of: list[int]) -> Callable[[], Coroutine[Any, Any, asyncio.Server]]:
    async def start() -> asyncio.Server:
        server = await asyncio.start_server(shouting, "127.0.0.1", port_of[0] if port_of else 0)
        port_of[:] = [server.sockets[0].getsockname()[1]]
        return server

    return start


async def said_through(port: int, said: bytes) -> bytes:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    try:
        writer.write(said)
        writer.write_eof()
        return await reader.read()
    except OSError:
        return b""
    finally:
        writer.close()


def test_each_direction_of_a_connection_ends_by_itself() -> None:
    """A client that has closed its side still gets the whole response, which etcd's gateway would cut off."""
    long = b"x" * 5_000_000

    async def run() -> None:
        async with await member([])() as server:
            target = Srv("127.0.0.1", server.sockets[0].getsockname()[1])

            async def client(port: int, _log: Log) -> None:
                assert await said_through(port, long) == long.upper()

            await asyncio.to_thread(through, [target], client)

    asyncio.run(run())


def test_an_unavailable_member_is_skipped_and_retried() -> None:
    """Clients do not notice. When the member is back, it gets connections again, long before the longest pause."""
    with listening() as gone:
        gone_port = gone.getsockname()[1]

    async def client(port: int, log: Log) -> None:
        async with await member(there)():
            for _ in range(4):
                assert await said_through(port, b"a") == b"A"
            with socket.create_server(("127.0.0.1", gone_port)):
                await log.told("activated")

    with listening() as reserved:
        there = [reserved.getsockname()[1]]
    log = through([Srv("127.0.0.1", gone_port), Srv("127.0.0.1", there[0])], client)
    assert log.events[:2] == ["ready to proxy client requests", "deactivated endpoint"]
    assert log.events.count("deactivated endpoint") == 1


def test_a_connection_that_leads_back_is_cut() -> None:
    """The name of an endpoint may later resolve to this gateway. Each connection would then open another one."""

    async def client(port: int, _log: Log) -> None:
        assert await said_through(port, b"a") == b""

    log = through([], client)
    assert log.events == ["ready to proxy client requests", "deactivated endpoint"]


def test_a_connection_that_leads_back_is_cut_before_its_dial_has_returned(monkeypatch) -> None:
    connect, dials = tcp_proxy.connect_async, []

    async def connect_and_hang(*arguments, **options):
        dials.append(arguments)
        with await connect(*arguments, **options):
            await asyncio.Event().wait()

    async def client(port: int, log: Log) -> None:
        with socket.create_connection(("127.0.0.1", port)):
            await log.told("deactivated endpoint")
        assert len(dials) == 1

    monkeypatch.setattr(tcp_proxy, "connect_async", connect_and_hang)
    through([], client)


@needs_linux
def test_a_client_with_the_source_port_of_an_outgoing_connection_is_served(monkeypatch) -> None:
    """The kernel gives one source port to several connections if their destinations differ."""

    def bind_shared(connection: socket.socket, port: int = 0) -> None:
        if not connection.getsockname()[1]:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            connection.bind(("127.0.0.1", port))

    monkeypatch.setattr(tcp_proxy, "_send_at_once", bind_shared)  # the gateway calls it before it connects

    def connect_twice(port: int) -> None:
        with socket.create_connection(("127.0.0.1", port)), socket.socket() as second:
            outgoing, source = server.accept()
            with outgoing:
                bind_shared(second, source[1])
                second.connect(("127.0.0.1", port))
                server.accept()[0].close()

    with listening() as server:
        server.settimeout(WAIT_S / 2)
        target = Srv("127.0.0.1", server.getsockname()[1])
        log = through([target], lambda port, _log: asyncio.to_thread(connect_twice, port))
    assert log.events == ["ready to proxy client requests"]


def test_a_client_is_served_while_the_gateway_dials_for_another(monkeypatch) -> None:
    """The socket of that attempt has no destination yet, which the check for the gateway's own connections reads."""
    connect, dialling = tcp_proxy.connect_async, asyncio.Event()

    async def hang_once(host, port, prepare, **options):
        if not dialling.is_set():
            with socket.socket() as attempt:
                prepare(attempt)
                dialling.set()
                await asyncio.Event().wait()
        return await connect(host, port, prepare, **options)

    monkeypatch.setattr(tcp_proxy, "connect_async", hang_once)

    async def client(port: int, _log: Log) -> None:
        async with await asyncio.start_server(shouting, sock=server):
            with socket.create_connection(("127.0.0.1", port)):
                await dialling.wait()
                assert await said_through(port, b"a") == b"A"

    with listening() as server:
        through([Srv("127.0.0.1", server.getsockname()[1])], client)


def test_without_any_member_connections_are_closed() -> None:
    """They are closed immediately, so that clients try other endpoints."""
    with listening() as gone:
        target = Srv("127.0.0.1", gone.getsockname()[1])

    async def client(port: int, _log: Log) -> None:
        assert await said_through(port, b"a") == b""
        assert await said_through(port, b"a") == b""

    assert through([target], client).events.count("deactivated endpoint") == 1
