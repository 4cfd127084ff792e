"""An HTTP/1.1 connection on a fake transport, with its client."""

from __future__ import annotations

import re

from actcd.net.http1.connection import Http1Connection
from actcd.net.rpc import HttpRequest, HttpResponder, Limits
from tests.unit.net.harness import FakeTransport, World

LIMITS = Limits(http_head_bytes_max=1000, http_body_bytes_max=100, http_stream_paths=frozenset({"/hold"}))


class Browser:
    """A client with its service."""

    def __init__(self, *, http: bool = True) -> None:
        self.requests: list[HttpRequest] = []
        self.held: list[HttpResponder] = []
        self.world = World(LIMITS, self._serve if http else None)
        self.transport = FakeTransport()
        self.connection = Http1Connection(self.world.commons, self.transport)

    def _serve(self, request: HttpRequest, responder: HttpResponder) -> None:
        self.requests.append(request)
        if request.path == "/hold":
            self.held.append(responder)
        elif request.path == "/raise":
            raise ValueError(request.path)
        else:
            responder.reply(200, [("x", "y")], request.body or b"ok")

    def ask(self, *pieces: bytes) -> bytes:
        """Send bytes, run the loop, and return the bytes received since the last call."""
        for piece in pieces:
            self.connection.data_received(piece)
            self.world.loop.turn()
        return self.received()

    def received(self) -> bytes:
        answer = re.sub(rb"Date: .* GMT\r\n", b"", self.transport.written)
        self.transport.written.clear()
        return answer


def ok(body: bytes) -> bytes:
    return b"HTTP/1.1 200 OK\r\nX: y\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body)


GET = b"GET /a%20b?c=%20d HTTP/1.1\r\nHost: h\r\nAccept: a\r\nAccept: b\r\n\r\n"
