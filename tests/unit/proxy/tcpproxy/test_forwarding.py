"""Forwarding between two sockets: a slow reader, failures, and what stays registered with the loop."""

import asyncio
import socket
from contextlib import ExitStack, suppress
from random import Random

import pytest

from actcd.proxy.tcpproxy.forwarding import pass_on

WAIT_S = 30.0


def run(story):
    """Run *story* with the client's socket, the server's, and the task between them."""

    async def main():
        with ExitStack() as stack:
            client, here, there, server = map(stack.enter_context, (*socket.socketpair(), *socket.socketpair()))
            for each in (client, here, there, server):
                each.setblocking(False)
            there.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)  # it takes a piece in several parts
            loop, task = asyncio.get_running_loop(), asyncio.create_task(pass_on(here, there))
            async with asyncio.timeout(WAIT_S):
                await story(loop, client, server, task)
                await asyncio.wait([task])
            assert task.cancelled() or task.exception() is None
            assert not any(
                remove(each) for remove in (loop.remove_reader, loop.remove_writer) for each in (here, there)
            )

    asyncio.run(main())


async def fill(client):
    """Send until the forwarder has stopped reading, and return the sent bytes."""
    chance, sent, size_bytes = Random(1), b"", -1
    while size_bytes < len(sent):
        size_bytes = len(sent)
        with suppress(BlockingIOError):
            while True:
                piece = chance.randbytes(10_000)
                sent += piece[: client.send(piece)]
        for _ in range(5):
            await asyncio.sleep(0)
        assert len(sent) < 5_000_000
    return sent


def test_a_slow_server_holds_the_client_back_and_still_reaches_it():
    async def story(loop, client, server, _task):
        sent, received = await fill(client), b""
        client.shutdown(socket.SHUT_WR)
        server.send(b"early")
        assert await loop.sock_recv(client, 10) == b"early"
        while piece := await loop.sock_recv(server, 10_000):
            received += piece
        assert received == sent
        server.send(b"late")
        assert await loop.sock_recv(client, 10) == b"late"
        server.shutdown(socket.SHUT_WR)

    run(story)


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_forwarding_ends_while_data_waits(is_cancelled):
    async def story(_loop, client, server, task):
        await fill(client)
        (task.cancel if is_cancelled else server.close)()

    run(story)
