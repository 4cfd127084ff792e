"""The proxy between members of `actcd.testing`."""

import asyncio
import socket
import threading
from contextlib import closing, suppress

import pytest

from actcd.testing.proxy import Proxy


@pytest.fixture
def loop():
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    yield loop
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture
def busy_port():
    """The port of a member that accepts no connections, because its queue is full."""
    with closing(socket.create_server(("127.0.0.1", 0), backlog=0)) as server, closing(socket.socket()) as first:
        first.connect(server.getsockname())
        yield server.getsockname()[1]


def test_close_ends_connections_that_are_not_forwarded_yet(loop, busy_port):
    proxy = Proxy(loop, busy_port)
    with (
        closing(socket.create_connection(("127.0.0.1", proxy.port), timeout=10)) as silent,
        closing(socket.create_connection(("127.0.0.1", proxy.port), timeout=10)) as waiting,
    ):
        waiting.sendall(b"GET /raft/stream HTTP/1.1\r\n\r\n")
        while len(_tasks(loop)) < 3:  # one accepts connections
            pass
        proxy.close()
        assert _tasks(loop) == set()
        for client in (silent, waiting):
            assert _received(client) == b""


@pytest.mark.parametrize("turns", range(20))
def test_close_leaves_nothing_open_at_any_step_of_a_new_connection(loop, turns):
    """A socket that is left to the garbage collector fails a later test of the user's suite."""

    async def connect_and_close():
        client.connect(("127.0.0.1", proxy.port))
        client.sendall(b"GET /raft/stream HTTP/1.1\r\n\r\n")
        for _ in range(turns):
            await asyncio.sleep(0)
        await proxy._close()
        return asyncio.all_tasks() - {asyncio.current_task()}

    with socket.create_server(("127.0.0.1", 0)) as member, socket.socket() as client:
        client.settimeout(10)
        proxy = Proxy(loop, member.getsockname()[1])
        assert asyncio.run_coroutine_threadsafe(connect_and_close(), loop).result(10) == set()
        assert _received(client) == b""
        member.setblocking(False)
        with suppress(BlockingIOError), member.accept()[0] as forwarded:
            forwarded.settimeout(10)
            while _received(forwarded):
                pass


def _tasks(loop):
    async def other_tasks():
        return asyncio.all_tasks() - {asyncio.current_task()}

    return asyncio.run_coroutine_threadsafe(other_tasks(), loop).result(10)


def _received(client):
    try:
        return client.recv(1)
    except ConnectionResetError:
        return b""
