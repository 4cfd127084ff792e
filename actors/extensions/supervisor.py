"""ExtensionSupervisor: runs the extensions of a member, and transports all messages between them and the member.

A listener without a port serves the requests of extensions. Faults of an extension do not spread beyond this actor:
after a crash, it is logged and restarted with a back-off, and the number of pending requests to it is limited.

Its parts are keeper.py (starts and stops), routing.py (requests), faults.py (health) and reports.py (metrics).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, assert_never, final, override

from actcd.actors.extensions.keeper import InstanceKeeper
from actcd.actors.extensions.reports import Reports
from actcd.actors.extensions.routing import Routing
from actcd.actors.extensions.scrapes import Scrapes
from actcd.actors.messages.extension_config import Configure
from actcd.actors.messages.extension_supervisor import (
    CallEnded,
    ExtensionStarted,
    FromClient,
    FromInstance,
    InstanceMessage,
    ReportMessage,
    ReviewFaults,
    SupervisorMessage,
)
from actcd.actors.messages.raft import ObserveRole
from actcd.actors.runtime.actor import Dispatcher, NodeActor

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.actors.extensions.dispatcher import ExtensionDispatcher
    from actcd.actors.messages.metrics import MetricsMessage
    from actcd.actors.messages.peer_transport import PeerRequest
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.runtime.actor_report import ActorReport
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.clock import Clock
    from actcd.services.interceptors.audit import AuditEvent


class _Flush:
    """Sent to the actor itself: send the observed calls to the extensions."""


@final
class ExtensionSupervisor(NodeActor[SupervisorMessage | Configure | _Flush]):
    """Runs the extensions.

    Owns: their instances, and the requests to them. Tells: extensions, listeners. Fails when: never by itself, nor
    because of an extension.
    """

    starts_threads = True

    def __init__(
        self,
        dispatcher: Dispatcher,
        /,
        *,
        raft: Address[RaftMessage],
        metrics: Address[MetricsMessage],
        peers: Address[PeerRequest],
        report: Callable[[], Sequence[ActorReport]],
        clock: Clock,
        later: Callable[[float, AnyDelivery], None],
        launch: Callable[[ExtensionDispatcher], None],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*report* returns the statistics of all actors. *launch* starts a dispatcher."""
        super().__init__(dispatcher)
        self._raft = raft
        self._keeper = InstanceKeeper(self.actor_ref, clock, later, launch, logger)
        self._routing = Routing(self._keeper)
        self._reports = Reports(
            self.actor_ref, self._keeper, Scrapes(self.actor_ref, later), metrics, peers, report, clock, later, logger
        )
        self._is_flush_sent = False

    def setup(self) -> None:
        """Subscribe to the leader, and begin the reviews."""
        self._reports.take(ReviewFaults())
        self._raft.tell(ObserveRole(self.actor_ref))

    @override
    def handle(self, message: SupervisorMessage | Configure | _Flush) -> None:
        if isinstance(message, CallEnded):
            self._observe(message.call)
        elif isinstance(message, _Flush):
            self._is_flush_sent = False
            for extension in self._keeper.extensions.values():
                extension.flush_audit()
        elif isinstance(message, FromInstance):
            self._routing.from_instance(message)
        elif isinstance(message, FromClient):
            self._routing.from_client(message)
        elif isinstance(message, ReportMessage):
            self._reports.take(message)
        elif isinstance(message, ExtensionStarted):
            if (started := self._keeper.note_start(message.instance)) is not None:
                self._routing.release_writes(started)
        elif isinstance(message, InstanceMessage | Configure):
            self._keeper.take(message)
        else:
            assert_never(message)

    def _observe(self, call: AuditEvent) -> None:
        """Queue a client's call for the extensions that observe calls. One _Flush sends all that arrive before it."""
        for extension in self._keeper.extensions.values():
            if extension.kind.observes and not extension.is_removed:
                extension.audit.add(call)
        if not self._is_flush_sent:
            self._is_flush_sent = True
            self.actor_ref.tell(_Flush())
