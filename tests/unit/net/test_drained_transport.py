"""A transport that has closed after sending its buffer can still be aborted, as the timer of a lingering close does."""

import asyncio
import socket

from actcd.net.event_loop import EventLoop


def test_an_abort_after_the_end_does_nothing():
    async def close_and_abort():
        loop, (own, other), size_bytes = asyncio.get_running_loop(), socket.socketpair(), 0
        with other:
            other.setblocking(False)
            transport, _ = await loop.connect_accepted_socket(asyncio.Protocol, own)
            transport.write(bytes(4 << 20))
            transport.close()
            while data := await loop.sock_recv(other, 1 << 20):
                size_bytes += len(data)
            transport.abort()
        return size_bytes

    with asyncio.Runner(loop_factory=EventLoop) as runner:
        assert runner.run(close_and_abort()) == 4 << 20
