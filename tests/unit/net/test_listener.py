"""How a listener accepts connections, and how it closes in a process that continues."""

from __future__ import annotations

import asyncio
import errno
import gc
import socket
import warnings
from contextlib import ExitStack

import structlog
from structlog.testing import CapturingLogger

from actcd.net.accepting import ACCEPTS_A_TURN, accept_each, cancel_and_wait
from actcd.net.listener import NativeListener
from actcd.net.rpc import Limits, Routes
from actcd.net.undelivered import reset_at_close
from tests.support.linux import needs_linux


async def close_during_a_connection() -> None:
    """Close a listener that has accepted a connection in the same turn of the loop."""
    listening = socket.socket()
    listening.bind(("127.0.0.1", 0))
    failures: list[BaseException] = []
    listener = NativeListener(Routes({}, {}), None, Limits(), structlog.get_logger(), fatal=failures.append)
    await listener.start([listening])
    with socket.create_connection(listening.getsockname()):
        for _ in range(2):  # a connection is noticed in the first turn, and accepted in the second
            await asyncio.sleep(0)
        await listener.close()
    assert failures == []


def test_the_last_connection_leaves_no_open_socket() -> None:
    """Clients of a stopped member reconnect immediately, so the last one may be accepted during the close."""
    with warnings.catch_warnings(record=True) as told:
        warnings.simplefilter("always")
        asyncio.run(close_during_a_connection())
        gc.collect()
    assert [str(each.message) for each in told] == []


class Exhausted(socket.socket):
    """A listening socket that fails once, as in a process without free descriptors."""

    has_failed = False

    def accept(self):
        if not self.has_failed:
            self.has_failed = True
            raise OSError(errno.EMFILE, "Too many open files")
        return super().accept()


async def first_peer(listening, log, *, resets):
    """Return the address of a client that has sent a request before the start, and that which the handler sees."""
    seen = asyncio.get_running_loop().create_future()
    listener = NativeListener(
        Routes({}, {}), lambda request, _: seen.set_result(request.peer), Limits(), log, fatal=seen.set_exception
    )
    listening.bind(("127.0.0.1", 0))
    listening.listen()
    with socket.create_connection(listening.getsockname()) as client:
        address = "{}:{}".format(*client.getsockname())
        client.sendall(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n")
        if resets:
            reset_at_close(client)
            client.close()
        await listener.start([listening])
        try:
            return address, await asyncio.wait_for(seen, 30)
        finally:
            await listener.close()


@needs_linux
def test_the_request_of_a_client_that_has_reset_its_connection_has_its_address():
    address, seen = asyncio.run(first_peer(socket.socket(), CapturingLogger(), resets=True))
    assert seen == address


def test_a_listener_logs_an_error_and_accepts_again():
    log = CapturingLogger()
    address, seen = asyncio.run(first_peer(Exhausted(), log, resets=False))
    assert seen == address
    assert [call.kwargs for call in log.calls] == [{"error": "Too many open files"}]


def test_a_burst_is_accepted_over_several_turns():
    async def count_in_first_turn():
        taken = []
        with ExitStack() as stack:
            listening = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            for _ in range(ACCEPTS_A_TURN + 1):
                stack.enter_context(socket.create_connection(listening.getsockname()))
            task = asyncio.create_task(accept_each(listening, lambda each, _: taken.append(each.close()), print))
            while not taken:  # noqa: ASYNC110 - it looks in each turn
                await asyncio.sleep(0)
            await cancel_and_wait([task])
        return len(taken)

    assert asyncio.run(count_in_first_turn()) <= ACCEPTS_A_TURN
