"""The watch streams of one listener. They pause when clients do not read fast enough.

A stream above its budget (core/mvcc/watch/budget.py) is blocked. Its further frames are queued as they are, and become
messages only when they can be sent.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.watch import BATCHED, StreamBlocked, StreamClosed, StreamDrained, WatchRequestReceived
from actcd.actors.runtime.scheduler import APPLYING, Share
from actcd.core.mvcc.watch.budget import STREAM_BYTES_MIN, budget_bytes
from actcd.core.mvcc.watch.streams import StreamId
from actcd.core.request_id import OWNERS_MAX
from actcd.core.steps import joined, size_of
from actcd.net import supervision
from actcd.net.rpc import piece_sender

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.serve import WatchFrames
    from actcd.actors.messages.usage import WatchWork
    from actcd.actors.messages.watch import WatchMessage
    from actcd.actors.runtime.address import Address
    from actcd.actors.runtime.scheduler import Scheduler
    from actcd.core.mvcc.watch.frames import Frame
    from actcd.core.steps import Steps
    from actcd.net.rpc import Stream

SHARED_BYTES_MIN: Final = 4096
"""Smaller events are copied into their message, which is faster than sending pieces. So are events up to
STREAM_BYTES_MIN, if their stream has no unsent bytes."""

COPIED_BYTES_MAX: Final = 4 << 20
"""Size of the messages that are built at once. A job builds the others."""


class WatchStreams:
    """Implements services.server.WatchStreams. Belongs to the listener's thread."""

    def __init__(
        self, watch: Address[WatchMessage], listener: Address[WatchFrames | WatchWork], owner: int, scheduler: Scheduler
    ) -> None:
        """*owner* is the listener's number, which makes its stream numbers unique for WatchActor."""
        self._watch = watch
        self._listener = listener
        self._owner = owner
        self._opened_count = 0
        self._streams: dict[StreamId, Stream] = {}
        self._owners: dict[StreamId, supervision.Owner | None] = {}
        self._scheduler = scheduler
        self._taken_bytes: dict[StreamId, int] = {}
        """The size of the events that each open stream has been given."""
        self._blocked: dict[StreamId, deque[Frame]] = {}
        self._resuming: set[StreamId] = set()
        """Blocked streams with a running _send_queued job."""
        self.sent_bytes: dict[StreamId, int] | None = None
        """Counted only while the load is measured."""

    def open(self, stream: Stream) -> StreamId:
        """Register a stream, and return its number, which is unique among all listeners of the member."""
        self._opened_count += 1
        number = StreamId(self._opened_count * OWNERS_MAX + self._owner)
        self._streams[number] = stream
        self._taken_bytes[number] = 0
        self._owners[number] = supervision.owner()
        return number

    def request(self, number: StreamId, request: bytes, user: str | None = None, refusal: str = "") -> None:
        """Forward a valid WatchRequest to WatchActor."""
        stream = self._streams.get(number)
        is_batched = stream is not None and BATCHED in stream.metadata
        self._watch.tell(WatchRequestReceived(self._listener, number, request, user, refusal, is_batched))

    def drained(self, number: StreamId) -> None:
        """Resume the stream's watchers if they were paused."""
        if self._blocked.get(number):
            self._resume(number)
        elif number in self._blocked and number not in self._resuming:
            self._unblock(number)

    def close(self, number: StreamId) -> None:
        """Remove the stream, and let WatchActor remove its watchers."""
        del self._streams[number], self._owners[number], self._taken_bytes[number]
        self._blocked.pop(number, None)
        self._watch.tell(StreamClosed(self._listener, number))

    def send(self, frames: Sequence[Frame]) -> None:
        """Send each frame on its stream, or queue it."""
        left_bytes = COPIED_BYTES_MAX
        for frame in frames:
            number, head, body = frame
            stream = self._streams.get(number)
            if stream is None:
                continue  # closed while the frame was in transit
            size_bytes = size_of(body)
            if self.sent_bytes is not None:
                self.sent_bytes[number] = self.sent_bytes.get(number, 0) + len(head) + size_bytes
            if number in self._blocked:
                self._blocked[number].append(frame)
                continue
            self._taken_bytes[number] += size_bytes
            is_shared = size_bytes >= SHARED_BYTES_MIN and (
                size_bytes > min(STREAM_BYTES_MIN, left_bytes) or stream.unsent_bytes > 0
            )
            if is_shared and (send_pieces := piece_sender(stream)) is not None:
                send_pieces(_pieces(frame))
            elif size_bytes <= left_bytes:
                left_bytes -= size_bytes
                supervision.run(self._owners[number], stream.send, head + b"".join(body))
            else:
                self._taken_bytes[number] -= size_bytes
                self._block(number, stream).append(frame)
                self._resume(number)
                continue
            if self._is_full(number, stream):
                self._block(number, stream)

    def find(self, number: StreamId) -> Stream | None:
        return self._streams.get(number)

    def streams(self) -> list[Stream]:
        """Return the open streams, oldest first."""
        return list(self._streams.values())

    def _is_full(self, number: StreamId, stream: Stream) -> bool:
        unsent_bytes = stream.unsent_bytes
        if unsent_bytes <= STREAM_BYTES_MIN or number not in self._streams:
            return False
        return unsent_bytes > budget_bytes(max(self._taken_bytes[number] - unsent_bytes, 0))

    def _block(self, number: StreamId, stream: Stream) -> deque[Frame]:
        self._blocked[number] = deque()
        stream.pause_reading()  # otherwise the responses to further requests would accumulate, too
        self._watch.tell(StreamBlocked(self._listener, number))
        return self._blocked[number]

    def _unblock(self, number: StreamId) -> None:
        del self._blocked[number]
        self._watch.tell(StreamDrained(self._listener, number))
        supervision.run(self._owners[number], self._streams[number].resume_reading)

    def _resume(self, number: StreamId) -> None:
        if number not in self._resuming:
            self._resuming.add(number)
            job = self._send_queued(number, self._streams[number])
            self._scheduler.run(job, lambda _: None, APPLYING, Share("watches"), at_once=False)

    def _send_queued(self, number: StreamId, stream: Stream) -> Steps[None]:
        send_pieces = piece_sender(stream)
        while self._blocked.get(number) and not self._is_full(number, stream):
            pieces = _pieces(self._blocked[number].popleft())
            self._taken_bytes[number] += size_of(pieces)
            if send_pieces is None or len(pieces) == 1:
                message = yield from joined(pieces)
                supervision.run(self._owners.get(number), stream.send, message)
            else:
                send_pieces(pieces)
            yield
        self._resuming.remove(number)
        if number in self._blocked and not self._is_full(number, stream):
            self._unblock(number)


def _pieces(frame: Frame) -> list[bytes]:
    return [frame.head, *frame.body]
