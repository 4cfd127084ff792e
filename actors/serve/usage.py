"""One listener's part in limits and measurements: it exchanges the messages with UsageActor."""

from __future__ import annotations

from heapq import nlargest
from typing import TYPE_CHECKING, assert_never

from actcd.actors.messages.usage import (
    LimitsUpdate,
    LoadReport,
    MeasureLoad,
    SpaceUpdate,
    TakeLoad,
    WatchersRow,
    WatchWork,
)
from actcd.core.usage.disk_usage import NAME_BYTES_MAX
from actcd.core.usage.load import ROWS_MAX, RequestOrigin
from actcd.services.interceptors.auth import certified_name

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.messages.common import Reply
    from actcd.actors.messages.usage import ListenerUpdate, UsageMessage
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.actors.serve.prefix_limits import PrefixLimits
    from actcd.actors.serve.watch_streams import WatchStreams
    from actcd.core.errors import EtcdError
    from actcd.core.mvcc.watch.streams import StreamBacklog, StreamId
    from actcd.net.rpc import Stream
    from actcd.services.interceptors.admission import Admission


class ListenerUsage:
    """Belongs to the listener's thread. Without *has_rates*, the listener's clients are never delayed."""

    def __init__(
        self,
        usage: Address[UsageMessage],
        listener: Address[Reply],
        replies: PendingReplies,
        admission: Admission,
        prefixes: PrefixLimits,
        watches: WatchStreams,
        *,
        has_rates: bool,
    ) -> None:
        self._usage = usage
        self._listener = listener
        self._replies = replies
        self._admission = admission
        self._prefixes = prefixes
        self._watches = watches
        self._has_rates = has_rates
        self._replaying: dict[StreamId, RequestOrigin] = {}
        """Streams that have read the history since the last report. Their watchers may end before the next one."""

    def measure(self, duration_s: float, then: Callable[[bytes | EtcdError], None]) -> None:
        """Call *then* with the load of the whole member during *duration_s*."""
        self._usage.tell(MeasureLoad(self._replies.expect(then), duration_s, self._listener))

    def handle(self, message: ListenerUpdate) -> None:
        admission = self._admission
        match message:
            case SpaceUpdate():
                self._prefixes.set_used(message)
            case LimitsUpdate():
                admission.events.set_limits(message.limits)
                admission.set_rates(message.limits if self._has_rates else ())
                self._prefixes.set_limits(message.limits)
            case WatchWork():
                stream = self._watches.find(message.stream)
                if stream is not None and admission.is_measuring:
                    origin = self._replaying[message.stream] = _origin(message, stream)
                    admission.charge(origin, message.processor_s)
            case TakeLoad():
                admission.measure(message.keep_s)
                watchers = self._take_watchers(message.backlogs)
                self._usage.tell(LoadReport(message.round, admission.meter.take(), watchers, admission.events.take()))
            case _:
                assert_never(message)

    def tick(self, now_s: float) -> None:
        self._prefixes.tick()
        self._admission.tick(now_s)
        if not self._admission.is_measuring:
            self._watches.sent_bytes, self._replaying = None, {}

    def _take_watchers(self, backlogs: tuple[StreamBacklog, ...]) -> tuple[WatchersRow, ...]:
        """Add the bytes of this listener's watch streams to the load, and return those with the largest backlogs."""
        sent_bytes, self._watches.sent_bytes = self._watches.sent_bytes or {}, {}
        own = [(backlog, stream) for backlog in backlogs if (stream := self._watches.find(backlog.stream)) is not None]
        origins = {backlog.stream: _origin(backlog, stream) for backlog, stream in own} | self._replaying
        self._replaying = {}
        for number, origin in origins.items():
            if number in sent_bytes:
                self._admission.meter.load.add(origin, 0, 0.0, 0, sent_bytes[number])
        worst = nlargest(ROWS_MAX, own, key=lambda pair: (pair[0].revisions, pair[1].unsent_bytes, pair[0].watchers))
        return tuple(
            WatchersRow(
                stream.peer.encode(errors="backslashreplace").decode(),
                _origin(backlog, stream).user,
                backlog.key[:NAME_BYTES_MAX],
                backlog.watchers,
                backlog.revisions,
                stream.unsent_bytes,
            )
            for backlog, stream in worst
        )


def _origin(watcher: StreamBacklog | WatchWork, stream: Stream) -> RequestOrigin:
    return RequestOrigin(watcher.user or certified_name(stream) or "", stream.peer, "Watch", watcher.key)
