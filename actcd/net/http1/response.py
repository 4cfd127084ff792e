"""Encoder of the response to one HTTP/1.1 request: whole or in chunks.

HTTP/1.0 clients do not know chunks; a response of unknown length ends with their connection.  Spec: RFC 9112, sections
6 and 7.
"""

from __future__ import annotations

from functools import lru_cache
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from actcd.net import supervision
from actcd.net.http1.chunks import LAST_CHUNK
from actcd.net.http1.status_lines import PHRASES
from actcd.net.http_date import dated
from actcd.net.rpc import CRASHED_BODY, CRASHED_HEADERS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.net.http1.connection import Http1Connection
    from actcd.net.http1.parser import Head
    from actcd.net.http1.websocket import WebSocket

_WITHOUT_BODY: Final = frozenset((HTTPStatus.NO_CONTENT.value, HTTPStatus.NOT_MODIFIED.value))


class Http1Response:
    """The response to one request; implements HttpResponder."""

    def __init__(self, connection: Http1Connection, head: Head) -> None:
        self.done = False
        self._connection = connection
        self._output = connection.output
        self._head = head
        self._started = False
        self._chunked = head.version != "1.0"
        self._on_drained: Callable[[], None] | None = None
        self._on_closed: Callable[[], None] | None = None
        self.allows_eof = True
        """Whether a client that closes its half of the connection still gets the response."""

    def follow(
        self, on_drained: Callable[[], None], on_closed: Callable[[], None], *, allows_eof: bool = False
    ) -> None:
        if not self.done:
            self._on_drained = on_drained
            self._on_closed = on_closed
            self.allows_eof = allows_eof
            if not allows_eof:
                self._connection.close_if_left()

    def drained(self) -> None:
        """Notify the service that the socket accepts data again."""
        if not self.done and self._on_drained is not None:
            supervision.run(self.crash, self._on_drained)

    def lost(self) -> None:
        """End the response because the connection is closed or closing."""
        self.done = True
        on_closed, self._on_drained, self._on_closed = self._on_closed, None, None
        if on_closed is not None:
            supervision.run(self.crash, on_closed)

    def crash(self) -> None:
        """End the response after an exception in its code (a supervision.Owner)."""
        if self.done:
            return
        if self._started:
            self._connection.abort()
        else:
            on_closed = self._on_closed
            self.reply(HTTPStatus.INTERNAL_SERVER_ERROR, CRASHED_HEADERS, CRASHED_BODY)
            self._on_closed = on_closed  # the service has not ended its call
        self.lost()

    @property
    def unsent_bytes(self) -> int:
        return 0 if self.done else self._output.unsent_bytes

    def reply(self, status: int, headers: Sequence[tuple[str, str]], body: bytes) -> None:
        if self.done or self._started:
            return
        if self._connection.is_request_open:
            self._head.keep_alive = False
        bare = status in _WITHOUT_BODY
        length = () if bare else (("content-length", str(len(body))),)
        self._output.send(encode_head(status, [*headers, *length, *self._connection_header()], self._head.version))
        if not bare and self._head.method != "HEAD":
            self._output.send(body)
        self._finish()

    def start(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        """Begin a chunked response; for an HTTP/1.0 client, one that ends with the connection."""
        if self.done or self._started:
            return
        self._started = True
        if self._chunked:
            framing: tuple[tuple[str, str], ...] = (("transfer-encoding", "chunked"), *self._connection_header())
        else:
            self._head.keep_alive = False
            framing = self._connection_header()
        self._output.send(encode_head(status, [*headers, *framing], self._head.version))

    def write(self, chunk: bytes) -> None:
        """Send one chunk.  Empty chunks are skipped, because they would end the response."""
        if self.done or not self._started or not chunk or self._head.method == "HEAD":
            return
        pieces = (b"%x\r\n" % len(chunk), chunk, b"\r\n") if self._chunked else (chunk,)
        for piece in pieces:  # not joined, because copying a large chunk would stop the event loop
            self._output.send(piece)

    def end(self) -> None:
        if self.done or not self._started:
            return
        if self._chunked and self._head.method != "HEAD":
            self._output.send(LAST_CHUNK)
        self._finish()

    def upgrade(
        self,
        headers: Sequence[tuple[str, str]],
        on_message: Callable[[bytes], None],
        on_drained: Callable[[], None],
        on_closed: Callable[[], None],
    ) -> WebSocket | None:
        """Send a 101 response and switch the connection to WebSocket; None if the request was answered before."""
        if self.done or self._started:
            return None
        self.done = True
        self._output.send(encode_head(HTTPStatus.SWITCHING_PROTOCOLS, headers))
        return self._connection.become_websocket(on_message, on_drained, on_closed)

    def _connection_header(self) -> tuple[tuple[str, str], ...]:
        """Return the Connection header if the connection deviates from the default of its HTTP version."""
        old = self._head.version == "1.0"
        if self._head.keep_alive is not old:
            return ()
        return (("connection", "keep-alive" if old else "close"),)

    def _finish(self) -> None:
        self.done = True
        self._on_drained = self._on_closed = None  # they refer to this response
        self._connection.answered(keep_alive=self._head.keep_alive)


@lru_cache(maxsize=256)
def _usual_case(name: str) -> str:
    """Return a header's *name* as etcd spells it, because some clients and scripts compare bytes."""
    return "-".join([word.capitalize() for word in name.split("-")]).replace("-Websocket-", "-WebSocket-")


def encode_head(status: int, headers: Sequence[tuple[str, str]], version: str = "1.1") -> bytes:
    """Encode a status line and headers, with the date; any status is allowed."""
    fields = "".join([f"{_usual_case(name)}: {value}\r\n" for name, value in dated(headers)])
    head = f"HTTP/{version} {int(status)} {PHRASES.get(status, '')}\r\n{fields}\r\n"
    return head.encode("utf-8", "surrogateescape")
