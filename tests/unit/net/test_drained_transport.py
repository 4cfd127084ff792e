"""A transport that is closed before it has sent its buffer."""

import asyncio
import socket

from actcd.net.event_loop import EventLoop


def test_an_abort_after_the_end_does_nothing():
    """The timer of a lingering close does that."""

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


def test_a_protocol_that_resumes_during_the_close_can_write_its_rest():
    """TLS does that if its client has closed its half of the connection."""

    class Writer(asyncio.Protocol):
        def connection_made(self, transport):
            self.transport, self.parts = transport, [bytes(4 << 20)] * 2
            transport.set_write_buffer_limits(0)
            self.resume_writing()
            transport.close()

        def resume_writing(self):
            if self.parts:
                self.transport.write(self.parts.pop())

    async def receive():
        loop, (own, other), size_bytes = asyncio.get_running_loop(), socket.socketpair(), 0
        with other:
            other.setblocking(False)
            await loop.connect_accepted_socket(Writer, own)
            while data := await asyncio.wait_for(loop.sock_recv(other, 1 << 20), 30):
                size_bytes += len(data)
        return size_bytes

    with asyncio.Runner(loop_factory=EventLoop) as runner:
        assert runner.run(receive()) == 8 << 20
