"""Metrics and statistics: those of the extensions for the member, and those of the member for extensions."""

from __future__ import annotations

from collections import deque
from itertools import count
from typing import TYPE_CHECKING, Final, assert_never

from actcd.actors.extensions.faults import REVIEW_EVERY_S, review
from actcd.actors.messages.common import Reply
from actcd.actors.messages.extension import Actors, FailedWork, Metrics, PeerStatus, TrackedMessage
from actcd.actors.messages.extension_supervisor import (
    AskPeerStatus,
    Describe,
    GatherMetrics,
    PublishMetrics,
    RegistryRead,
    ReportActors,
    ReviewFaults,
    ScrapeTimeout,
    SlowRequestEnded,
)
from actcd.actors.messages.metrics import Collect, Gather
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse
from actcd.actors.peer_transport.status_page import STATUS_PATH
from actcd.actors.runtime.address import Delivery
from actcd.core.metrics import Sample

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.actors.extensions.instances import Extension
    from actcd.actors.extensions.keeper import InstanceKeeper
    from actcd.actors.extensions.scrapes import Scrapes
    from actcd.actors.messages.extension_supervisor import ReportMessage
    from actcd.actors.messages.metrics import MetricsMessage
    from actcd.actors.runtime.actor_report import ActorReport
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.clock import Clock
    from actcd.services.interceptors.slow_requests import SlowRequest

PEER_TIMEOUT_S: Final = 2.0
SLOW_MAX: Final = 100
"""Number of recent slow requests that are kept for extensions."""


class Reports:
    """Belongs to ExtensionSupervisor."""

    def __init__(
        self,
        supervisor: Address[Reply | ReviewFaults],
        keeper: InstanceKeeper,
        scrapes: Scrapes,
        metrics: Address[MetricsMessage],
        peers: Address[PeerRequest],
        report: Callable[[], Sequence[ActorReport]],
        clock: Clock,
        later: Callable[[float, AnyDelivery], None],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        self._supervisor = supervisor
        self._keeper = keeper
        self._scrapes = scrapes
        self._metrics = metrics
        self._peers = peers
        self._report = report
        self._clock = clock
        self._later = later
        self._logger = logger
        self._tokens = count(1)
        self._gathering: dict[int, GatherMetrics | AskPeerStatus] = {}
        """Pending requests of extensions, by the token of the request to the other actor."""
        self._slow: deque[SlowRequest] = deque(maxlen=SLOW_MAX)

    def take(self, message: ReportMessage) -> None:
        match message:
            case PublishMetrics():
                if (found := self._keeper.connected(message.instance)) is not None:
                    found[1].samples = message.samples
            case SlowRequestEnded():
                self._slow.append(message.request)
            case GatherMetrics():
                self._gathering[token := next(self._tokens)] = message
                self._metrics.tell(Gather(token, self._supervisor))
            case AskPeerStatus():
                self._gathering[token := next(self._tokens)] = message
                self._peers.tell(
                    PeerRequest(token, message.member, "GET", STATUS_PATH, b"", self._supervisor, PEER_TIMEOUT_S)
                )
            case Reply():
                asked, outcome = self._gathering.pop(message.token), message.outcome
                if isinstance(asked, GatherMetrics):
                    assert isinstance(outcome, tuple), type(outcome)
                    failed = tuple(work for each in self._keeper.configured() for work in _failed_work(each))
                    self._answer(asked.instance, Metrics(asked.token, outcome, tuple(self._slow), failed))
                else:
                    response = outcome if isinstance(outcome, PeerResponse) else PeerResponse(0, b"")
                    self._answer(asked.instance, PeerStatus(asked.token, response.status, response.body))
            case ReportActors():
                self._answer(message.instance, Actors(message.token, self._report(), self._statuses()))
            case Describe():
                message.requester.respond(self._statuses())
            case Collect():
                now_s = self._clock.monotonic_s()
                samples = [sample for each in self._reviewed() for sample in _samples(each, now_s)]
                self._scrapes.begin(message, samples, self._keeper.connected_instances())
            case RegistryRead() | ScrapeTimeout():
                self._scrapes.take(message)
            case ReviewFaults():
                self._reviewed()
                self._later(REVIEW_EVERY_S, Delivery(self._supervisor, message))
            case _:
                assert_never(message)

    def _answer(self, instance: int, answer: Metrics | Actors | PeerStatus) -> None:
        if (found := self._keeper.connected(instance)) is not None:
            found[1].dispatcher.tell(TrackedMessage(answer))

    def _statuses(self) -> list[dict[str, object]]:
        return [_status(extension) for extension in self._reviewed()]

    def _reviewed(self) -> list[Extension]:
        """Return the extensions with their current faults, so that no report differs from the log."""
        extensions = self._keeper.configured()
        review(extensions, self._clock.monotonic_s(), self._logger)
        return extensions


def _status(extension: Extension) -> dict[str, object]:
    """Return the state of *extension* as in /debug/vars."""
    return {
        "name": extension.name,
        "actor": extension.kind.actor,
        "state": extension.shown_state,
        "failing": extension.fault is not None,
        "restarts": extension.cycle.restarts,
        "last_error": extension.cycle.last_error,
        "mailbox_depth": 0 if extension.instance is None else extension.instance.dispatcher.depth,
        "calls_lost": extension.audit.lost_in_all,
    }


def _failed_work(extension: Extension) -> list[FailedWork]:
    samples = () if extension.instance is None else tuple(extension.instance.samples)
    return [FailedWork(extension.name, error, samples) for error in extension.cycle.failures.errors()]


def _samples(extension: Extension, now_s: float) -> list[Sample]:
    name, instance, cycle = extension.name, extension.instance, extension.cycle
    return [
        Sample("actcd_extension_state", 1, (name, extension.shown_state)),
        Sample("actcd_extension_failing", int(extension.fault is not None), (name,)),
        Sample("actcd_extension_unsettled", int(cycle.is_unsettled(now_s)), (name,)),
        Sample("actcd_extension_restarts_total", cycle.restarts, (name,)),
        Sample("actcd_extension_mailbox_depth", 0 if instance is None else instance.dispatcher.depth, (name,)),
        Sample("actcd_extension_calls_lost_total", extension.audit.lost_in_all, (name,)),
        *(instance.samples if instance is not None else ()),
    ]
