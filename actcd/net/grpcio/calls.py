"""Adapts grpcio's calls to the interfaces of net/rpc.py.

One object per call.  It starts batches of operations, and its methods are their tags.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.net import supervision
from actcd.net.grpcio.envelopes import ENVELOPE_BYTES, Envelopes
from actcd.net.grpcio.internals import (
    receive_close,
    receive_message,
    send_headers,
    send_message,
    send_status,
)
from actcd.net.http2.grpc_unary import DEADLINE, NO_MESSAGE
from actcd.net.http2.lifecycle import CANCELED
from actcd.net.http2.writer import COUNTED_BYTES_MAX
from actcd.net.rpc import CRASHED, OK, ClosedStreamHandler, Status, StreamHandler, message_too_large

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.grpcio.completions import Completions
    from actcd.net.grpcio.internals import BatchOperationEvent, Call
    from actcd.net.grpcio.relay import Relay
    from actcd.net.grpcio.relayed_stream import RelayedStream
    from actcd.net.rpc import Routes, StreamMethod, UnaryMethod

    Lane = tuple[Relay, str]
    """A connection and a method."""

WRITES_A_TURN: Final = 32
"""Streams that write in one turn.  The others collect messages meanwhile; more writes would delay new calls."""
UNCUT_BYTES_MAX: Final = 4 << 20
"""Unary responses pass whole, which is faster, while their connection has no more than this queued."""


class ListenerState:
    """The completion queue, routes and size limit of one listener, and its streams that wait to write."""

    def __init__(self, events: Completions, routes: Routes, message_bytes_max: int) -> None:
        self.events = events
        self.routes = routes
        self.message_bytes_max = message_bytes_max
        self._writers: OrderedDict[Lane, deque[GrpcioStream]] = OrderedDict()
        """The lanes alternate, so that a renewal does not wait for all the events of a client with many watches."""

    def write_soon(self, lane: Lane, stream: GrpcioStream) -> None:
        if not self._writers:
            self.events.loop.call_soon(self._write_some)
        streams = self._writers.get(lane)
        if streams is None:
            streams = self._writers[lane] = deque()
        streams.append(stream)

    def _write_some(self) -> None:
        chosen: list[GrpcioStream] = []
        while self._writers and len(chosen) < WRITES_A_TURN:
            lane, streams = self._writers.popitem(last=False)
            while streams and len(chosen) < WRITES_A_TURN:  # those of one connection share a system call
                chosen.append(streams.popleft())
            if streams:
                self._writers[lane] = streams
        if self._writers:
            self.events.loop.call_soon(self._write_some)
        for stream in chosen:
            supervision.run(stream.crash, stream.write_now)


class GrpcioCall:
    """Caller, metadata, deadline and end of a call: the common part of unary and streaming calls."""

    def __init__(self, call: Call, stream: RelayedStream, shared: ListenerState) -> None:
        self.method = stream.request.path
        self.metadata = stream.request.metadata()
        self.tally = stream.request.tally
        self.peer, self.common_name = stream.relay.caller
        self.deadline_s = stream.deadline_s
        self.done = False
        self._is_followed = False
        """Whether grpcio will report the end of the call."""
        self._has_headers = False
        """Whether the headers of the response were sent."""
        self._relay = stream.relay
        self._stream = stream
        self._call: Call | None = call
        self._shared = shared
        stream.call = self

    def follow(self, operations: tuple[object, ...] = ()) -> None:
        """Start *operations*.  The first time, also ask for the event of the call's end, such as a cancellation."""
        if not self._is_followed:
            self._is_followed = True
            self._start((*operations, receive_close(0)), self._closed)
        elif operations:
            self._start(operations, ignore)

    def _start(self, operations: tuple[object, ...], then: Callable[[BatchOperationEvent], None]) -> None:
        if self._call is not None:
            self._shared.events.expect(self._call.start_server_batch(operations, then))

    def _send(self, operation: object, then: Callable[[BatchOperationEvent], None]) -> None:
        self._start((operation,) if self._has_headers else (send_headers(None, 0), operation), then)
        self._has_headers = True

    def _end(self, status: Status) -> bool:
        """Mark the call as ended; return whether this is its first end."""
        if self.done:
            return False
        self.done = True
        self.tally.end(status.code)
        return True

    def _closed(self, _event: BatchOperationEvent) -> None:
        self._call = None  # a service may keep this object

    def _why_left(self) -> Status:
        return DEADLINE if self._is_late() else CANCELED

    def _is_late(self) -> bool:
        return self.deadline_s is not None and self._shared.events.loop.time() >= self.deadline_s


