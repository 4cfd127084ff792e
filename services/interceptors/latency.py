"""Histograms of call durations: always for rare and long calls, for all calls with detailed metrics.

Measuring a call requires an object per call, therefore it is optional.  The duration of a stream is the time that it is
open.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, override

from actcd.core.metrics import DEFRAG_BOUNDS_S, HASH_BOUNDS_S, Histogram, Sample
from actcd.net.rpc import Code, Routes, StreamHandler
from actcd.proto.paths import PATHS
from actcd.services.interceptors.auth import ObservedCall
from actcd.services.interceptors.grpc_metrics import kind_of

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.rpc import Call, Status, Stream, StreamMethod, UnaryMethod

BOUNDS_S: Final = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10)
"""Prometheus' default bounds, which etcd's dashboards expect."""


class MaintenanceTimes:
    """Durations of maintenance calls that read or rewrite the whole store, on one listener."""

    def __init__(self, now_s: Callable[[], float]) -> None:
        """Use *now_s* as the clock, in monotonic seconds."""
        self._now_s = now_s
        self._hash = Histogram(HASH_BOUNDS_S)
        self._hash_kv = Histogram(HASH_BOUNDS_S)
        self._defragment = Histogram(DEFRAG_BOUNDS_S)
        self._defragmenting = 0

    def timed(self, routes: Routes) -> Routes:
        """Return *routes* with these calls measured."""
        timed = {
            PATHS["Hash"]: self._hash,
            PATHS["HashKV"]: self._hash_kv,
            PATHS["Defragment"]: self._defragment,
        }
        unary = {path: self._unary(routes.unary[path], histogram) for path, histogram in timed.items()}
        return Routes({**routes.unary, **unary}, routes.streams, routes.tallies)

    def samples(self) -> list[Sample]:
        """Return the measurements so far."""
        return [
            Sample("etcd_mvcc_hash_duration_seconds", self._hash.distribution()),
            Sample("etcd_mvcc_hash_rev_duration_seconds", self._hash_kv.distribution()),
            Sample("etcd_disk_backend_defrag_duration_seconds", self._defragment.distribution()),
            Sample("etcd_disk_defrag_inflight", self._defragmenting),
        ]

    def _unary(self, method: UnaryMethod, histogram: Histogram) -> UnaryMethod:
        def timed(call: Call, payload: bytes) -> None:
            method(_LongCall(call, self, histogram), payload)

        return timed

    def began(self, histogram: Histogram) -> float:
        """Record the start of a call, and return its time."""
        self._defragmenting += histogram is self._defragment
        return self._now_s()

    def ended(self, histogram: Histogram, since_s: float, *, succeeded: bool) -> None:
        """Record the end of a call.  Failed calls are not measured."""
        self._defragmenting -= histogram is self._defragment
        if succeeded:
            histogram.observe(self._now_s() - since_s)


class _LongCall(ObservedCall):
    """A call that is measured until its work ends, even if the client has left."""

    def __init__(self, call: Call, times: MaintenanceTimes, histogram: Histogram) -> None:
        super().__init__(call)
        self._times = times
        self._histogram = histogram
        self._since_s = times.began(histogram)
        self._counted = False

    @override
    def note(self, code: Code) -> None:
        if not self._counted:
            self._counted = True
            self._times.ended(self._histogram, self._since_s, succeeded=code is Code.OK)


class HandlingTimes:
    """Durations of all calls on one listener."""

    def __init__(self, now_s: Callable[[], float]) -> None:
        """Use *now_s* as the clock, in monotonic seconds."""
        self._now_s = now_s
        self._times: dict[tuple[str, str, str], Histogram] = {}

    def timed(self, routes: Routes) -> Routes:
        """Return *routes* with all calls measured."""
        return Routes(
            {path: self._unary(path, method) for path, method in routes.unary.items()},
            {path: self._stream(path, method) for path, method in routes.streams.items()},
            routes.tallies,
        )

    def samples(self) -> list[Sample]:
        """Return the measurements so far."""
        return [
            Sample("grpc_server_handling_seconds", histogram.distribution(), labels)
            for labels, histogram in self._times.items()
        ]

    def _histogram(self, path: str, *, unary: bool) -> Histogram:
        return self._times.setdefault(kind_of(path, unary=unary), Histogram(BOUNDS_S))

    def _unary(self, path: str, method: UnaryMethod) -> UnaryMethod:
        histogram, now_s = self._histogram(path, unary=True), self._now_s

        def timed(call: Call, payload: bytes) -> None:
            method(_TimedCall(call, histogram, now_s), payload)

        return timed

    def _stream(self, path: str, method: StreamMethod) -> StreamMethod:
        histogram, now_s = self._histogram(path, unary=False), self._now_s

        def timed(stream: Stream) -> StreamHandler:
            return _TimedHandler(method(stream), histogram, now_s)

        return timed


class _TimedCall(ObservedCall):
    """A call that is measured until its response.  Calls that the client cancels are not counted."""

    def __init__(self, call: Call, histogram: Histogram, now_s: Callable[[], float]) -> None:
        super().__init__(call)
        self._histogram = histogram
        self._now_s = now_s
        self._since_s = now_s()

    @override
    def note(self, code: Code) -> None:
        del code
        if not self._call.done:
            self._histogram.observe(self._now_s() - self._since_s)


class _TimedHandler:
    """A stream handler that measures how long the stream is open."""

    def __init__(self, handler: StreamHandler, histogram: Histogram, now_s: Callable[[], float]) -> None:
        self._histogram = histogram
        self._now_s = now_s
        self._since_s = now_s()
        self._on_closed = handler.on_closed
        self.on_message = handler.on_message
        self.on_half_close = handler.on_half_close
        self.on_drained = handler.on_drained

    def on_closed(self, status: Status) -> None:
        """Pass the end on, and record the duration."""
        self._on_closed(status)
        self._histogram.observe(self._now_s() - self._since_s)
