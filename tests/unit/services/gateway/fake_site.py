"""The JSON gateway between a fake client and a fake service."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from actcd.net.rpc import HttpRequest, Routes, Status
from actcd.services.http.access_control import HttpOptions
from actcd.services.http.client_listener import ClientHttp
from tests.support.fake_node import FakeNode

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.net.rpc import Call, Context, Stream


class Web:
    """An HttpResponder that records its response."""

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self.chunks: list[bytes] = []
        self.done = False
        self.unsent_bytes = 0
        self.drain: Callable[[], None]
        self.leave: Callable[[], None]

    def follow(
        self, on_drained: Callable[[], None], on_closed: Callable[[], None], *, allows_eof: bool = False
    ) -> None:
        self.drain, self.leave = on_drained, on_closed

    def start(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        assert not self.status, "started twice"
        self.status, self.headers = status, dict(headers)

    def write(self, chunk: bytes) -> None:
        self.chunks.append(chunk)

    def upgrade(self, *_anything: object) -> None:
        """Not supported."""

    def end(self) -> None:
        assert not self.done, "ended twice"
        self.done = True

    def reply(self, status: int, headers: Sequence[tuple[str, str]], body: bytes) -> None:
        self.start(status, headers)
        self.write(body)
        self.end()

    @property
    def said(self) -> object:
        """The body, decoded."""
        return json.loads(b"".join(self.chunks))


class Service:
    """A service that records its calls and the events of its streams."""

    def __init__(self) -> None:
        self.calls: list[tuple[Call, bytes]] = []
        self.streams: list[Stream] = []
        self.received: list[object] = []

    def unary(self, call: Call, payload: bytes) -> None:
        self.calls.append((call, payload))

    def stream(self, stream: Stream) -> Service:
        self.streams.append(stream)
        return self

    def on_message(self, message: bytes) -> None:
        self.received.append(message)

    def on_half_close(self) -> None:
        self.received.append("half closed")

    def on_drained(self) -> None:
        self.received.append("drained")

    def on_closed(self, status: Status) -> None:
        self.received.append(status.code)


class Site:
    """A listener with two unary and two streaming methods."""

    def __init__(
        self, options: HttpOptions | None = None, on_refused: Callable[[Context, Status], None] | None = None
    ) -> None:
        self.service, self.node = Service(), FakeNode()
        service = self.service
        self.routes = Routes(
            {"/etcdserverpb.KV/Put": service.unary, "/etcdserverpb.KV/Range": service.unary},
            {"/etcdserverpb.Lease/LeaseKeepAlive": service.stream, "/etcdserverpb.Watch/Watch": service.stream},
            on_refused=on_refused,
        )
        self._handler = ClientHttp(self.node, self.routes, options or HttpOptions())

    def ask(
        self,
        path: str,
        body: bytes = b"{}",
        method: str = "POST",
        *,
        secure: bool = False,
        common_name: str | None = None,
        **headers: str,
    ) -> Web:
        """Send a request, and return its response so far."""
        web = Web()
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        path, _, query = path.partition("?")
        request = HttpRequest(method, path, query, named, body, "192.0.2.1:1", secure, common_name)
        self._handler.handle(request, web)
        return web
