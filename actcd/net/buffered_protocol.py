"""One read buffer shared by all connections of a listener.

With asyncio's plain protocols every read allocates 256 KiB, and takes 15 microseconds instead of 2.4.  The event loop
fills the shared buffer and passes the data on in one step, so sharing it is safe.
"""

from __future__ import annotations

import asyncio
from typing import Final

READ_BYTES_MAX: Final = 64 * 1024
"""Most bytes of one read.  The rest is read in the next turn of the event loop."""


class SharedBufferProtocol(asyncio.BufferedProtocol):
    """A buffered protocol with the data_received callback of a plain one.

    Only one event loop may use *buffer*: another thread would overwrite data that is not handled yet.
    """

    def __init__(self, buffer: memoryview) -> None:
        self._buffer = buffer

    def get_buffer(self, sizehint: int) -> memoryview:
        """Return the buffer to read into.  Called by asyncio."""
        del sizehint
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        """Pass the data on to data_received.  Called by asyncio."""
        self.data_received(bytes(self._buffer[:nbytes]))

    def data_received(self, data: bytes) -> None:
        """Handle *data*, the bytes of one read."""
        raise NotImplementedError
