"""Separate addresses of the nodes for each client, which identify the client of a recorded call.

Connections alone do not identify clients: several clients of one program may share a connection, and a client may have
several.
"""

from __future__ import annotations

import asyncio
import socket
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple, Self, override

from actcd.client import Client
from actcd.net.accepting import accept_connections, cancel_and_wait
from actcd.proxy.tcpproxy.forwarding import pass_on

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.testing.node import Node


class ClientAddress(NamedTuple):
    """The addresses of the nodes for one client."""

    urls: list[str]
    """One for each node."""

    @property
    def endpoints(self) -> list[str]:
        """The URLs without their scheme: ``127.0.0.1:PORT``."""
        return [url.rpartition("/")[2] for url in self.urls]

    @property
    def url(self) -> str:
        """URL of the first node."""
        return self.urls[0]

    @property
    def endpoint(self) -> str:
        """Address of the first node: ``127.0.0.1:PORT``."""
        return self.endpoints[0]

    @property
    def port(self) -> int:
        """Port of the first node."""
        return int(self.endpoint.rpartition(":")[2])

    def connect(self) -> Client:
        """Return an actcd.Client whose calls are recorded under this client's name.  The test has to close it."""
        return Client(self.urls, ordered=True)


class RecordedClient(Client, ClientAddress):
    """A Client with all permissions, and its addresses for other programs.  It connects at its first call."""

    def __new__(cls, address: ClientAddress, _node: Node) -> Self:
        """Create the tuple of the address."""
        return tuple.__new__(cls, address)

    def __init__(self, address: ClientAddress, node: Node) -> None:
        """Use the certificate authority and the user of *node*."""
        super().__init__(address.urls, ca=node.cacert, user=node.user or None, ordered=True)

    def __reduce__(self) -> tuple[type[ClientAddress], tuple[list[str]]]:
        """Pass only the addresses to other processes."""
        return ClientAddress, (self.urls,)

    @property
    @override
    def endpoints(self) -> list[str]:
        """The URLs without their scheme: ``127.0.0.1:PORT``."""
        return ClientAddress(self.urls).endpoints


class ClientAddresses:
    """Forwards connections to the nodes, and records the client of each.  `open` may be called from any thread."""

    def __init__(self, names: dict[str, str]) -> None:
        """*names* is filled with the name of each client, by the address that its node sees."""
        self._names = names
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="clients' addresses", daemon=True)
        self._thread.start()
        self._tasks: set[asyncio.Task[None]] = set()

    def open(self, client: str, nodes: Sequence[Node]) -> ClientAddress:
        """Return addresses of *nodes* for *client*."""
        urls = []
        for node in nodes:
            listener = socket.create_server(("127.0.0.1", 0))
            urls.append(f"{node.url.partition(':')[0]}://127.0.0.1:{listener.getsockname()[1]}")
            self._loop.call_soon_threadsafe(self._accept, listener, client, node.port)
        return ClientAddress(urls)

    def close(self) -> None:
        """Close all connections and listeners."""
        asyncio.run_coroutine_threadsafe(cancel_and_wait(self._tasks), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _accept(self, listener: socket.socket, client: str, port: int) -> None:
        task = self._loop.create_task(
            accept_connections(listener, lambda incoming, _: self._serve(incoming, client, port))
        )
        task.add_done_callback(lambda _: listener.close())
        self._tasks.add(task)

    async def _serve(self, incoming: socket.socket, client: str, port: int) -> None:
        """Forward one connection, or close it if the node is unreachable."""
        with socket.socket() as outgoing, suppress(OSError):
            for each in (incoming, outgoing):
                each.setblocking(False)
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            outgoing.bind(("127.0.0.1", 0))  # otherwise a connection to another node can get the same port
            await self._loop.sock_connect(outgoing, ("127.0.0.1", port))
            self._names["{}:{}".format(*outgoing.getsockname())] = client
            await pass_on(incoming, outgoing)
