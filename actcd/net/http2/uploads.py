"""The memory for the large requests that one connection receives at the same time.

A request that is larger than a stream's window first reserves its whole size, and then gets the window to finish.  The
others wait in the order of their arrival.  The connection's own window stays open, so small requests never wait.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.net.http2.stream import Http2Stream

RESERVED_BYTES_MAX: Final = 64 << 20
RESERVED_COUNT_MIN: Final = 100
"""Further requests wait once both that many bytes and that many requests are reserved.

HAProxy stops reading its client's whole connection at the first frame of a request that has no window, so the admitted
requests would never finish.  It opens at most 100 streams by default, the number that RFC 9113 recommends to allow."""


class Uploads:
    def __init__(self) -> None:
        self.reserved_bytes = 0
        self._reserved: dict[Http2Stream, int] = {}
        self._waiting: dict[Http2Stream, None] = {}

    def reserve(self, stream: Http2Stream, size_bytes: int) -> bool:
        """Return whether *stream* may receive its request.  If not, its `grant` is called when there is room."""
        if stream not in self._reserved:
            if self._is_full():
                self._waiting[stream] = None
                return False
            self._reserved[stream] = size_bytes
            self.reserved_bytes += size_bytes
        return True

    def is_unfinished(self, stream: Http2Stream) -> bool:
        return stream in self._reserved and stream.upload()[1] > 0

    def release(self, stream: Http2Stream) -> None:
        """Handle the delivery of a request, or the end of its stream."""
        self._waiting.pop(stream, None)
        self.reserved_bytes -= self._reserved.pop(stream, 0)
        while self._waiting and not self._is_full():
            oldest = next(iter(self._waiting))
            del self._waiting[oldest]
            oldest.grant()

    def _is_full(self) -> bool:
        return self.reserved_bytes >= RESERVED_BYTES_MAX and len(self._reserved) >= RESERVED_COUNT_MIN
