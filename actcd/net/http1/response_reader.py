"""Incremental parser of HTTP/1.1 responses to other methods than HEAD and CONNECT.  Spec: RFC 9112.

Pure: it is fed with bytes, provides the head as soon as it is complete, and returns the body in pieces.  h11 parses the
head.  The body goes to BodyReader, because a stream has a chunk for each batch of raft's messages, and h11 takes three
times as long for one.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final, NamedTuple

from actcd.core.secret import shown_beginning, shown_part
from actcd.net.http1.body import BodyReader
from actcd.net.http1.chunks import BodyFault

HEAD_BYTES_MAX: Final = 64 * 1024
"""The limit of a head, together with the interim responses before it."""
_BODILESS: Final = frozenset({204, 304})
_HEAD_END: Final = re.compile(rb"\n\r?\n")
_FINAL_STATUS: Final = re.compile(rb"HTTP/1\.\d +([2-5]\d\d)\s")


class ResponseReader:
    """Parses one response.  Status and headers are set when `feed` has received the whole head."""

    def __init__(self) -> None:
        self.status = 0
        """0 until the head is complete.  It is also set for a head whose fields are invalid."""
        self.reason = ""
        self.headers: dict[str, str] = {}
        """Lower-case names."""
        self.keeps_alive = False
        """Whether the connection may be reused after the response."""
        self._head = b""
        self._room_bytes = HEAD_BYTES_MAX
        self._body: BodyReader | None = None

    @property
    def done(self) -> bool:
        """Whether the response is complete."""
        return self._body is not None and self._body.done

    @property
    def rest(self) -> bytes:
        """The bytes after the response, once it is done."""
        return b"" if self._body is None else self._body.rest

    def feed(self, data: bytes) -> bytes:
        """Return the part of the body that *data* contains.  Raises BodyFault."""
        if self.done:
            return b""
        while data and self._body is None:  # interim responses are skipped
            data = self._read_head(data)
        return self._body.feed(data) if data and self._body is not None else b""

    def end(self) -> None:
        """Handle the end of the connection.  Raises BodyFault if the response is incomplete."""
        if self._body is None:
            raise BodyFault("the connection ended before the response")
        self._body.end()

    def _read_head(self, data: bytes) -> bytes:
        """Return the bytes that follow the head; none while it is incomplete."""
        data, self._head = self._head + data, b""
        end = _HEAD_END.search(data, 0, self._room_bytes)
        if end is None:
            if len(data) >= self._room_bytes or not b"HTTP/".startswith(data[:5]):
                raise BodyFault(f"invalid response: no head in {shown_beginning(data, 40)!r}")
            self._head = data
            return b""
        self._room_bytes -= end.end()
        if line := _FINAL_STATUS.match(data):
            self.status = int(line[1])
        head = _parse_head(data[: end.end()])
        if head is not None:
            self._body = BodyReader({"content-length": "0"} if head.status in _BODILESS else head.headers)
            self.status, self.reason, self.keeps_alive = head.status, head.reason, head.keeps_alive
            self.headers = dict(head.headers)
        return data[end.end() :]


class _Head(NamedTuple):
    status: int
    reason: str
    headers: dict[str, str]
    keeps_alive: bool


@lru_cache(maxsize=16)
def _parse_head(head: bytes) -> _Head | None:
    """Return None for an interim response.  Thousands of renewals have the same head."""
    import h11  # a member without peers starts faster without it

    parser = h11.Connection(h11.CLIENT, HEAD_BYTES_MAX)
    parser.send(h11.Request(method="GET", target="/", headers=[("Host", "peer")]))  # h11 expects a request first
    parser.receive_data(head)
    try:
        parsed = parser.next_event()
    except h11.RemoteProtocolError as error:
        raise BodyFault(f"invalid response: {shown_part(str(error), 0, 120)}") from error
    if not isinstance(parsed, h11.Response):
        return None
    headers = {name.decode(): value.decode("latin-1") for name, value in parsed.headers}
    options = b",".join([value for name, value in parsed.headers if name == b"connection"]).lower().split(b",")
    lengths_count = ("content-length" in headers) + ("transfer-encoding" in headers)
    # Without a length, the body ends with the connection.  With two, the sender may mean the other one.
    has_clear_end = parsed.status_code in _BODILESS or lengths_count == 1
    keeps_alive = has_clear_end and parsed.http_version >= b"1.1" and b"close" not in map(bytes.strip, options)
    return _Head(parsed.status_code, parsed.reason.decode("latin-1"), headers, keeps_alive)
