"""The running measurements of `actcd top`.

Each begins and ends with a round: WatchActor lists the backlogs, and then every listener reports its load since the
previous round. A measurement is the sum of the rounds after its first, so the listeners count once for any number.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final, NamedTuple, assert_never, cast

from actcd.actors.messages.common import Reply
from actcd.actors.messages.usage import LoadReport, MeasureLoad, TakeLoad, WatchersRow
from actcd.actors.messages.watch import ListBacklogs
from actcd.actors.runtime.address import Delivery
from actcd.core.errors import TooManyRequests
from actcd.core.usage.load import ROWS_MAX, Load, with_other_work
from actcd.proto.usage_pb2 import TopResponse
from actcd.services.interceptors.limit_events import DELAYED, REFUSED

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.usage import ListenerUpdate
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.clock import Clock
    from actcd.core.mvcc.watch.streams import StreamBacklog
    from actcd.core.usage.limits import Limit

MEASUREMENTS_MAX: Final = 16
LINGER_S: Final = 2.0
"""Listeners measure this much longer, so that a live view does not lose the calls in flight between two of its own."""


class MeasurementDue(NamedTuple):
    """Sent to the actor itself: end the measurement that began with *first_round*."""

    first_round: int


class _Measurement:
    def __init__(self, asked: MeasureLoad, began_s: float, process_s: float, listeners_count: int) -> None:
        self.asked = asked
        self.began_s = self.ended_s = began_s
        self.process_s = process_s
        """The processor time of the process at the beginning."""
        self.last_round: int | None = None
        self.missing_count = listeners_count
        """Reports of the last round that have not arrived."""
        self.load = Load()
        self.limited: Counter[tuple[Limit, str]] = Counter()
        self.watchers: list[WatchersRow] = []


class Measurements:
    """Belongs to UsageActor. *used_parts* returns the limits, each with the part of it that is in use.

    *process_s* returns the processor time of the process.
    """

    def __init__(
        self,
        actor: Address[Reply | MeasurementDue],
        watch: Address[ListBacklogs],
        listeners: Sequence[Address[ListenerUpdate]],
        later: Callable[[float, AnyDelivery], None],
        clock: Clock,
        process_s: Callable[[], float],
        used_parts: Callable[[], dict[Limit, float]],
    ) -> None:
        self._actor = actor
        self._watch = watch
        self._listeners = listeners
        self._later = later
        self._clock = clock
        self._process_s = process_s
        self._used_parts = used_parts
        self._round = 0
        self._running: dict[int, _Measurement] = {}
        """By their first rounds."""

    def handle(self, message: MeasureLoad | MeasurementDue | Reply | LoadReport) -> None:
        match message:
            case MeasureLoad() if len(self._running) >= MEASUREMENTS_MAX:
                message.reply_to.tell(Reply(message.token, TooManyRequests()))
            case MeasureLoad():
                first_round = self._begin_round()
                self._running[first_round] = _Measurement(
                    message, self._clock.monotonic_s(), self._process_s(), len(self._listeners)
                )
                self._later(message.duration_s, Delivery(self._actor, MeasurementDue(first_round)))
            case MeasurementDue():
                measurement = self._running[message.first_round]
                measurement.last_round, measurement.ended_s = self._begin_round(), self._clock.monotonic_s()
            case Reply():
                begun = self._running.get(message.token)
                keep_s = LINGER_S + (0.0 if begun is None else begun.asked.duration_s)
                for listener in self._listeners:
                    listener.tell(TakeLoad(message.token, keep_s, cast("tuple[StreamBacklog, ...]", message.outcome)))
            case LoadReport():
                for first_round, measurement in list(self._running.items()):
                    if first_round < message.round <= (measurement.last_round or message.round):
                        self._add(first_round, measurement, message)
            case _:
                assert_never(message)

    def _begin_round(self) -> int:
        self._round += 1
        self._watch.tell(ListBacklogs(self._round, self._actor))
        return self._round

    def _add(self, first_round: int, measurement: _Measurement, report: LoadReport) -> None:
        measurement.load.merge(report.rows)
        for limit, action, count in report.limited:
            measurement.limited[limit, action] += count
        if report.round == measurement.last_round:
            measurement.watchers += report.watchers
            measurement.missing_count -= 1
            if not measurement.missing_count:
                del self._running[first_round]
                measurement.asked.reply_to.tell(Reply(measurement.asked.token, self._encoded(measurement)))

    def _encoded(self, measurement: _Measurement) -> bytes:
        response = TopResponse(duration_s=measurement.ended_s - measurement.began_s)
        for row in with_other_work(measurement.load.rows(), self._process_s() - measurement.process_s):
            response.rows.add(**row._asdict())
        for watchers in sorted(measurement.watchers, key=backlog_order, reverse=True)[:ROWS_MAX]:
            response.watchers.add(**watchers._asdict())
        for limit, used in self._used_parts().items():
            delayed, refused = measurement.limited[limit, DELAYED], measurement.limited[limit, REFUSED]
            response.limits.add(
                name=limit.name, report_only=limit.report_only, delayed=delayed, refused=refused, used=used
            )
        return response.SerializeToString()


def backlog_order(row: WatchersRow) -> tuple[int, int, int]:
    return row.backlog_revisions, row.unsent_bytes, row.watchers
