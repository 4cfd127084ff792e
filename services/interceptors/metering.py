"""Measures the calls of one listener while `actcd top` runs, and charges responses to their rates."""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING, Any, override

from actcd.core.usage.load import Load
from actcd.net.rpc import ClosedStreamHandler
from actcd.services.interceptors.auth import CallWrapper

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.core.usage.load import LoadRow, RequestOrigin
    from actcd.core.usage.rates import Rate
    from actcd.net.rpc import Call, Status, Stream, StreamHandler, StreamMethod, UnaryMethod


class LoadMeter:
    """The load since the last report. *now_s* returns monotonic seconds, and *thread_s* a thread's processor time."""

    def __init__(self, now_s: Callable[[], float], thread_s: Callable[[], float] = lambda: 0.0) -> None:
        self.thread_s = thread_s
        self.now_s = now_s
        self.load = Load()
        self.in_flight: dict[MeteredCall, None] = {}
        self.replying: MeteredCall | None = None
        """The measured call whose response is being sent. The job that formats this response is charged to it."""
        self.open_reads: dict[Rate, dict[MeteredCall, Callable[[Rate], None]]] = {}
        """The reads that have sent nothing yet, by their rates of bytes, each with the function that refuses it."""

    def timed_job[T](self, job: Callable[[], T], spent_s: list[float]) -> T:
        """Run *job* on any thread, and append its processor time to *spent_s*."""
        began_s = self.thread_s()
        try:
            return job()
        finally:
            spent_s.append(self.thread_s() - began_s)

    def take(self) -> tuple[LoadRow, ...]:
        """Return the load, including that of unfinished calls so far, and reset the counts."""
        for call in self.in_flight:
            call.account(0)
        load, self.load = self.load, Load()
        return load.rows()

    def tick(self) -> None:
        """End the calls whose clients have left."""
        for call in [call for call in chain(self.in_flight, *self.open_reads.values()) if call.done]:
            call.end(0)

    def stop(self) -> None:
        self.load, self.in_flight = Load(), {}


class MeteredCall(CallWrapper):
    """A call that is measured, or whose client has *rates*."""

    def __init__(self, call: Call, meter: LoadMeter, rates: Sequence[Rate]) -> None:
        self._call = call
        self._meter = meter
        self._rates = rates
        self.is_being_applied = False
        """Whether the call is a large write that is being applied. Its elapsed time then counts as processor time."""

    def measure(self, origin: RequestOrigin, weight: int, received_bytes: int) -> None:
        """Count this call *weight* times."""
        self._origin = origin
        self._weight = self._new_count = weight
        self._received_bytes = received_bytes
        self._since_s = self._meter.now_s()
        self._meter.in_flight[self] = None

    def account(self, sent_bytes: int) -> None:
        """Add *sent_bytes*, and the time since the previous call of this method."""
        meter = self._meter
        now_s = meter.now_s()
        for rate in self._rates:
            rate.spend(now_s, 0, sent_bytes)
        if sent_bytes:
            self._close_read()
            for rate in self._rates:
                if rate.is_overdrawn(now_s):
                    for refuse in meter.open_reads.pop(rate, {}).values():
                        refuse(rate)
        if self in meter.in_flight:
            count, weight, time_s = self._new_count, self._weight, now_s - self._since_s
            meter.load.add(self._origin, count, time_s * weight, self._received_bytes * count, sent_bytes * weight)
            self._new_count, self._since_s = 0, now_s
            if self.is_being_applied:
                self.charge(time_s)

    def charge(self, processor_s: float) -> None:
        """Add processor time to a measured call."""
        self._meter.load.add(self._origin, 0, 0.0, 0, 0, processor_s * self._weight)

    def _close_read(self) -> None:
        for rate in self._rates:
            self._meter.open_reads.get(rate, {}).pop(self, None)

    def end(self, sent_bytes: int) -> None:
        self.account(sent_bytes)
        self._close_read()
        self._meter.in_flight.pop(self, None)

    @override
    def reply(self, message: bytes) -> None:
        meter = self._meter
        is_measured = self in meter.in_flight
        self.end(0 if self.done else len(message))
        if is_measured:
            meter.replying, began_s = self, meter.thread_s()
            try:
                self._call.reply(message)
            finally:
                meter.replying = None
            self.charge(meter.thread_s() - began_s)
        else:
            self._call.reply(message)

    @override
    def fail(self, status: Status) -> None:
        self.end(0)
        self._call.fail(status)


class StreamedCall:
    """Adapts a stream with a single request to the admission.

    It acts as a Call for *enter*, as a Stream for *method*, and as the handler for the engine.
    """

    def __init__(self, stream: Stream, method: StreamMethod, enter: Callable[[UnaryMethod, Call, bytes], None]) -> None:
        self._stream = stream
        self._enter = enter
        self._metered: MeteredCall | None = None
        self._has_request = self.done = False
        self._handler: StreamHandler = method(self)

    def fail(self, status: Status) -> None:
        self.done = True
        self._stream.finish(status)

    def __getattr__(self, name: str) -> Any:  # the rest of Context and Stream
        return getattr(self._stream, name)

    def on_message(self, message: bytes) -> None:
        if not self._has_request:
            self._has_request = True
            self._enter(self._begin, self, message)

    def _begin(self, call: Call, message: bytes) -> None:
        self._metered = call if isinstance(call, MeteredCall) and not self.done else None
        self._handler.on_message(message)

    def send(self, message: bytes) -> None:
        if self._metered is not None and not self.done:
            self._metered.account(len(message))
        self._stream.send(message)

    def on_half_close(self) -> None:
        self._handler.on_half_close()

    def on_drained(self) -> None:
        self._handler.on_drained()

    def on_closed(self, status: Status) -> None:
        self.done = True
        handler, metered = self._handler, self._metered
        self._handler, self._metered = ClosedStreamHandler(), None  # both refer to this call
        handler.on_closed(status)
        if metered is not None:
            metered.end(0)
