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
from actcd.proto.rpc_pb2 import WatchRequest

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.common import Barrier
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
"""Maximum size of the messages that are built without a pause. A job of the scheduler builds the rest."""

BLOCKED_REQUESTS_MAX: Final = 1000
"""A blocked stream is no longer read after this many requests, because their responses accumulate. Cancellations do not
count: each one frees a watcher, and Go's client reads nothing while it sends them."""


class _Outlet:
    """An open stream, with the state of its output."""

    def __init__(self, number: StreamId, stream: Stream) -> None:
        self.number = number
        self.stream = stream
        self.owner = supervision.owner()
        self.taken_bytes = 0
        """The size of the events that the stream has been given."""
        self.queued: deque[Frame] | None = None
        """The frames that wait while the stream is blocked; None while it is not."""
        self.blocked_requests_count = 0
        self.is_resuming = False
        """Whether a job sends the queued frames."""
        self.is_closed = False

    def is_full(self) -> bool:
        unsent_bytes = self.stream.unsent_bytes
        if unsent_bytes <= STREAM_BYTES_MIN or self.is_closed:
            return False
        return unsent_bytes > budget_bytes(max(self.taken_bytes - unsent_bytes, 0))


class WatchStreams:
    """Implements services.server.WatchStreams. Belongs to the listener's thread."""

    def __init__(
        self,
        watch: Address[WatchMessage],
        listener: Address[WatchFrames | WatchWork | Barrier],
        owner: int,
        scheduler: Scheduler,
    ) -> None:
        """*owner* is the listener's number, which makes its stream numbers unique for WatchActor."""
        self._watch = watch
        self._listener = listener
        self._owner = owner
        self._opened_count = 0
        self._outlets: dict[StreamId, _Outlet] = {}
        self._scheduler = scheduler
        self.sent_bytes: dict[StreamId, int] | None = None
        """The bytes sent on each stream; None unless the load is being measured."""

    def open(self, stream: Stream) -> StreamId:
        """Register a stream, and return its number, which is unique among all listeners of the member."""
        self._opened_count += 1
        number = StreamId(self._opened_count * OWNERS_MAX + self._owner)
        self._outlets[number] = _Outlet(number, stream)
        return number

    def request(self, number: StreamId, request: bytes, user: str | None = None, refusal: str = "") -> None:
        """Forward a valid WatchRequest to WatchActor."""
        outlet = self._outlets.get(number)
        is_batched = outlet is not None and BATCHED in outlet.stream.metadata
        if outlet is not None and outlet.queued is not None and not _is_cancellation(request):
            outlet.blocked_requests_count += 1
            if outlet.blocked_requests_count == BLOCKED_REQUESTS_MAX:
                outlet.stream.pause_reading()
        self._watch.tell(WatchRequestReceived(self._listener, number, request, user, refusal, is_batched))

    def drained(self, number: StreamId) -> None:
        """Resume the stream's watchers if they were paused."""
        outlet = self._outlets.get(number)
        if outlet is None or outlet.queued is None or outlet.is_resuming:
            return
        if outlet.queued:
            self._resume(outlet)
        else:
            self._unblock(outlet)

    def close(self, number: StreamId) -> None:
        """Remove the stream, and let WatchActor remove its watchers."""
        outlet = self._outlets.pop(number)
        outlet.is_closed, outlet.queued = True, None
        self._watch.tell(StreamClosed(self._listener, number))

    def send(self, frames: Sequence[Frame]) -> None:
        """Send each frame on its stream, or queue it."""
        left_bytes, boundary = COPIED_BYTES_MAX, supervision.boundary()
        for frame in frames:
            outlet = self._outlets.get(frame.stream)
            if outlet is None:
                continue  # closed while the frame was in transit
            head, body = frame.head, frame.body
            size_bytes = size_of(body)
            if self.sent_bytes is not None:
                self.sent_bytes[outlet.number] = self.sent_bytes.get(outlet.number, 0) + len(head) + size_bytes
            if outlet.queued is not None:
                outlet.queued.append(frame)
                continue
            is_shared = size_bytes >= SHARED_BYTES_MIN and (
                size_bytes > min(STREAM_BYTES_MIN, left_bytes) or outlet.stream.unsent_bytes > 0
            )
            if is_shared and (send_pieces := piece_sender(outlet.stream)) is not None:
                send_pieces(_pieces(frame))
            elif size_bytes <= left_bytes:
                left_bytes -= size_bytes
                boundary.owner = outlet.owner
                try:
                    outlet.stream.send(head + b"".join(body))
                except Exception as error:  # noqa: BLE001 - the boundary
                    supervision.contain(outlet.owner, error)
                boundary.owner = None
            else:
                self._block(outlet, deque([frame]))
                self._resume(outlet)
                continue
            outlet.taken_bytes += size_bytes
            if outlet.is_full():
                self._block(outlet, deque())

    def find(self, number: StreamId) -> Stream | None:
        outlet = self._outlets.get(number)
        return None if outlet is None else outlet.stream

    def streams(self) -> list[Stream]:
        """Return the open streams, oldest first."""
        return [outlet.stream for outlet in self._outlets.values()]

    def _block(self, outlet: _Outlet, queued: deque[Frame]) -> None:
        outlet.queued = queued
        self._watch.tell(StreamBlocked(self._listener, outlet.number))

    def _unblock(self, outlet: _Outlet) -> None:
        outlet.queued, outlet.blocked_requests_count = None, 0
        self._watch.tell(StreamDrained(self._listener, outlet.number))
        supervision.run(outlet.owner, outlet.stream.resume_reading)

    def _resume(self, outlet: _Outlet) -> None:
        outlet.is_resuming = True
        self._scheduler.run(self._send_queued(outlet), lambda _: None, APPLYING, Share("watches"), at_once=False)

    def _send_queued(self, outlet: _Outlet) -> Steps[None]:
        send_pieces = piece_sender(outlet.stream)
        while outlet.queued and not outlet.is_full():
            pieces = _pieces(outlet.queued.popleft())
            outlet.taken_bytes += size_of(pieces)
            if send_pieces is None or len(pieces) == 1:
                message = yield from joined(pieces)
                supervision.run(outlet.owner, outlet.stream.send, message)
            else:
                send_pieces(pieces)
            yield
        outlet.is_resuming = False
        if outlet.queued is not None and not outlet.is_full():
            self._unblock(outlet)


def _is_cancellation(request: bytes) -> bool:
    return WatchRequest.FromString(request).HasField("cancel_request")


def _pieces(frame: Frame) -> list[bytes]:
    return [frame.head, *frame.body]
