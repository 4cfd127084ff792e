"""Closing a listener in a process that continues, such as a test suite that restarts its nodes."""

from __future__ import annotations

import asyncio
import gc
import socket
import warnings

import structlog

from actcd.net.listener import NativeListener
from actcd.net.rpc import Limits, Routes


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
