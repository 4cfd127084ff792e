"""Cuts the body of a response into *envelopes*: the messages in which it passes through grpcio.

The responses of streams, and large ones of unary calls, take this way.  The relay removes the prefix that grpcio gives
to each envelope.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from actcd.net.http2.grpc_framing import MESSAGE_PREFIX
from actcd.net.pieces import take_front

ENVELOPE_BYTES: Final = 64 << 10
"""The usual size of an envelope.  It is small, because grpcio keeps a second copy of each."""
ENVELOPES_MAX: Final = 16
"""A body that would need more envelopes gets larger ones, because each takes several turns of the loop."""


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
        taken, size_bytes = take_front(self._pieces, self._envelope_bytes)
        self.size_bytes -= size_bytes
        return b"".join(taken)

    def clear(self) -> None:
        self._pieces.clear()
        self.size_bytes = 0
