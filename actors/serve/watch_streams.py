"""The watch streams of one listener. They pause when clients do not read fast enough."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.actors.messages.watch import BATCHED, StreamBlocked, StreamClosed, StreamDrained, WatchRequestReceived
from actcd.core.mvcc.watch.streams import StreamId
from actcd.core.request_id import OWNERS_MAX

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.serve import WatchFrames
    from actcd.actors.messages.watch import WatchMessage
    from actcd.actors.runtime.address import Address
    from actcd.net.rpc import Stream

UNSENT_BYTES_MAX: Final = 1 << 20
"""A stream with more unsent data than this stops receiving live events, and catches up from the store later."""


class WatchStreams:
    """Implements services.server.WatchStreams. Belongs to the listener's thread."""

    def __init__(self, watch: Address[WatchMessage], listener: Address[WatchFrames], owner: int) -> None:
        """*owner* is the listener's number, which makes its stream numbers unique for WatchActor."""
        self._watch = watch
        self._listener = listener
        self._owner = owner
        self._opened_count = 0
        self._streams: dict[StreamId, Stream] = {}
        self._blocked: set[StreamId] = set()
        self.sent_bytes: dict[StreamId, int] | None = None
        """Counted only while the load is measured."""

    def open(self, stream: Stream) -> StreamId:
        """Register a stream, and return its number, which is unique among all listeners of the member."""
        self._opened_count += 1
        number = StreamId(self._opened_count * OWNERS_MAX + self._owner)
        self._streams[number] = stream
        return number

    def request(self, number: StreamId, request: bytes, user: str | None = None, refusal: str = "") -> None:
        """Forward a valid WatchRequest to WatchActor."""
        stream = self._streams.get(number)
        is_batched = stream is not None and BATCHED in stream.metadata
        self._watch.tell(WatchRequestReceived(self._listener, number, request, user, refusal, is_batched))

    def drained(self, number: StreamId) -> None:
        """Resume the stream's watchers if they were paused."""
        if number in self._blocked:
            self._blocked.discard(number)
            self._streams[number].resume_reading()
            self._watch.tell(StreamDrained(self._listener, number))

    def close(self, number: StreamId) -> None:
        """Remove the stream, and let WatchActor remove its watchers."""
        del self._streams[number]
        self._blocked.discard(number)
        self._watch.tell(StreamClosed(self._listener, number))

    def send(self, frames: Sequence[tuple[StreamId, bytes]]) -> None:
        """Send each frame on its stream."""
        for number, frame in frames:
            stream = self._streams.get(number)
            if stream is None:
                continue  # closed while the frame was in transit
            stream.send(frame)
            if self.sent_bytes is not None:
                self.sent_bytes[number] = self.sent_bytes.get(number, 0) + len(frame)
            if stream.unsent_bytes > UNSENT_BYTES_MAX and number not in self._blocked:
                self._blocked.add(number)
                stream.pause_reading()  # otherwise the responses to further requests would accumulate, too
                self._watch.tell(StreamBlocked(self._listener, number))

    def find(self, number: StreamId) -> Stream | None:
        return self._streams.get(number)

    def streams(self) -> list[Stream]:
        """Return the open streams, oldest first."""
        return list(self._streams.values())
