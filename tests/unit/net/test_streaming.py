"""Streaming responses, such as a watch over HTTP.

Their service is notified when the client disconnects, and when it reads again. Calls are counted by method.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from actcd.net.http1.connection import Http1Connection
from actcd.net.http2 import frames
from actcd.net.rpc import Code, HttpRequest, HttpResponder, Limits, Routes, Status
from tests.unit.net.harness import FakeTransport, FrameClient, World, data

if TYPE_CHECKING:
    from actcd.net.rpc import Call


class Endless:
    """Starts a response to every request, and records its events."""

    def __init__(self) -> None:
        self.received: list[str] = []
        self.responder: HttpResponder

    def handle(self, _request: HttpRequest, responder: HttpResponder) -> None:
        """Start a response."""
        self.responder = responder
        responder.follow(lambda: self.received.append("drained"), lambda: self.received.append("closed"))
        responder.start(200, [])
        responder.write(b"first")


class Browser:
    """An HTTP/1.1 connection."""

    def __init__(self) -> None:
        self.service = Endless()
        self.world = World(Limits(), self.service.handle)
        self.transport = FakeTransport()
        self.connection = Http1Connection(self.world.commons, self.transport)
        self.connection.data_received(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n")
        self.world.loop.turn()


@pytest.mark.parametrize("end", ["eof", "lost", "abort"])
def test_a_disconnected_http1_client_is_reported(end: str) -> None:
    """The service is notified once, however the client disconnects.

    A half-closed connection counts, as in Go's server.
    """
    browser = Browser()
    if end == "eof":
        assert not browser.connection.eof_received()
    browser.connection.connection_lost(None if end == "eof" else ConnectionResetError())
    assert browser.service.received == ["closed"]
    assert browser.service.responder.done
    browser.service.responder.write(b"too late")
    browser.service.responder.end()
    assert browser.service.received == ["closed"]


def test_a_finished_response_is_not_reported_to_its_service() -> None:
    """It is notified only of clients that disconnect earlier."""
    browser = Browser()
    browser.service.responder.end()
    browser.world.loop.turn()
    browser.connection.connection_lost(None)
    assert browser.service.received == []
    assert bytes(browser.transport.written).endswith(b"5\r\nfirst\r\n0\r\n\r\n")


def test_an_http1_client_that_reads_again_is_reported() -> None:
    """A service that paused because of unsent data continues."""
    browser = Browser()
    browser.connection.pause_writing()
    browser.connection.resume_writing()
    assert browser.service.received == ["drained"]


def test_the_service_is_notified_when_unsent_data_has_been_sent() -> None:
    """Below its limit, the transport reports nothing, so a service would wait forever."""
    browser = Browser()
    browser.service.responder.write(b"x" * 100)
    browser.world.loop.turn()
    browser.transport.buffered_bytes = 100
    assert browser.service.responder.unsent_bytes == 0
    browser.connection.pause_writing()
    assert browser.service.responder.unsent_bytes == 100
    browser.transport.buffered_bytes = 10
    browser.connection.resume_writing()
    assert (browser.service.responder.unsent_bytes, browser.service.received) == (0, ["drained"])


class Http2Browser:
    """An HTTP/2 connection whose client has requested a page."""

    def __init__(self) -> None:
        self.service = Endless()
        self.client = FrameClient(World(Limits(), self.service.handle))
        headers = self.client.headers(
            1, ("content-type", "text/plain"), (":method", "GET"), flags=frames.END_HEADERS | frames.END_STREAM
        )
        self.client.feed(headers)


def test_a_disconnected_http2_client_is_reported() -> None:
    """The client resets its stream or closes the connection."""
    browser = Http2Browser()
    browser.client.feed(frames.reset_frame(1, frames.ErrorCode.CANCEL))
    assert browser.service.received == ["closed"]
    other = Http2Browser()
    other.client.connection.connection_lost(None)
    assert other.service.received == ["closed"]


def test_an_http2_client_that_reads_again_is_reported() -> None:
    """The service is notified when the client's window has let the rest pass."""
    browser = Http2Browser()
    browser.service.responder.write(b"x" * 100_000)
    browser.client.world.loop.turn()
    assert browser.service.received == []
    assert browser.service.responder.unsent_bytes
    browser.client.feed(frames.window_update_frame(1, 1 << 20), frames.window_update_frame(0, 1 << 20))
    assert browser.service.received == ["drained"]
    browser.service.responder.end()
    assert browser.service.received == ["drained"]


def test_calls_are_counted_once_each() -> None:
    """Successes, errors and cancelled calls are counted by the version that the client sends."""
    held: list[Call] = []

    def hold(call: Call, _payload: bytes) -> None:
        held.append(call)

    world = World()
    world.commons.routes = routes = Routes({"/test.Echo/Hold": hold}, {})
    client = FrameClient(world)
    for stream_id in (1, 3, 5):
        client.feed(client.headers(stream_id, ("client-api-version", "3.5"), path="Hold"), data(stream_id, b"12345"))
    held[0].reply(b"123")
    held[1].fail(Status(Code.NOT_FOUND, ""))
    held[1].fail(Status(Code.INTERNAL, ""))
    client.feed(frames.reset_frame(5, frames.ErrorCode.CANCEL))
    client.connection.connection_lost(None)
    tally = routes.tallies.find("/test.Echo/Hold", "3.5")
    assert (tally.started, tally.received_bytes, tally.replied, tally.sent_bytes) == (3, 15, 1, 3)
    assert tally.ended == {Code.NOT_FOUND: 1, Code.CANCELLED: 1}
