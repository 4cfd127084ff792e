"""Measures the calls of one listener while `actcd top` runs, and charges responses to their rates."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.core.usage.load import Load
from actcd.override import override
from actcd.services.interceptors.auth import CallWrapper

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.core.usage.load import LoadRow, Origin
    from actcd.core.usage.rates import Rate
    from actcd.net.rpc import Call, Status, Stream, StreamHandler, StreamMethod, UnaryMethod


class LoadMeter:
    """The load since the last report. *now_s* returns monotonic seconds."""

    def __init__(self, now_s: Callable[[], float]) -> None:
        self.now_s = now_s
        self.load = Load()
        self.in_flight: dict[MeteredCall, None] = {}

    def take(self) -> tuple[LoadRow, ...]:
        """Return the load, including that of unfinished calls so far, and begin anew."""
        for call in self.in_flight:
            call.account(0)
        load, self.load = self.load, Load()
        return load.rows()

    def tick(self) -> None:
        """End the calls whose clients have left."""
        for call in [call for call in self.in_flight if call.done]:
            call.end(0)

    def stop(self) -> None:
        self.load, self.in_flight = Load(), {}


class MeteredCall(CallWrapper):
    """A call that is measured, or whose client has *rates*."""

    def __init__(self, call: Call, meter: LoadMeter, rates: Sequence[Rate]) -> None:
        self._call = call
        self._meter = meter
        self._rates = rates

    def measure(self, origin: Origin, weight: int, received_bytes: int) -> None:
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
        if self in meter.in_flight:
            count, weight, time_s = self._new_count, self._weight, now_s - self._since_s
            meter.load.add(self._origin, count, time_s * weight, self._received_bytes * count, sent_bytes * weight)
            self._new_count, self._since_s = 0, now_s

    def end(self, sent_bytes: int) -> None:
        self.account(sent_bytes)
        self._meter.in_flight.pop(self, None)

    @override
    def reply(self, message: bytes) -> None:
        self.end(len(message))
        self._call.reply(message)

    @override
    def fail(self, status: Status) -> None:
        self.end(0)
        self._call.fail(status)


class StreamedCall:
    """A stream with a single request. It is a Call for *enter*, a Stream for *method*, and the engine's handler."""

    def __init__(self, stream: Stream, method: StreamMethod, enter: Callable[[UnaryMethod, Call, bytes], None]) -> None:
        self._stream = stream
        self._enter = enter
        self._metered: MeteredCall | None = None
        self._has_request = self.done = False
        self._handler: StreamHandler = method(self)
        self.fail = stream.finish

    def __getattr__(self, name: str) -> Any:  # the rest of Context and Stream
        return getattr(self._stream, name)

    def on_message(self, message: bytes) -> None:
        if not self._has_request:
            self._has_request = True
            self._enter(self._begin, self, message)

    def _begin(self, call: Call, message: bytes) -> None:
        self._metered = call if isinstance(call, MeteredCall) else None
        self._handler.on_message(message)

    def send(self, message: bytes) -> None:
        if self._metered is not None:
            self._metered.account(len(message))
        self._stream.send(message)

    def on_half_close(self) -> None:
        self._handler.on_half_close()

    def on_drained(self) -> None:
        self._handler.on_drained()

    def on_closed(self, status: Status) -> None:
        self.done = True
        if self._metered is not None:
            self._metered.end(0)
        self._handler.on_closed(status)
