"""Incremental parser of HTTP/1.1 responses from other members.

Pure: it is fed with bytes, provides the head as soon as it is complete, and returns the body in pieces.  h11 parses the
head.  The body goes to BodyReader, because a stream has a chunk for each batch of raft's messages, and h11 takes three
times as long for one.
"""

from __future__ import annotations

from typing import Final

from actcd.net.rafthttp.body import BodyFault, BodyReader

HEAD_BYTES_MAX: Final = 64 * 1024
_BODILESS: Final = frozenset({204, 304})


class ResponseReader:
    """Parses one response.  Status and headers are set when `feed` has received the whole head."""

    def __init__(self) -> None:
        import h11  # a member without peers starts faster without it

        self.status = 0
        """0 until the head is complete."""
        self.headers: dict[str, str] = {}
        """Lower-case names."""
        self._head = h11.Connection(h11.CLIENT, HEAD_BYTES_MAX)
        self._head.send(
            h11.Request(method="GET", target="/", headers=[("Host", "peer")])
        )  # h11 expects a request first
        self._body: BodyReader | None = None

    @property
    def done(self) -> bool:
        """Whether the response is complete."""
        return self._body is not None and self._body.done

    @property
    def keeps_alive(self) -> bool:
        """Whether the connection may be reused."""
        return self.headers.get("connection", "").lower() != "close"

    def feed(self, data: bytes) -> bytes:
        """Return the part of the body that *data* contains.  Raises BodyFault."""
        if self._body is None:
            data = self._read_head(data)
        return self._body.feed(data) if data and self._body is not None and not self._body.done else b""

    def end(self) -> None:
        """Handle the end of the connection.  Raises BodyFault if the response is incomplete."""
        if self._body is None:
            raise BodyFault("the connection ended before the response")
        self._body.end()

    def _read_head(self, data: bytes) -> bytes:
        """Return the bytes that follow the head; none while it is incomplete."""
        import h11

        self._head.receive_data(data)
        try:
            while isinstance(head := self._head.next_event(), h11.InformationalResponse):
                pass
        except h11.RemoteProtocolError as error:
            raise BodyFault(f"invalid response: {str(error)[:120]}") from error
        if not isinstance(head, h11.Response):
            return b""
        self.status = head.status_code
        self.headers = {name.decode(): value.decode("latin-1") for name, value in head.headers}
        self._body = BodyReader({"content-length": "0"} if self.status in _BODILESS else self.headers)
        return self._head.trailing_data[0]
