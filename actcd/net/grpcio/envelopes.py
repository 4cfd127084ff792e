"""Cuts the body of a response into *envelopes*: the messages in which it passes through grpcio.

The responses of streams, and large ones of unary calls, take this way.  The relay removes the prefix that grpcio gives
to each envelope.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from actcd.net.http2.grpc_framing import MESSAGE_PREFIX

ENVELOPE_BYTES: Final = 64 << 10
ENVELOPES_MAX: Final = 16
"""A larger body is cut, because grpcio keeps a second copy of each envelope.  They grow rather than exceed this number,
because each takes turns of the loop."""


class Envelopes:
    """The unsent body of one response.  Its pieces are copied only once, into their envelope."""

    def __init__(self) -> None:
        self.size_bytes = 0
        self._pieces: deque[bytes | memoryview] = deque()
        self._envelope_bytes = ENVELOPE_BYTES

    def add(self, pieces: list[bytes], size_bytes: int) -> None:
        """Append the message that consists of *pieces*, which have *size_bytes* together."""
        self._pieces.append(MESSAGE_PREFIX.pack(0, size_bytes))
        self._pieces.extend(pieces)
        self.size_bytes += MESSAGE_PREFIX.size + size_bytes
        self._envelope_bytes = max(ENVELOPE_BYTES, self.size_bytes // ENVELOPES_MAX + 1)

    def take(self) -> bytes:
        """Remove and return the contents of the next envelope."""
        room_bytes = self._envelope_bytes
        if self.size_bytes <= room_bytes:
            contents = b"".join(self._pieces)
            self.clear()
            return contents
        self.size_bytes -= room_bytes
        taken: list[bytes | memoryview] = []
        while room_bytes:
            piece = self._pieces.popleft()
            if len(piece) > room_bytes:
                whole = memoryview(piece)
                self._pieces.appendleft(whole[room_bytes:])
                piece = whole[:room_bytes]
            taken.append(piece)
            room_bytes -= len(piece)
        return b"".join(taken)

    def clear(self) -> None:
        self._pieces.clear()
        self.size_bytes = 0
