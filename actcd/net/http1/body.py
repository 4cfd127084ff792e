"""Incremental reader of HTTP/1.1 bodies: a stream's body never ends, and a snapshot's is large.

A body is framed by its length, by chunks, or by the end of the connection (responses only).  Spec: RFC 9112, sections 6
and 7.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from actcd.net.http1.chunks import BodyFault, ChunkDecoder

if TYPE_CHECKING:
    from collections.abc import Mapping

_LENGTH: Final = re.compile(r"[0-9]{1,15}")


class BodyReader:
    """Removes the framing of one body, piece by piece."""

    def __init__(self, headers: Mapping[str, str]) -> None:
        """Read the framing from *headers*, which have lower-case names.  Raises BodyFault for a malformed length."""
        self.done = False
        """Whether the whole body has been read."""
        self._buffer = bytearray()
        self._left: int | None = None
        self._chunks = ChunkDecoder() if headers.get("transfer-encoding", "").lower() == "chunked" else None
        length = headers.get("content-length")
        if length is not None and self._chunks is None:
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
        if self._chunks is not None:
            if not self._buffer and (whole := self._chunks.whole(data)) is not None:
                return whole
            self._buffer += data
            piece = self._chunks.take(self._buffer)
            self.done = self._chunks.done
            return piece
        if self._left is None:
            return data
        piece = data[: self._left]
        self._buffer = bytearray(data[self._left :])
        self._left -= len(piece)
        self.done = self._left == 0
        return piece

    def end(self) -> None:
        """Handle the end of the connection.  Raises BodyFault if the body is incomplete."""
        if not self.done and (self._chunks is not None or self._left is not None):
            raise BodyFault("the connection ended within the body")
        self.done = True
