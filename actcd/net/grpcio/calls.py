"""Adapts grpcio's calls to the interfaces of net/rpc.py.

One object per call.  It starts batches of operations, and its methods are their tags.  Known limitation: a cancelled
stream may look half closed at first, because grpcio does not tell the two apart.
"""

from __future__ import annotations

import base64
import time
from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.net import supervision
from actcd.net.grpcio.internals import (
    BUFFER_HINT,
    NO_DEADLINE_S,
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
from actcd.net.rpc_counters import UNKNOWN

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.grpcio.completions import Completions
    from actcd.net.grpcio.internals import BatchOperationEvent, Call, RequestCallEvent
    from actcd.net.grpcio.relay import Relay
    from actcd.net.rpc import Routes, StreamMethod, UnaryMethod
    from actcd.net.rpc_counters import RpcCounters

FOLLOW_S: Final = 0.05
"""A unary call is *followed* after once or twice this time: grpcio is asked to report its cancellation.  Most calls are
answered earlier, and so need one event less."""


class OpenCalls:
    """The calls of one listener."""

    def __init__(self, events: Completions, routes: Routes, message_bytes_max: int) -> None:
        self.events = events
        self.routes = routes
        self.message_bytes_max = message_bytes_max
        self.unfollowed: set[GrpcioCall] = set()
        self._has_timer = False

    def add(self, call: GrpcioCall) -> None:
        self.unfollowed.add(call)
        if not self._has_timer:
            self._has_timer = True
            self.events.loop.call_later(FOLLOW_S, self._follow_old)

    def _follow_old(self) -> None:
        for call in list(self.unfollowed):
            if call.is_old:
                call.follow()
            call.is_old = True
        self._has_timer = bool(self.unfollowed)
        if self._has_timer:
            self.events.loop.call_later(FOLLOW_S, self._follow_old)


class GrpcioCall:
    """Caller, metadata, deadline and end of a call: the common part of unary and streaming calls."""

    def __init__(
        self, method: str, accepted: RequestCallEvent, relay: Relay, calls: OpenCalls, tallies: RpcCounters
    ) -> None:
        call = accepted.call
        self.method = method
        self.done = self.is_old = False
        self.peer, self.common_name = relay.caller
        self._relay = relay
        self.metadata = metadata = _metadata(accepted)
        versions = metadata.get(tallies.version_field.decode())
        self.tally = tallies.find(method, versions[0] if versions else UNKNOWN)
        wall_s = accepted.call_details.deadline
        self.deadline_s = wall_s - time.time() + calls.events.loop.time() if wall_s < NO_DEADLINE_S else None
        self._call: Call | None = call
        self._calls = calls

    def follow(self, operations: tuple[object, ...] = ()) -> None:
        """Start *operations*.  The first time, also ask for the event of the call's end, such as a cancellation."""
        unfollowed = self._calls.unfollowed
        if self in unfollowed:
            unfollowed.remove(self)
            self._start((*operations, receive_close(0)), self._closed)
        elif operations:
            self._start(operations, ignore)

    def _start(self, operations: tuple[object, ...], then: Callable[[BatchOperationEvent], None]) -> None:
        if self._call is not None:
            self._calls.events.expect(self._call.start_server_batch(operations, then))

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
        is_late = self.deadline_s is not None and self._calls.events.loop.time() >= self.deadline_s
        return DEADLINE if is_late else CANCELED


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
        if request is None or self.done:  # mostly, the call was cancelled, or grpcio has rejected its message
            self.done = True
            self.follow((send_headers(None, 0), _status(NO_MESSAGE)))
            return
        assert unary is not None
        self.tally.started += 1
        if len(request) > self._calls.message_bytes_max:
            self.refuse(message_too_large(len(request), self._calls.message_bytes_max))
            return
        self.tally.received_bytes += len(request)
        supervision.run(self.crash, unary, self, request)

    def refuse(self, status: Status) -> None:
        """End the call without calling a method."""
        if (on_refused := self._calls.routes.on_refused) is not None:
            supervision.run(self.crash, on_refused, self, status)
        self.fail(status)

    def reply(self, message: bytes) -> None:
        if self._end(OK):
            self.tally.sent_bytes += len(message)
            self._counted_bytes = min(len(message), COUNTED_BYTES_MAX)
            self._relay.count_queued(self._counted_bytes)
            self.follow((send_headers(None, 0), send_message(message, 0), send_status(None, 0, b"", 0)))

    def fail(self, status: Status) -> None:
        if self._end(status):
            self.follow((send_headers(None, 0), _status(status)))

    def when_cancelled(self, then: Callable[[], None]) -> None:
        if not self.done:
            self._on_cancelled = then
            self.follow()

    def crash(self) -> None:
        """End the call after an exception in its code (a supervision.Owner)."""
        self._notify_cancelled()
        self.fail(CRASHED)

    def _notify_cancelled(self) -> None:
        if not self.done and self._on_cancelled is not None:
            self._calls.events.loop.call_soon(supervision.run, self.crash, self._on_cancelled)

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
    """A streaming call in flight.  grpcio allows one read and one write at a time."""

    unsent_bytes = 0
    _final = CANCELED
    _is_paused = False
    _is_writing = False
    _has_headers = False
    _held: BatchOperationEvent | None = None
    """The read that has completed during a pause."""

    def serve(self, open_handler: StreamMethod) -> None:
        """Open the service's handler, and begin to read."""
        self._handler: StreamHandler = ClosedStreamHandler()
        self._queue: deque[bytes] = deque()
        self.tally.started += 1
        self.follow()
        self._start((receive_message(0),), self._received)
        supervision.run(self.crash, self._open, open_handler)

    def _open(self, open_handler: StreamMethod) -> None:
        self._handler = open_handler(self)

    def send(self, message: bytes) -> None:
        if not self.done:
            self._queue.append(message)
            self.tally.sent += 1
            self.tally.sent_bytes += len(message)
            self.unsent_bytes += len(message)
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
            self._calls.events.loop.call_soon(self._received, held)

    def _received(self, event: BatchOperationEvent) -> None:
        if self.done or not event.success:
            return
        if self._is_paused:
            self._held = event
        elif (message := event.batch_operations[0].message()) is None:
            supervision.run(self.crash, self._handler.on_half_close)
        elif len(message) > self._calls.message_bytes_max:
            self.finish(message_too_large(len(message), self._calls.message_bytes_max))
        else:
            self.tally.received += 1
            self.tally.received_bytes += len(message)
            self._start((receive_message(0),), self._received)
            supervision.run(self.crash, self._handler.on_message, message)

    def _write(self) -> None:
        """Send the oldest message, or else the status, unless a write is running."""
        if self._is_writing:
            return
        queue = self._queue
        operation = send_message(queue[0], BUFFER_HINT if len(queue) > 1 else 0) if queue else _status(self._final)
        then = self._written if queue else ignore
        self._start((operation,) if self._has_headers else (send_headers(None, 0), operation), then)
        self._is_writing = self._has_headers = True

    def _written(self, event: BatchOperationEvent) -> None:
        if self._call is None or not event.success:
            return
        self._is_writing = False
        self.unsent_bytes -= len(self._queue.popleft())
        if self._queue or self.done:
            self._write()
        else:
            supervision.run(self.crash, self._handler.on_drained)

    def _closed(self, _event: BatchOperationEvent) -> None:
        super()._closed(_event)
        status = self._final if self.done and not self._queue else self._why_left()
        self._end(status)
        self._queue.clear()
        self._held = None
        handler, self._handler = self._handler, ClosedStreamHandler()  # the handler refers to this call
        supervision.run(self.crash, handler.on_closed, status)


def ignore(_event: object) -> None:
    """Do nothing: the tag of a batch whose result does not matter."""


def _status(status: Status) -> object:
    return send_status(None, status.code, status.message.encode(errors="replace"), 0)


def _metadata(accepted: RequestCallEvent) -> dict[str, list[str]]:
    metadata: dict[str, list[str]] = {}
    for name, value in accepted.invocation_metadata:
        text = value if isinstance(value, str) else base64.b64encode(value).rstrip(b"=").decode("ascii")
        metadata.setdefault(name, []).append(text)
    return metadata
