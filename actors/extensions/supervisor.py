"""ExtensionSupervisor: runs the extensions of a member, and transports all messages between them and the member.

A listener without a socket serves the requests of extensions. Faults of an extension do not spread beyond this actor:
after a crash, it is logged and restarted with a back-off, and the number of pending requests to it is limited.
"""

from __future__ import annotations

import traceback
from collections import deque
from typing import TYPE_CHECKING, Final, final

from actcd.actors.extensions.api import NodeApi
from actcd.actors.extensions.dispatcher import ExtensionDispatcher, Stop
from actcd.actors.extensions.incoming_requests import IncomingRequests, unavailable
from actcd.actors.extensions.lives import BACK_OFF_FIRST_S, Extension, ExtensionSpec, Life, extension_status
from actcd.actors.messages.common import Reply, SoftState
from actcd.actors.messages.extension import (
    Ack,
    Actors,
    CallEnded,
    CallReceived,
    ClientLeft,
    ClientMessage,
    CloseStream,
    Describe,
    ExtensionEnded,
    ExtensionStarted,
    GatherMetrics,
    HttpRequestReceived,
    LifeBegan,
    LifeEnded,
    MakeCall,
    Metrics,
    ObservedCalls,
    OpenStream,
    PublishMetrics,
    ReportActors,
    RestartExtension,
    SendResponse,
    SendStreamMessage,
    SendToStream,
    SetListener,
    SlowRequestEnded,
    StartExtensions,
    StillStarting,
    StopExtensions,
    StopNext,
    StopTimeout,
    StreamReceived,
    SupervisorMessage,
    TrackedMessage,
)
from actcd.actors.messages.metrics import Collect, Collected, Gather
from actcd.actors.messages.raft import ObserveRole
from actcd.actors.messages.serve import FromExtensions
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.address import Delivery
from actcd.core.metrics import Sample
from actcd.override import override

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.actors.messages.extension import Requester
    from actcd.actors.messages.metrics import MetricsMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.runtime.actor_report import ActorReport
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.clock import Clock
    from actcd.services.interceptors.audit import AuditEvent
    from actcd.services.interceptors.slow_requests import SlowRequest

BACK_OFF_MAX_S: Final = 60.0
WELL_AFTER_S: Final = 60.0
"""After running this long, an extension restarts with the shortest back-off."""

STOP_TIMEOUT_S: Final = 5.0
"""Total time for all extensions to stop. Those that have not stopped by then are abandoned."""

START_SLOW_S: Final = 10.0
"""An extension that takes longer to start is logged."""

SLOW_MAX: Final = 100
"""Number of recent slow requests that are kept for extensions."""


class _Flush:
    """Sent to the actor itself: send the observed calls to the extensions."""


