"""Incremental parser of HTTP/1.1 requests, with bodies of a given length or in chunks.

Pure: it is fed with bytes and returns whole requests.  Spec: RFC 9110 and 9112.  Like Go's server, it accepts what
RFC 9112 lets a server accept: lines that end with a bare LF, folded lines, and repeated equal lengths.  Bodies of an
uncertain length, which allow request smuggling, are rejected or end the connection.  Errors have Go's texts.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from http import HTTPStatus
from inspect import unwrap
from typing import Final
from urllib.parse import unquote, urlsplit

from actcd.net.http1.chunks import TRAILER_BYTES_MAX, BodyFault, ChunkDecoder
from actcd.net.http1.status_lines import PHRASES

FIELDS_MAX: Final = 2000
"""Most header fields of one request: each costs more than its bytes alone."""

_TOKEN: Final = rb"[!#$%&'*+.^_`|~0-9A-Za-z-]+"
_REQUEST_LINE: Final = re.compile(rb"(" + _TOKEN + rb") ([\x21-\x7e\x80-\xff]+) HTTP/(\d\.\d)")
_NAME: Final = re.compile(_TOKEN)
_HOST: Final = re.compile(r"[0-9A-Za-z!$%&'()*+,\-.:;=\[\]_~]*")
_CONTROLS: Final = bytes(byte for byte in (*range(0x20), 0x7F) if byte != 0x09)
_EMPTY_LINES: Final = re.compile(rb"[\r\n]+")
_HEAD_END: Final = re.compile(rb"\n\r?\n")
_FOLD: Final = re.compile(rb"\n[ \t]+")
_BAD_ESCAPE: Final = re.compile(r"%(?![0-9A-Fa-f]{2})")
_split_url: Final = unwrap(urlsplit)
"""Without its cache, which would keep 128 targets of up to a megabyte, each twice."""


class HttpFaultError(Exception):
    """A malformed or unsupported request; the connection ends with *status* and the readable *text*."""

    def __init__(self, status: HTTPStatus, reason: str = "", text: str | None = None) -> None:
        super().__init__(reason or PHRASES[status])
        self.status = status
        said = f"{status.value} {PHRASES[status]}"
        self.text = text if text is not None else f"{said}: {reason}" if reason else said


@dataclass(slots=True)
class Head:
    """A request.  The body is set when it is complete."""

    method: str
    path: str
    """Percent-decoded, without the query."""
    query: str
    version: str
    headers: dict[str, str]
    keep_alive: bool
    body: bytes = b""


class RequestParser:
    """Splits one connection's bytes into requests."""

    def __init__(self, head_bytes_max: int, body_bytes_max: int, stream_paths: frozenset[str] = frozenset()) -> None:
        """Limit all bodies, except chunked ones for *stream_paths*."""
        self._stream_paths = stream_paths
        self.expects_continue = False
        """Whether the client waits for ``100 Continue`` before it sends the body.  Cleared by the connection that sends
        it."""
        self._head_bytes_max = head_bytes_max
        self._body_bytes_max = body_bytes_max
        self._buffer = bytearray()
        self._head: Head | None = None
        self._length: int | None = None
        self._body = bytearray()
        self._chunks: ChunkDecoder | None = None
        self._searched_bytes = 0
        """Length of the part of the buffer that was already searched for the end of the head."""

    @property
    def begun(self) -> bool:
        """Whether an incomplete request is buffered."""
        return self._head is not None or bool(self._buffer)

    @property
    def buffered_bytes(self) -> int:
        """Bytes that were fed but not parsed yet."""
        return len(self._buffer)

    @property
    def in_body(self) -> bool:
        """Whether the head of a request has been read, but not its whole body."""
        return self._head is not None

    def feed(self, data: bytes) -> None:
        self._buffer += data

    def next_head(self) -> Head | None:
        """Return the head of the next request, or None if it is incomplete.  Raises HttpFaultError."""
        if self._head is None:
            self._read_head()
        return self._head

    def take_rest(self) -> bytes:
        """Remove and return the bytes that are not parsed yet, for the protocol that takes the connection over."""
        rest = bytes(self._buffer)
        self._buffer.clear()
        self._searched_bytes = 0
        return rest

    def next_request(self) -> Head | None:
        """Return the next complete request, or None.  Raises HttpFaultError; the parser cannot be used after that."""
        head = self.next_head()
        if head is None or not (self._read_chunks() if self._length is None else self._read_length(self._length)):
            return None
        head.body = bytes(self._body)
        self._body.clear()
        self._head = None
        self._chunks = None
        self.expects_continue = False
        return head

    @property
    def in_chunks(self) -> bool:
        """Whether `next_request` has stopped within a body of unknown length."""
        return self._chunks is not None

    def next_piece(self) -> tuple[bytes, bool]:
        """Remove what has arrived of such a body, and return it with whether that is all.  Raises HttpFaultError."""
        assert self._chunks is not None, "not in a chunked body"
        is_last = self._read_chunks()
        piece = bytes(self._body)
        self._body.clear()
        if is_last:
            self._head = None
            self._chunks = None
        return piece, is_last

    def _read_head(self) -> None:
        # Empty lines before a request are ignored (RFC 9112, section 2.2).
        if (empty := _EMPTY_LINES.match(self._buffer)) is not None:
            del self._buffer[: empty.end()]
        end = _HEAD_END.search(self._buffer, max(self._searched_bytes - 2, 0), self._head_bytes_max + 4)
        if end is None:
            if len(self._buffer) > self._head_bytes_max:
                raise HttpFaultError(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)
            line_end = self._buffer.find(b"\n")
            # A client of another protocol, such as TLS, never ends its head, and would wait for its timeout.
            if line_end >= self._searched_bytes and not _REQUEST_LINE.fullmatch(self._buffer[:line_end].rstrip(b"\r")):
                raise HttpFaultError(HTTPStatus.BAD_REQUEST)
            self._searched_bytes = len(self._buffer)
            return
        line, _, fields = bytes(self._buffer[: end.start() + 1]).replace(b"\r\n", b"\n").partition(b"\n")
        del self._buffer[: end.end()]
        self._searched_bytes = 0
        if fields.count(b"\n") > FIELDS_MAX:
            raise HttpFaultError(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)
        self._head = self._parse_head(line, _parse_fields(_FOLD.sub(b" ", fields).split(b"\n")[:-1]))

    def _parse_head(self, line: bytes, headers: dict[str, str]) -> Head:
        match = _REQUEST_LINE.fullmatch(line)
        if match is None:
            raise HttpFaultError(HTTPStatus.BAD_REQUEST)
        method, target, version = (part.decode("latin-1") for part in match.groups())
        if version[0] != "1":
            raise HttpFaultError(HTTPStatus.HTTP_VERSION_NOT_SUPPORTED)
        old = version == "1.0"
        if not old and "host" not in headers:
            raise HttpFaultError(HTTPStatus.BAD_REQUEST, "missing required Host header")
        if _HOST.fullmatch(headers.get("host", "")) is None:
            raise HttpFaultError(HTTPStatus.BAD_REQUEST, "malformed Host header")
        path, query = _parse_target(method, target)
        self._length = self._body_length(headers, old=old)
        options = {option.strip().lower() for option in headers.get("connection", "").split(",")}
        keep_alive = "close" not in options and (not old or "keep-alive" in options)
        if self._length is None and headers.pop("content-length", None) is not None:
            keep_alive = False  # a proxy may have used the other length (RFC 9112, section 6.1)
        expectation = headers.get("expect", "").lower()
        if expectation not in {"", "100-continue"}:
            raise HttpFaultError(HTTPStatus.EXPECTATION_FAILED, text="")
        self.expects_continue = bool(expectation) and not old
        return Head(method, path, query, "1.0" if old else "1.1", headers, keep_alive)

    def _body_length(self, headers: dict[str, str], *, old: bool) -> int | None:
        """Return the body's length; None if it comes in chunks."""
        coding = headers.get("transfer-encoding")
        length = headers.get("content-length")
        if coding is not None:
            if old:
                raise HttpFaultError(HTTPStatus.BAD_REQUEST)
            if coding.lower() != "chunked":
                raise HttpFaultError(HTTPStatus.NOT_IMPLEMENTED, text="Unsupported transfer encoding")
            return None
        if length is None:
            return 0
        if not (length.isascii() and length.isdigit()) or len(length) > 18:
            raise HttpFaultError(HTTPStatus.BAD_REQUEST)
        if int(length) > self._body_bytes_max:
            raise HttpFaultError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
        return int(length)

    def _read_length(self, length: int) -> bool:
        missing = length - len(self._body)
        self._body += self._buffer[:missing]
        del self._buffer[:missing]
        return len(self._body) == length

    def _read_chunks(self) -> bool:
        if self._chunks is None:
            is_endless = self._head is not None and self._head.path in self._stream_paths
            bytes_max = None if is_endless else self._body_bytes_max
            self._chunks = ChunkDecoder(bytes_max, min(self._head_bytes_max, TRAILER_BYTES_MAX))
        try:
            self._body += self._chunks.take(self._buffer)
        except BodyFault as fault:
            raise HttpFaultError(fault.status) from None
        _parse_fields(self._chunks.trailers)  # checked, and then dropped (RFC 9110, section 6.5.1)
        return self._chunks.done


