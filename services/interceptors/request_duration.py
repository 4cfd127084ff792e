"""Measures requests on one listener: etcd's request_duration_seconds by kind, and range_duration_seconds.

The overhead per request is very small.  Writes are counted per batch of responses.  In one turn of the event loop only
the first read of a single key or count from the key index is measured, and the others are counted with its duration,
because they all do the same work.  Requests that may take long are measured individually.  All requests that arrive in
one turn have the same start time.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final, override

from actcd.core.apply.entry_kinds import METRIC_LABELS
from actcd.core.metrics import APPLY_BOUNDS_S, SYNC_BOUNDS_S, Distribution, Histogram, Sample
from actcd.net.rpc import Code
from actcd.services.decode import reply_with
from actcd.services.interceptors.auth import ObservedCall

if TYPE_CHECKING:
    from collections.abc import Callable

    from google.protobuf.message import Message

    from actcd.net.rpc import Call
    from actcd.services.pending_write import PendingWrite

    LongEnded = Callable[[Call, float, float, Message, int], None]

RANGE: Final = "Range"
READ_ONLY_TXN: Final = "ReadonlyTxn"
ALARM: Final = "Alarm"
OUTCOMES: Final = ("false", "true")
SHORT_BOUNDS_S: Final[tuple[float, ...]] = (0.0000625, 0.000125, 0.00025, 0.0005)
"""Buckets below etcd's first one of 1 ms, for a metric family of our own: most requests are faster than that.  The type
is written out, because mypyc would infer a tuple of four floats, which it mistakes for one without a value."""


class RequestDurations:
    """Durations of one listener's requests, used on its event loop's thread.  *now_s* returns monotonic seconds."""

    def __init__(self, now_s: Callable[[], float], long_ended: LongEnded) -> None:
        """Call *long_ended* for reads, with the duration, the time, the request and the response's size in bytes.

        Of the short reads in one turn, only the first is reported.
        """
        self._now_s = now_s
        self._long_ended = long_ended
        self._requests: dict[tuple[str, str], Histogram] = {}
        self._ranges = tuple(Histogram(APPLY_BOUNDS_S) for _ in OUTCOMES)
        self.since_s: float | None = None
        """Arrival time of the reads that are being answered, if they had to wait."""
        self.sampled_s = 0.0
        """Duration of the first short read in this group, which is counted for the others, too; 0 before it."""
        self._unmeasured_count = 0
        """Number of successful short reads in this group that were not measured, and are not counted yet."""

    def written(self, writes: list[PendingWrite], ended_s: float) -> None:
        """Count writes that were applied at *ended_s*."""
        if len(writes) == 1:
            self._histogram(METRIC_LABELS[writes[0].tag], succeeded=True).observe(ended_s - writes[0].since_s)
            return
        for tag in {write.tag for write in writes}:
            durations_s = [ended_s - write.since_s for write in writes if write.tag == tag]
            self._histogram(METRIC_LABELS[tag], succeeded=True).observe_all(durations_s)

    def failed(self, write: PendingWrite, ended_s: float) -> None:
        """Count a write that was dropped, or that timed out."""
        self._histogram(METRIC_LABELS[write.tag], succeeded=False).observe(ended_s - write.since_s)

    def answer_range(self, call: Call, request: Message, make: Callable[[], bytes]) -> None:
        """Answer *call* with the range that *make* returns, or with the EtcdError that it raises.

        The range is a read of one key, or a count from the key index.  Only the first of these in a turn is measured.
        """
        if self.sampled_s:
            if reply_with(call, make):
                self._unmeasured_count += 1
            else:
                self._count_range(0.0, succeeded=False)
            return
        began_s = self._now_s()
        size_bytes = reply_with(call, make)
        ended_s = self._now_s()
        took_s = ended_s - began_s
        self._count_range(took_s, succeeded=size_bytes > 0)
        self._long_ended(
            call, ended_s - (began_s if self.since_s is None else self.since_s), ended_s, request, size_bytes
        )
        self.sampled_s = took_s

    def answer_unmeasured(self, call: Call, response: bytes) -> None:
        """Answer a read of a single key, and count it with the duration `sampled_s`, which must not be 0."""
        call.reply(response)
        self._unmeasured_count += 1

    def long_range(self, call: Call, request: Message) -> Call:
        """Wrap *call* so that it is counted as a range when it is answered."""
        return _LongRead(call, self._now_s, partial(self._end_range, call, request), self.since_s)

    def long_txn(self, call: Call, request: Message) -> Call:
        """Wrap *call* so that it is counted as a read-only transaction when it is answered."""
        return _LongRead(call, self._now_s, partial(self._end_txn, call, request), self.since_s)

    def alarm_list(self, call: Call) -> Call:
        """Wrap *call* so that it is counted with the requests for alarms, which are all writes in etcd."""
        return _LongRead(call, self._now_s, self._end_alarm_list, None)

    def answering(self, since_s: float | None) -> None:
        """Begin a group of reads that arrived at *since_s*; None for reads that are answered on arrival.

        Also counts the reads answered before.
        """
        if self._unmeasured_count:
            self._ranges[True].observe(self.sampled_s, self._unmeasured_count)
            self._histogram(RANGE, succeeded=True).observe(self._waiting_time_s(self.sampled_s), self._unmeasured_count)
            self._unmeasured_count = 0
        self.sampled_s = 0.0
        self.since_s = since_s

    def samples(self) -> list[Sample]:
        """Return the measurements so far."""
        requests = [(labels, times.distribution()) for labels, times in self._requests.items()]
        return [
            *(Sample("etcd_server_request_duration_seconds", as_in_etcd(times), labels) for labels, times in requests),
            *(Sample("actcd_request_duration_seconds", times, labels) for labels, times in requests),
            *(
                Sample("etcd_server_range_duration_seconds", times.distribution(), (succeeded,))
                for succeeded, times in zip(OUTCOMES, self._ranges, strict=True)
            ),
        ]

    def _count_range(self, took_s: float, *, succeeded: bool) -> None:
        self._ranges[succeeded].observe(took_s)
        self._histogram(RANGE, succeeded=succeeded).observe(self._waiting_time_s(took_s))

    def _waiting_time_s(self, took_s: float) -> float:
        return took_s if self.since_s is None else self._now_s() - self.since_s

    def _end_range(self, call: Call, request: Message, since_s: float, began_s: float, size_bytes: int) -> None:
        ended_s = self._now_s()
        self._ranges[size_bytes > 0].observe(ended_s - began_s)
        self._end_long(RANGE, call, request, ended_s - since_s, ended_s, size_bytes)

    def _end_txn(self, call: Call, request: Message, since_s: float, _began_s: float, size_bytes: int) -> None:
        ended_s = self._now_s()
        self._end_long(READ_ONLY_TXN, call, request, ended_s - since_s, ended_s, size_bytes)

    def _end_alarm_list(self, since_s: float, _began_s: float, size_bytes: int) -> None:
        self._histogram(ALARM, succeeded=size_bytes > 0).observe(self._now_s() - since_s)

    def _end_long(
        self, kind: str, call: Call, request: Message, waited_s: float, ended_s: float, size_bytes: int
    ) -> None:
        self._histogram(kind, succeeded=size_bytes > 0).observe(waited_s)
        self._long_ended(call, waited_s, ended_s, request, size_bytes)

    def _histogram(self, kind: str, *, succeeded: bool) -> Histogram:
        labels = (kind, OUTCOMES[succeeded])
        found = self._requests.get(labels)
        if found is None:
            found = self._requests[labels] = Histogram(SHORT_BOUNDS_S + SYNC_BOUNDS_S)
        return found


class _LongRead(ObservedCall):
    """A read that runs in steps.  Reads that the client cancels are not counted."""

    def __init__(
        self, call: Call, now_s: Callable[[], float], end: Callable[[float, float, int], None], since_s: float | None
    ) -> None:
        super().__init__(call)
        self._end = end
        self._began_s = now_s()
        self._since_s = self._began_s if since_s is None else since_s
        self._size_bytes = 0

    @override
    def reply(self, message: bytes) -> None:
        self._size_bytes = len(message)
        super().reply(message)

    @override
    def note(self, code: Code) -> None:
        if not self._call.done:
            self._end(self._since_s, self._began_s, self._size_bytes if code is Code.OK else 0)


def as_in_etcd(times: Distribution) -> Distribution:
    """Return *times* with etcd's buckets."""
    short = len(SHORT_BOUNDS_S) + 1
    return Distribution(SYNC_BOUNDS_S, (sum(times.counts[:short]), *times.counts[short:]), times.total)
