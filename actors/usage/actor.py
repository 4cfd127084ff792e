"""UsageActor: the member's limits, the measurements of `actcd top`, and the explanation of a full store.

Without limits and while nobody measures, it receives no messages.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, assert_never, final, override

from actcd.actors.messages.apply import IgnoreChanges, ObserveChanges, ObserveFullStore
from actcd.actors.messages.common import ConfigUpdate, Reply
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.usage import (
    LimitsUpdate,
    LoadReport,
    MeasureLoad,
    ObserveLimits,
    SpaceUpdate,
    StoreFull,
    UsageMessage,
)
from actcd.actors.messages.watch import Restored, RevisionsApplied
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.scheduler import UPKEEP
from actcd.actors.usage.measurements import MeasurementDue, Measurements
from actcd.actors.usage.prefix_spaces import PrefixSpaces
from actcd.core.printable import printable_key
from actcd.core.usage.disk_usage import Usage, UsageCounter, main_prefixes
from actcd.core.usage.stored_versions import stored_versions

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.usage import ListenerUpdate
    from actcd.actors.messages.watch import ListBacklogs
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.clock import Clock
    from actcd.core.steps import Steps
    from actcd.core.usage.limits import Limit

NAMED_COUNT: Final = 3
"""Number of prefixes, and of keys, in the log line of a full store."""

_Message = UsageMessage | RevisionsApplied | Restored | MeasurementDue


@final
class UsageActor(NodeActor[_Message]):
    """Connects the listeners, which measure and limit their own clients.

    Owns: the limits, the space below limited prefixes, running measurements. Tells: ServeActors, ApplyActor
    (subscriptions), WatchActor. Fails when: the store cannot be read.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        limits: tuple[Limit, ...],
        apply: Address[ApplyMessage],
        watch: Address[ListBacklogs],
        later: Callable[[float, AnyDelivery], None],
        clock: Clock,
        logger: structlog.stdlib.BoundLogger,
        process_s: Callable[[], float] = lambda: 0.0,
    ) -> None:
        super().__init__(dispatcher)
        self._limits = limits
        self._apply = apply
        self._logger = logger
        self._listeners: list[Address[ListenerUpdate]] = []
        self._spaces = PrefixSpaces(dispatcher.scheduler, self._tell_listeners)
        self._measurements = Measurements(
            self.actor_ref, watch, self._listeners, later, clock, process_s, self._used_parts
        )
        self._is_explaining = False

    def setup(self) -> None:
        """Subscribe to the alarm, and to changes if a prefix is limited."""
        self._apply.tell(ObserveFullStore(self.actor_ref))
        self._set_limits(self._limits)

    @override
    def handle(self, message: _Message) -> None:
        match message:
            case RevisionsApplied():
                self._spaces.follow(message.revisions, message.view)
            case Restored():
                self._spaces.count_again(message.view)
            case ConfigUpdate():
                if message.config.own.limits != self._limits:
                    self._set_limits(message.config.own.limits)
            case ObserveLimits():
                self._listeners.append(message.listener)
                message.listener.tell(LimitsUpdate(self._limits))
                message.listener.tell(SpaceUpdate(tuple(self._spaces.used.items())))
            case MeasureLoad() | MeasurementDue() | Reply() | LoadReport():
                self._measurements.handle(message)
            case StoreFull():
                if not self._is_explaining:
                    self._dispatcher.scheduler.run(self._explain(message), lambda _: None, UPKEEP)
            case Collect():
                message.reply_to.tell(Collected(message.round, self._spaces.samples()))
            case _:
                assert_never(message)

    def _set_limits(self, limits: tuple[Limit, ...]) -> None:
        had_prefixes, self._limits = bool(self._spaces.used), limits
        self._tell_listeners(LimitsUpdate(limits))
        self._spaces.set_limits(limits)
        if self._spaces.used:
            self._apply.tell(ObserveChanges(self.actor_ref))  # the first message has a view in which to count
        elif had_prefixes:
            self._apply.tell(IgnoreChanges(self.actor_ref))

    def _tell_listeners(self, update: ListenerUpdate) -> None:
        for listener in self._listeners:
            listener.tell(update)

    def _used_parts(self) -> dict[Limit, float]:
        return {limit: self._spaces.used_part(limit) for limit in self._limits}

    def _explain(self, full: StoreFull) -> Steps[None]:
        self._is_explaining = True
        counter = UsageCounter(b"", depth=3, prefixes_max=100, keys_max=NAMED_COUNT)
        for versions in stored_versions(full.view, b""):
            counter.add(versions)
            yield
        self._is_explaining = False
        usage = counter.result()
        is_history = usage.total.history_bytes > usage.total.live_bytes
        self._logger.error(
            "the store is full; the NOSPACE alarm refuses writes",
            filled_by="history" if is_history else "live data",
            remedy=(
                f"data and history have reached quota-backend-bytes: {'' if is_history else 'delete keys and '}"
                "compact, or raise that setting; then disarm the alarm"
            ),
            largest_prefixes=[_fields(each) for each in main_prefixes(usage)[:NAMED_COUNT]],
            largest_keys=[_fields(each) for each in usage.keys],
            live_bytes=usage.total.live_bytes,
            history_bytes=usage.total.history_bytes,
            store_bytes=full.data_bytes,
        )


def _fields(usage: Usage) -> dict[str, object]:
    return {"name": printable_key(usage.name), "live_bytes": usage.live_bytes, "history_bytes": usage.history_bytes}
