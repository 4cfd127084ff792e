"""One end of a TLS connection, as a function from bytes to bytes.

It needs fewer system calls than `ssl.SSLSocket`, which reads each record in two steps, and writes each by itself.
"""

from __future__ import annotations

import ssl
from contextlib import suppress
from typing import Final

_RECORD_BYTES_MAX: Final = 16 << 10
"""The largest plain text of a TLS record, so that a read leaves nothing inside OpenSSL."""


class TlsCodec:
    """The client's end if it has a *server_name*, otherwise the server's.  Not thread-safe."""

    def __init__(self, context: ssl.SSLContext, server_name: str | None = None) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.session = context.wrap_bio(self._incoming, self._outgoing, server_name is None, server_name)
        self.is_ready = False
        """Whether the handshake is complete."""
        self.has_ended = False
        """Whether the other end has announced the end of its output."""

    @property
    def has_output(self) -> bool:
        return bool(self._outgoing.pending)

    def decrypt(self, received: bytes) -> bytes:
        """Continue the handshake, and return the plain text of all complete records.  Raises ssl.SSLError.

        A client begins its handshake when it gets empty bytes.
        """
        incoming, pieces = self._incoming, []
        incoming.write(received)
        try:
            if not self.is_ready:
                self.session.do_handshake()
                self.is_ready = True
            while incoming.pending and not self.has_ended:
                piece = self.session.read(_RECORD_BYTES_MAX)
                pieces.append(piece)
                self.has_ended = not piece
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:  # instead of empty bytes, after our own end or in a handshake
            self.has_ended = True
        return b"".join(pieces)

    def encrypt(self, data: bytes | bytearray | memoryview) -> bytes:
        """Return the bytes to send: messages of the handshake, an alert after an error, and *data*."""
        if data:
            self.session.write(data)
        return self._outgoing.read()

    def end(self) -> bytes:
        """Return the bytes that announce the end of our output.  The input stays open."""
        with suppress(ssl.SSLError):  # it would wait for the other end's announcement
            self.session.unwrap()
        return self._outgoing.read()
