"""Incremental reader of HTTP/1.1 bodies: a stream's body never ends, and a snapshot's is large.

A body is framed by its length, by chunks, or by the end of the connection (responses only).  Spec: RFC 9112, sections 6
and 7.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

CHUNK_LINE_BYTES_MAX: Final = 256
_LENGTH: Final = re.compile(r"[0-9]{1,15}")
_CHUNK_SIZE: Final = re.compile(rb"([0-9A-Fa-f]{1,8})(?:[ \t]*;[^\r\n]*)?")


class BodyFault(Exception):
    """Malformed HTTP.  The connection cannot be used after that."""


class BodyReader:
    """Removes the framing of one body, piece by piece."""

    def __init__(self, headers: Mapping[str, str]) -> None:
        """Read the framing from *headers*, which have lower-case names.  Raises BodyFault for a malformed length."""
        self.done = False
        """Whether the whole body has been read."""
        self._buffer = bytearray()
        self._left: int | None = None
        self._in_trailers = False
        self._chunked = headers.get("transfer-encoding", "").lower() == "chunked"
        length = headers.get("content-length")
        if length is not None and not self._chunked:
            if not _LENGTH.fullmatch(length):
                raise BodyFault(f"invalid content-length: {length!r}")
            self._left = int(length)
            self.done = self._left == 0

    @property
    def rest(self) -> bytes:
        """The bytes after the body, once it is done."""
        return bytes(self._buffer)

    def feed(self, data: bytes) -> bytes:
        """Return the part of the body that *data* contains.  Raises BodyFault."""
        if self._chunked:
            self._buffer += data
            return self._read_chunks()
        if self._left is None:
            return data
        piece = data[: self._left]
        self._buffer = bytearray(data[self._left :])
        self._left -= len(piece)
        self.done = self._left == 0
        return piece

    def end(self) -> None:
        """Handle the end of the connection.  Raises BodyFault if the body is incomplete."""
        if not self.done and (self._chunked or self._left is not None):
            raise BodyFault("the connection ended within the body")
        self.done = True

    def _read_chunks(self) -> bytes:
        pieces: list[bytes] = []
        buffer = self._buffer
        while buffer and not self.done:
            if self._left:
                piece = bytes(buffer[: self._left])
                pieces.append(piece)
                del buffer[: len(piece)]
                self._left -= len(piece)
                continue
            line_end = buffer.find(b"\r\n", 0, CHUNK_LINE_BYTES_MAX)
            if line_end < 0:
                if len(buffer) >= CHUNK_LINE_BYTES_MAX:
                    raise BodyFault("the header of a chunk is too long")
                break
            line = bytes(buffer[:line_end])
            del buffer[: line_end + 2]
            self._read_line(line)
        return b"".join(pieces)

    def _read_line(self, line: bytes) -> None:
        """Handle a line of the framing: a chunk's size, the empty line after a chunk, or a trailer."""
        if self._in_trailers:
            self.done = not line
        elif self._left == 0:
            if line:
                raise BodyFault("a chunk is longer than its declared size")
            self._left = None
        else:
            match = _CHUNK_SIZE.fullmatch(line)
            if match is None:
                raise BodyFault(f"invalid header of a chunk: {line!r}")
            self._left = int(match[1], 16)
            if self._left == 0:
                self._left, self._in_trailers = None, True


def chunk(data: bytes) -> bytes:
    """Encode *data*, which must not be empty, as one chunk."""
    return b"%x\r\n%b\r\n" % (len(data), data)


LAST_CHUNK: Final = b"0\r\n\r\n"
