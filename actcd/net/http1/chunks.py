"""The chunked transfer coding, for clients' requests and for streams between members.  Spec: RFC 9112, section 7.1."""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import Final

CHUNK_LINE_BYTES_MAX: Final = 4096
TRAILER_BYTES_MAX: Final = 16 * 1024
LAST_CHUNK: Final = b"0\r\n\r\n"

_CHUNK_SIZE: Final = re.compile(rb"([0-9A-Fa-f]{1,16})[ \t]*(?:;[^\r\n]*)?")


class BodyFault(Exception):
    """Malformed HTTP, or too much of it.  The connection cannot be used after that; a server responds with *status*."""

    def __init__(self, reason: str, status: HTTPStatus = HTTPStatus.BAD_REQUEST) -> None:
        super().__init__(reason)
        self.status = status


def chunk(data: bytes) -> bytes:
    """Encode *data*, which must not be empty, as one chunk."""
    return b"%x\r\n%b\r\n" % (len(data), data)


class ChunkDecoder:
    """Decodes one body, piece by piece."""

    def __init__(self, body_bytes_max: int | None = None, trailer_bytes_max: int = TRAILER_BYTES_MAX) -> None:
        self.done = False
        self.trailers: list[bytes] = []
        """The lines after the last chunk, not parsed."""
        self._room_bytes = body_bytes_max
        self._trailer_bytes_max = trailer_bytes_max
        self._left_bytes: int | None = None
        """The unread data of the current chunk: 0 before its closing CRLF, and None between chunks."""
        self._in_trailers = False

    def whole(self, data: bytes) -> bytes | None:
        """Return the content of *data* if that is exactly the next chunk of an endless body, as most reads are."""
        if self._left_bytes is not None or self._room_bytes is not None:
            return None
        content = data[data.find(b"\n") + 1 : -2]
        return content if content and chunk(content) == data else None

    def take(self, buffer: bytearray) -> bytes:
        """Remove the decodable start of *buffer*, and return its data.  Raises BodyFault."""
        pieces: list[bytes] = []
        while buffer and not self.done:
            before = len(buffer)
            if self._left_bytes:
                pieces.append(bytes(buffer[: self._left_bytes]))
                del buffer[: self._left_bytes]
                self._left_bytes -= before - len(buffer)
            elif self._in_trailers:
                self._take_trailers(buffer)
            elif self._left_bytes is None:
                self._take_size(buffer)
            elif buffer.startswith(b"\r\n"):
                del buffer[:2]
                self._left_bytes = None
            elif before > 1:
                raise BodyFault("a chunk is longer than its declared size")
            if len(buffer) == before:
                break
        return b"".join(pieces)

    def _take_size(self, buffer: bytearray) -> None:
        end = buffer.find(b"\r\n", 0, CHUNK_LINE_BYTES_MAX + 2)
        if end < 0:
            if len(buffer) > CHUNK_LINE_BYTES_MAX:
                raise BodyFault("the header of a chunk is too long")
            return
        line = bytes(buffer[:end])
        match = _CHUNK_SIZE.fullmatch(line)
        if match is None:
            raise BodyFault(f"invalid header of a chunk: {line!r}")
        size_bytes = int(match[1], 16)
        if self._room_bytes is not None:
            self._room_bytes -= size_bytes
            if self._room_bytes < 0:
                raise BodyFault("the body is too large", HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
        del buffer[: end + 2]
        self._left_bytes, self._in_trailers = size_bytes, size_bytes == 0

    def _take_trailers(self, buffer: bytearray) -> None:
        if not buffer.startswith(b"\r\n"):
            end = buffer.find(b"\r\n\r\n", 0, self._trailer_bytes_max + 4)
            if end < 0:
                if len(buffer) > self._trailer_bytes_max:
                    raise BodyFault("the trailers are too long", HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)
                return
            self.trailers = bytes(buffer[:end]).split(b"\r\n")
            del buffer[: end + 2]
        del buffer[:2]
        self.done = True
