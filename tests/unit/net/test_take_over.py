"""Connections that leave the listener after the head of a request: streams between members, and snapshots."""

from __future__ import annotations

import asyncio
import socket
from typing import TYPE_CHECKING

import structlog

from actcd.net.listener import NativeListener
from actcd.net.rpc import Limits, Routes
from actcd.net.transport import Receiver, Transport

if TYPE_CHECKING:
    from actcd.net.http1.parser import Head
    from actcd.net.rpc import HttpRequest, HttpResponder


class Echo(Receiver):
    """Sends the path of its request, then echoes its input in upper case."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._transport: Transport | None = None

    def connection_made(self, transport: Transport) -> None:
        self._transport = transport
        transport.write(self._path.encode() + b"|")

    def data_received(self, data: bytes) -> None:
        assert self._transport is not None
        self._transport.write(data.upper())
        if data.endswith(b"."):
            self._transport.close()


def take_over(head: Head) -> Receiver | None:
    """Take over requests below /taken."""
    return Echo(head.path) if head.path.startswith("/taken") else None


def answer(request: HttpRequest, responder: HttpResponder) -> None:
    """Respond to all other requests."""
    responder.reply(200, (), request.path.encode())


async def conversation(*pieces: bytes) -> bytes:
    """Send *pieces* in separate reads, and return the whole response."""
    listening = socket.socket()
    listening.bind(("127.0.0.1", 0))
    failures: list[BaseException] = []
    listener = NativeListener(
        Routes({}, {}), answer, Limits(), structlog.get_logger(), fatal=failures.append, take_over=take_over
    )
    await listener.start([listening])
    reader, writer = await asyncio.open_connection(*listening.getsockname())
    for piece in pieces:
        writer.write(piece)
        await writer.drain()
        await asyncio.sleep(0)
    received = await asyncio.wait_for(reader.read(), 5.0)
    writer.close()
    await listener.close()
    assert failures == []
    return received


def test_head_and_start_of_the_body_in_one_read() -> None:
    """Bytes after the head belong to the new protocol. The first bytes of a snapshot must not be lost."""
    received = asyncio.run(
        conversation(b"POST /taken/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nabc", b"d.")
    )
    assert received == b"/taken/a|ABCD."


def test_head_in_pieces() -> None:
    """A request is offered only with its complete head."""
    received = asyncio.run(
        conversation(b"POST /taken HTTP/1.1\r\nHo", b"st: x\r\nContent-Length: 9", b"\r\n\r\n", b"a.")
    )
    assert received == b"/taken|A."


def test_after_an_ordinary_request() -> None:
    """A connection may be taken over after it has served other requests."""
    received = asyncio.run(
        conversation(
            b"GET /plain HTTP/1.1\r\nHost: x\r\n\r\nPOST /taken HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\na."
        )
    )
    assert received.startswith(b"HTTP/1.1 200 OK\r\n")
    assert received.endswith(b"/plain/taken|A.")
