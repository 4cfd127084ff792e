"""Incremental parser of HTTP/1.1 responses from other members.

Pure: it is fed with bytes, provides the head as soon as it is complete, and returns the body in pieces.  h11 parses the
head.  The body goes to BodyReader, because a stream has a chunk for each batch of raft's messages, and h11 takes three
times as long for one.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final

from actcd.core.secret import shown_beginning, shown_part
from actcd.net.http1.body import BodyReader
from actcd.net.http1.chunks import BodyFault

HEAD_BYTES_MAX: Final = 64 * 1024
_BODILESS: Final = frozenset({204, 304})
_HEAD_END: Final = re.compile(rb"\n\r?\n")


class ResponseReader:
    """Parses one response.  Status and headers are set when `feed` has received the whole head."""

    def __init__(self) -> None:
        self.status = 0
        """0 until the head is complete."""
        self.headers: dict[str, str] = {}
        """Lower-case names."""
        self._head = b""
        self._body: BodyReader | None = None

    @property
    def done(self) -> bool:
        """Whether the response is complete."""
        return self._body is not None and self._body.done

    @property
    def keeps_alive(self) -> bool:
        """Whether the connection may be reused."""
        return self.headers.get("connection", "").lower() != "close"

    @property
    def rest(self) -> bytes:
        """The bytes after the response, once it is done."""
        return b"" if self._body is None else self._body.rest

    def feed(self, data: bytes) -> bytes:
        """Return the part of the body that *data* contains.  Raises BodyFault."""
        if self.done:
            return b""
        while data and self._body is None:  # informational responses are skipped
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
        end = _HEAD_END.search(data, 0, HEAD_BYTES_MAX)
        if end is None:
            if len(data) >= HEAD_BYTES_MAX or not b"HTTP/".startswith(data[:5]):
                raise BodyFault(f"invalid response: no head in {shown_beginning(data, 40)!r}")
            self._head = data
            return b""
        status, headers = _parse_head(data[: end.end()])
        if status:
            self.status, self.headers = status, dict(headers)
            self._body = BodyReader({"content-length": "0"} if status in _BODILESS else headers)
        return data[end.end() :]


@lru_cache(maxsize=16)
def _parse_head(head: bytes) -> tuple[int, dict[str, str]]:
    """Return the status, or 0 for an informational one, and the headers.  Thousands of renewals have the same."""
    import h11  # a member without peers starts faster without it

    parser = h11.Connection(h11.CLIENT, HEAD_BYTES_MAX)
    parser.send(h11.Request(method="GET", target="/", headers=[("Host", "peer")]))  # h11 expects a request first
    parser.receive_data(head)
    try:
        parsed = parser.next_event()
    except h11.RemoteProtocolError as error:
        raise BodyFault(f"invalid response: {shown_part(str(error), 0, 120)}") from error
    if not isinstance(parsed, h11.Response):
        return 0, {}
    return parsed.status_code, {name.decode(): value.decode("latin-1") for name, value in parsed.headers}