def _parse_fields(lines: list[bytes]) -> dict[str, str]:
    if len(lines) > FIELDS_MAX:
        raise HttpFaultError(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)
    headers: dict[str, str] = {}
    for line in lines:
        raw_name, colon, raw_value = line.partition(b":")
        if not colon:
            raise HttpFaultError(HTTPStatus.BAD_REQUEST)
        if _NAME.fullmatch(raw_name) is None:
            raise HttpFaultError(HTTPStatus.BAD_REQUEST, "invalid header name")
        if len(raw_value.translate(None, _CONTROLS)) != len(raw_value):
            raise HttpFaultError(HTTPStatus.BAD_REQUEST, "invalid header value")
        name = raw_name.decode("ascii").lower()
        value = raw_value.strip(b" \t").decode("utf-8", "replace")
        if name in headers:
            if name == "host":
                raise HttpFaultError(HTTPStatus.BAD_REQUEST, "too many Host headers")
            if name == "transfer-encoding":
                raise HttpFaultError(HTTPStatus.NOT_IMPLEMENTED, text="Unsupported transfer encoding")
            if name == "content-length":
                if value != headers[name]:
                    raise HttpFaultError(HTTPStatus.BAD_REQUEST)
                continue
            value = headers[name] + ("; " if name == "cookie" else ", ") + value
        headers[name] = value
    return headers


def _parse_target(method: str, target: str) -> tuple[str, str]:
    """Split a request target into path and query.  The path is empty for CONNECT, which names only a host."""
    if target.startswith("/"):
        path, _, query = target.partition("#")[0].partition("?")
    elif target == "*" and method == "OPTIONS":
        path, query = "*", ""
    elif method == "CONNECT":
        path = query = ""
    else:
        try:
            parts = _split_url(target)
        except ValueError:
            raise HttpFaultError(HTTPStatus.BAD_REQUEST) from None
        if not (parts.scheme and parts.netloc):
            raise HttpFaultError(HTTPStatus.BAD_REQUEST)
        path, query = parts.path or "/", parts.query
    if "%" in path and _BAD_ESCAPE.search(path) is not None:
        raise HttpFaultError(HTTPStatus.BAD_REQUEST)
    return unquote(path), query