@final
class ExtensionSupervisor(NodeActor[SupervisorMessage | _Flush]):
    """Runs the extensions.

    Owns: their lives, and the requests to them. Tells: extensions, listeners. Fails when: never by itself, nor because
    of an extension.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        /,
        *,
        kinds: Sequence[ExtensionSpec],
        raft: Address[RaftMessage],
        metrics: Address[MetricsMessage],
        report: Callable[[], Sequence[ActorReport]],
        clock: Clock,
        later: Callable[[float, AnyDelivery], None],
        launch: Callable[[ExtensionDispatcher], None],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*report* returns the statistics of all actors. *launch* starts a dispatcher."""
        super().__init__(dispatcher)
        self._extensions = [Extension(kind) for kind in kinds]
        self._raft = raft
        self._metrics = metrics
        self._report = report
        self._gathering: dict[int, GatherMetrics] = {}
        """Pending requests of extensions for metrics, by the token of the request to MetricsActor."""
        self._last_gather = 0
        self._slow: deque[SlowRequest] = deque(maxlen=SLOW_MAX)
        self._clock = clock
        self._later = later
        self._launch = launch
        self._logger = logger
        self._listener: Address[FromExtensions]
        """Serves the calls of extensions. It is set before they start."""
        self._lives: dict[int, Extension] = {}
        self._serving: dict[Requester, tuple[IncomingRequests, int]] = {}
        """For each client's stream: the requests of the extension that serves it, and its ticket."""
        self._last_life = 0
        self._role: SoftState | None = None
        self._flushing = False
        self._stopping: list[Extension] = []
        self._stopped: AnyDelivery | None = None
        self._all_stopped = False
        self._stop_timeout_s = 0.0
        self._stopping_life = 0
        """Number of the life that was stopped last. See Life."""

    def setup(self) -> None:
        """Subscribe to the leader."""
        self._raft.tell(ObserveRole(self.actor_ref))

    @override
    def handle(self, message: SupervisorMessage | _Flush) -> None:
        match message:
            case CallEnded():
                self._audit(message.call)
            case _Flush():
                self._flushing = False
                for extension in self._extensions:
                    extension.flush_audit()
            case MakeCall() | OpenStream() | SendToStream() | CloseStream() | SendResponse() | SendStreamMessage():
                life = self._life_of(message.life)
                if life is not None:
                    self._take(life, message)
            case PublishMetrics():
                life = self._life_of(message.life)
                if life is not None:
                    life.samples = message.samples
            case SlowRequestEnded():
                self._slow.append(message.request)
            case GatherMetrics():
                self._last_gather += 1
                self._gathering[self._last_gather] = message
                self._metrics.tell(Gather(self._last_gather, self.actor_ref))
            case Reply():
                asked, samples = self._gathering.pop(message.token), message.outcome
                assert isinstance(samples, tuple), type(samples)
                self._answer(asked.life, Metrics(asked.token, samples, tuple(self._slow)))
            case ReportActors():
                self._answer(message.life, Actors(message.token, self._report(), self._statuses()))
            case Ack():
                self._acknowledge(message)
            case HttpRequestReceived() | CallReceived():
                self._ask(message)
            case StreamReceived():
                self._serve(message)
            case ClientMessage():
                if message.requester in self._serving:
                    requests, ticket = self._serving[message.requester]
                    requests.forward(ticket, message)
            case ClientLeft():
                if message.requester in self._serving:
                    requests, ticket = self._serving.pop(message.requester)
                    requests.forget(ticket, message)
            case SoftState():
                self._role = message
                for extension in self._extensions:
                    if extension.life is not None:
                        extension.life.tell_role(message)
            case SetListener():
                self._listener = message.listener
            case StartExtensions():
                for extension in self._extensions:
                    self._start(extension)
            case ExtensionStarted():
                self._note_start(message.life)
            case ExtensionEnded():
                self._end(message)
            case RestartExtension():
                if self._extensions[message.number].state == "backing off":
                    self._start(self._extensions[message.number])
            case StopExtensions():
                self._begin_stop(message)
            case StillStarting():
                self._note_slow_start(message.life)
            case StopNext():
                if message.life == self._stopping_life and message.life in self._lives:
                    self._stop_next()
            case StopTimeout():
                self._abandon_running()
            case Describe():
                message.requester.respond(self._statuses())
            case Collect():
                message.reply_to.tell(Collected(message.round, self._samples()))

    # -- lives -------------------------------------------------------------------------------------------------------

    def _start(self, extension: Extension) -> None:
        self._last_life += 1
        number, kind = self._last_life, extension.kind
        node = NodeApi(kind.info, number, self.actor_ref)
        dispatcher = ExtensionDispatcher(
            kind.info.name, number, self.actor_ref, lambda dispatcher: kind.make(dispatcher, node)
        )
        extension.life = Life(number, dispatcher, self._clock.monotonic_s())
        extension.state = "starting"
        self._lives[number] = extension
        if self._role is not None:
            extension.life.tell_role(self._role)
        self._listener.tell(FromExtensions(LifeBegan(number, dispatcher)))
        self._launch(dispatcher)
        self._later(START_SLOW_S, Delivery(self.actor_ref, StillStarting(number)))

    def _note_slow_start(self, life: int) -> None:
        extension = self._lives.get(life)
        if extension is not None and extension.state == "starting":
            self._logger.warning("an extension has not started yet", extension=extension.kind.info.name)

    def _note_start(self, life: int) -> None:
        extension = self._lives.get(life)
        if extension is not None and extension.life is not None:
            extension.life.started = True
            if extension.state == "starting":
                extension.state = "running"
            self._logger.info("started an extension", extension=extension.kind.info.name)
            extension.flush_audit()

    def _end(self, message: ExtensionEnded) -> None:
        extension = self._lives.pop(message.life, None)
        if extension is None:
            return
        life, name = extension.life, extension.kind.info.name
        assert life is not None, name
        extension.life = None
        self._end_requests(life)
        extension.audit.end_life()
        if message.error is not None:
            extension.last_error = type(message.error).__name__
            self._logger.error(
                "an extension crashed",
                extension=name,
                error=repr(message.error),
                stacktrace="".join(traceback.format_exception(message.error)),
            )
        if self._stopped is not None:
            extension.state = "stopped"
            self._logger.info("stopped an extension", extension=name)
            if life.number == self._stopping_life:
                self._stop_next()
            else:
                self._end_stop()
            return
        if self._clock.monotonic_s() - life.since_s >= WELL_AFTER_S:
            extension.back_off_s = BACK_OFF_FIRST_S
        extension.restarts += 1
        extension.state = "backing off"
        wait_s, extension.back_off_s = extension.back_off_s, min(extension.back_off_s * 2, BACK_OFF_MAX_S)
        self._logger.warning(
            "an extension will be restarted", extension=name, wait_s=wait_s, restarts=extension.restarts
        )
        again = RestartExtension(self._extensions.index(extension))
        self._later(wait_s, Delivery(self.actor_ref, again))

    def _end_requests(self, life: Life) -> None:
        """End all requests of a life, in both directions."""
        life.incoming.reject_all("the extension has stopped")
        self._listener.tell(FromExtensions(LifeEnded(life.number)))

    def _begin_stop(self, message: StopExtensions) -> None:
        """Stop the extensions one by one in reverse order, but do not let a slow one delay the others."""
        self._stopping = list(self._extensions)
        self._stopped = message.after
        self._stop_timeout_s = STOP_TIMEOUT_S / 2 / max(len(self._extensions), 1)
        self._later(STOP_TIMEOUT_S, Delivery(self.actor_ref, StopTimeout()))
        self._stop_next()

    def _stop_next(self) -> None:
        while self._stopping:
            extension = self._stopping.pop()
            life = extension.life
            if life is None:
                extension.state = "stopped"
                continue
            extension.state = "stopping"
            # send the rest of the calls, even if the previous message has not been processed
            extension.audit.acknowledge()
            extension.flush_audit()
            life.dispatcher.tell(Stop())
            self._stopping_life = life.number
            self._later(self._stop_timeout_s, Delivery(self.actor_ref, StopNext(life.number)))
            return
        self._end_stop()

    def _end_stop(self) -> None:
        if self._stopped is not None and not self._stopping and not self._lives and not self._all_stopped:
            self._all_stopped = True
            self._stopped.send()

    def _abandon_running(self) -> None:
        for extension in list(self._lives.values()):
            life = extension.life
            assert life is not None, extension
            self._logger.warning(
                "an extension did not stop in time and is abandoned", extension=extension.kind.info.name
            )
            del self._lives[life.number]
            self._end_requests(life)
            extension.life = None
        self._end_stop()

    # -- requests of extensions --------------------------------------------------------------------------------------

    def _life_of(self, life: int) -> Life | None:
        extension = self._lives.get(life)
        return None if extension is None else extension.life

    def _take(
        self,
        life: Life,
        message: MakeCall | OpenStream | SendToStream | CloseStream | SendResponse | SendStreamMessage,
    ) -> None:
        match message:
            case SendResponse():
                life.incoming.answer(message)
            case SendStreamMessage():
                life.incoming.send(message)
            case _:
                self._listener.tell(FromExtensions(message))

    def _answer(self, number: int, answer: Metrics | Actors) -> None:
        life = self._life_of(number)
        if life is not None:
            life.dispatcher.tell(TrackedMessage(answer))

    def _acknowledge(self, message: Ack) -> None:
        extension = self._lives.get(message.life)
        if extension is None or extension.life is None:
            return
        life = extension.life
        if message.token < 0:
            life.incoming.acknowledge(-message.token, message.size_bytes)
        elif message.token:
            self._listener.tell(FromExtensions(message))
        elif message.kind is SoftState:
            life.acknowledge_role()
        elif message.kind is ObservedCalls:
            extension.audit.acknowledge()
            extension.flush_audit()

    # -- requests of clients -----------------------------------------------------------------------------------------

    def _ask(self, message: HttpRequestReceived | CallReceived) -> None:
        extension = self._extensions[message.number]
        life = extension.life
        if life is None or not life.started:
            refusal = "is not running"
        elif life.incoming.ask(message):
            return
        else:
            refusal = "has too many pending requests"
        message.requester.respond(unavailable(f"the extension {extension.kind.info.name} {refusal}"))

    def _serve(self, message: StreamReceived) -> None:
        extension = self._extensions[message.number]
        life, refusal = extension.life, "is not running"
        if life is not None and life.started:
            ticket = life.incoming.open(message)
            if ticket is not None:
                self._serving[message.requester] = life.incoming, ticket
                return
            refusal = "has too many pending requests"
        message.requester.send(unavailable(f"the extension {extension.kind.info.name} {refusal}"))

    def _audit(self, call: AuditEvent) -> None:
        for extension in self._extensions:
            if extension.kind.observes:
                extension.audit.add(call)
        if not self._flushing:
            self._flushing = True
            self.actor_ref.tell(_Flush())

    def _statuses(self) -> list[dict[str, object]]:
        return [extension_status(extension) for extension in self._extensions]

    def _samples(self) -> list[Sample]:
        samples: list[Sample] = []
        for extension in self._extensions:
            name, life = extension.kind.info.name, extension.life
            samples += [
                Sample("actcd_extension_state", 1, (name, extension.state)),
                Sample("actcd_extension_restarts_total", extension.restarts, (name,)),
                Sample("actcd_extension_mailbox_depth", 0 if life is None else life.dispatcher.depth, (name,)),
                Sample("actcd_extension_calls_lost_total", extension.audit.lost_in_all, (name,)),
                *(life.samples if life is not None else ()),
            ]
        return samples