class GrpcioUnary(GrpcioCall):
    """A unary call in flight.  It is counted once its request has arrived."""

    _unary: UnaryMethod | None = None
    """The method, until it gets the request."""
    _on_cancelled: Callable[[], None] | None = None
    _request: bytes | None = None
    _counted_bytes = 0
    """How much of the response counts as congestion of the connection, until grpcio has sent it."""

    def serve(self, unary: UnaryMethod) -> None:
        """Pass the request to the service when it has arrived."""
        self._unary = unary
        self._start((receive_message(0),), self._received)

    def _received(self, event: BatchOperationEvent) -> None:
        self._request = event.batch_operations[0].message()
        if self.done or not self._relay.holds(self):
            self.deliver()

    def deliver(self) -> None:
        request, self._request = self._request, None
        unary, self._unary = self._unary, None
        if self._stream.done or self._is_late():  # the relay ends the stream
            self.done = True
            return
        if request is None or self.done:  # mostly, grpcio has rejected the message
            self.done = True
            self.follow((send_headers(None, 0), _status(NO_MESSAGE)))
            return
        assert unary is not None
        self.tally.started += 1
        if len(request) > self._shared.message_bytes_max:
            self.refuse(message_too_large(len(request), self._shared.message_bytes_max))
            return
        self.tally.received_bytes += len(request)
        supervision.run(self.crash, unary, self, request)

    def refuse(self, status: Status) -> None:
        """End the call without calling a method."""
        if (on_refused := self._shared.routes.on_refused) is not None:
            supervision.run(self.crash, on_refused, self, status)
        self.fail(status)

    def reply(self, message: bytes) -> None:
        if self._end(OK):
            self.tally.sent_bytes += len(message)
            self._counted_bytes = min(len(message), COUNTED_BYTES_MAX)
            self._relay.count_queued(self._counted_bytes)
            if len(message) <= ENVELOPE_BYTES or self._relay.queued_bytes <= UNCUT_BYTES_MAX:
                self.follow((send_headers(None, 0), send_message(message, 0), send_status(None, 0, b"", 0)))
            else:
                self._stream.has_envelopes = True
                self.follow()
                unsent = Envelopes()
                unsent.add([message], len(message))
                self._send_next(unsent)

    def _send_next(self, unsent: Envelopes) -> None:
        if unsent.size_bytes:
            self._send(send_message(unsent.take(), 0), partial(self._written, unsent))
        else:
            self._send(_status(OK), ignore)

    def _written(self, unsent: Envelopes, event: BatchOperationEvent) -> None:
        if event.success:
            self._send_next(unsent)

    def fail(self, status: Status) -> None:
        if self._end(status):
            self.follow((send_headers(None, 0), _status(status)))

    def when_cancelled(self, then: Callable[[], None]) -> None:
        if not self.done:
            self._on_cancelled = then

    def crash(self) -> None:
        """End the call after an exception in its code (a supervision.Owner)."""
        self._notify_cancelled()
        self.fail(CRASHED)

    def _notify_cancelled(self) -> None:
        if not self.done and self._on_cancelled is not None:
            self._shared.events.loop.call_soon(supervision.run, self.crash, self._on_cancelled)

    def _closed(self, _event: BatchOperationEvent) -> None:
        super()._closed(_event)
        self._relay.held.pop(self, None)
        self._relay.count_queued(-self._counted_bytes)
        if not self.done and self._unary is None:
            self._notify_cancelled()
            self._end(self._why_left())
        self.done = True
        self._on_cancelled = None  # it refers to this call


class GrpcioStream(GrpcioCall):
    """A streaming call in flight.  grpcio allows one read and one write at a time.

    A write is expensive, so it takes as many waiting messages as fit into an envelope.
    """

    _final = CANCELED
    _is_paused = False
    _is_writing = False
    _writing_bytes = 0
    """The size of the envelope that grpcio is sending."""
    _held: BatchOperationEvent | None = None
    """The read that has completed during a pause."""

    def serve(self, open_handler: StreamMethod) -> None:
        """Open the service's handler, and begin to read."""
        self._handler: StreamHandler = ClosedStreamHandler()
        self._unsent = Envelopes()
        self.tally.started += 1
        self.follow()
        self._start((receive_message(0),), self._received)
        supervision.run(self.crash, self._open, open_handler)

    def _open(self, open_handler: StreamMethod) -> None:
        self._handler = open_handler(self)

    @property
    def unsent_bytes(self) -> int:
        return self._unsent.size_bytes + self._writing_bytes

    def send(self, message: bytes) -> None:
        self._add([message], len(message))

    def send_pieces(self, pieces: list[bytes]) -> None:
        """Queue the message that consists of *pieces*, without a copy."""
        self._add(pieces, sum([len(piece) for piece in pieces]))

    def _add(self, pieces: list[bytes], size_bytes: int) -> None:
        if not self.done:
            self._unsent.add(pieces, size_bytes)
            self.tally.sent += 1
            self.tally.sent_bytes += size_bytes
            self._write()

    def finish(self, status: Status = OK) -> None:
        if self._end(status):
            self._final = status
            self._write()

    def crash(self) -> None:
        """End the call after an exception in its code (a supervision.Owner)."""
        self.finish(CRASHED)

    def pause_reading(self) -> None:
        self._is_paused = True

    def resume_reading(self) -> None:
        held, self._held, self._is_paused = self._held, None, False
        if held is not None:
            self._shared.events.loop.call_soon(self._received, held)

    def _received(self, event: BatchOperationEvent) -> None:
        if self.done or self._stream.done or not event.success:
            return
        if self._is_paused:
            self._held = event
        elif (message := event.batch_operations[0].message()) is None:
            supervision.run(self.crash, self._handler.on_half_close)
        elif len(message) > self._shared.message_bytes_max:
            self.finish(message_too_large(len(message), self._shared.message_bytes_max))
        else:
            self.tally.received += 1
            self.tally.received_bytes += len(message)
            self._start((receive_message(0),), self._received)
            supervision.run(self.crash, self._handler.on_message, message)

    def _write(self) -> None:
        if not self._is_writing:
            self._is_writing = True
            self._shared.write_soon((self._relay, self.method), self)

    def write_now(self) -> None:
        """Send the next envelope, or else the status."""
        if self._unsent.size_bytes:
            contents = self._unsent.take()
            self._writing_bytes = len(contents)
            self._send(send_message(contents, 0), self._written)
        else:
            self._send(_status(self._final), ignore)

    def _written(self, event: BatchOperationEvent) -> None:
        if self._call is None or not event.success:
            return
        if self._unsent.size_bytes and self._writing_bytes >= ENVELOPE_BYTES:
            self.write_now()  # waiting in the lane would add a turn of the loop to each envelope of a large body
            return
        self._is_writing = False
        self._writing_bytes = 0
        if self._unsent.size_bytes or self.done:
            self._write()
        else:
            supervision.run(self.crash, self._handler.on_drained)

    def _closed(self, _event: BatchOperationEvent) -> None:
        super()._closed(_event)
        status = self._final if self.done and not self.unsent_bytes else self._why_left()
        self._end(status)
        self._unsent.clear()
        self._held = None
        handler, self._handler = self._handler, ClosedStreamHandler()  # the handler refers to this call
        supervision.run(self.crash, handler.on_closed, status)


def ignore(_event: object) -> None:
    """Do nothing: the tag of a batch whose result does not matter."""


def _status(status: Status) -> object:
    return send_status(None, status.code, status.message.encode(errors="replace"), 0)
