"""ExtensionSupervisor: runs the extensions of a member, and transports all messages between them and the member.

A listener without a port serves the requests of extensions. Faults of an extension do not spread beyond this actor:
after a crash, it is logged and restarted with a back-off, and the number of pending requests to it is limited.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final, assert_never, final

from actcd.actors.extensions.api import NodeApi
from actcd.actors.extensions.dispatcher import ExtensionDispatcher
from actcd.actors.extensions.incoming_requests import ASKED_MAX, IncomingRequests, unavailable
from actcd.actors.extensions.lives import (
    BACK_OFF_FIRST_S,
    START_SLOW_S,
    WELL_AFTER_S,
    Extension,
    ExtensionSpec,
    Life,
    extension_samples,
    extension_status,
)
from actcd.actors.extensions.scrapes import Scrapes
from actcd.actors.messages.common import Reply, SoftState
from actcd.actors.messages.extension import (
    Ack,
    Actors,
    CallEnded,
    CallReceived,
    ClientLeft,
    ClientMessage,
    CloseStream,
    Configure,
    Connect,
    Describe,
    ExtensionCrashed,
    ExtensionEnded,
    ExtensionQuits,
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
    RegistryRead,
    ReportActors,
    RequestWithdrawn,
    RestartExtension,
    ScrapeTimeout,
    SendResponse,
    SendStreamMessage,
    SendToStream,
    SetListener,
    SlowRequestEnded,
    StartExtensions,
    StillStarting,
    StillStopping,
    StopExtensions,
    StopNext,
    StopTimeout,
    StreamReceived,
    SupervisorMessage,
    TrackedMessage,
    WriteReceived,
)
from actcd.actors.messages.metrics import Collect, Gather
from actcd.actors.messages.raft import ObserveRole
from actcd.actors.messages.serve import FromExtensions
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.address import Delivery
from actcd.override import override
from actcd.services.extension_routes import AUTHOR, LED_TERM

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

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

STOP_TIMEOUT_S: Final = 5.0
"""Time for one life to end, and for all together when the member stops. Those that take longer are abandoned."""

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
        self._extensions: dict[int, Extension] = {}
        self._scrapes = Scrapes(self.actor_ref, later)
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
        self._member: SetListener | None = None
        self._may_start = False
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
                for extension in self._extensions.values():
                    extension.flush_audit()
            case MakeCall() | OpenStream() | SendToStream() | CloseStream() | SendResponse() | SendStreamMessage():
                life = self._life_of(message.life)
                if life is not None:
                    self._take(life, message)
            case Connect():
                if self._life_of(message.life) is None:
                    message.socket.close()
                else:
                    self._listener.tell(FromExtensions(message))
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
            case HttpRequestReceived() | CallReceived() | WriteReceived():
                self._ask(message)
            case RequestWithdrawn():
                self._withdraw(message)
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
                self._reconcile()
                for life in self._connected_lives():
                    life.tell_role(message)
            case SetListener():
                had_auth = self._member is not None and self._member.has_auth
                self._member, self._listener = message, message.listener
                if not had_auth:
                    self._warn_of_open_routes(self._configured())
                self._reconcile()
            case Configure():
                for announcement in message.announcements:
                    announcement.send()
                self._configure(message.kinds)
            case StartExtensions():
                self._may_start = True
                self._reconcile()
            case ExtensionStarted():
                self._note_start(message.life)
            case ExtensionCrashed():
                self._note_crash(message)
            case ExtensionQuits():
                self._note_quit(message.life)
            case ExtensionEnded():
                self._end(message.life)
            case StillStopping():
                self._abandon(message.life)
            case RestartExtension():
                extension = self._extensions[message.number]
                if extension.state == "backing off" and extension.restarts == message.restarts:
                    extension.state = "waiting"
                    self._reconcile()
            case StopExtensions():
                self._begin_stop(message)
            case StillStarting():
                self._note_slow_start(message.life)
            case StopNext():
                if message.life == self._stopping_life and message.life in self._lives:
                    self._stop_next()
            case StopTimeout():
                for number in list(self._lives):
                    self._abandon(number)
            case Describe():
                message.requester.respond(self._statuses())
            case Collect():
                now_s = self._clock.monotonic_s()
                samples = [sample for each in self._configured() for sample in extension_samples(each, now_s)]
                self._scrapes.begin(message, samples, self._connected_lives())
            case RegistryRead() | ScrapeTimeout():
                self._scrapes.take(message)
            case _:
                assert_never(message)

    # -- lives -------------------------------------------------------------------------------------------------------

    def _configure(self, kinds: Mapping[int, ExtensionSpec]) -> None:
        changed = []
        for number, kind in kinds.items():
            extension = self._extensions.pop(number, None)
            if extension is None or extension.kind.declared is not kind.declared:  # each loaded entry has its own
                extension = extension or Extension(number, kind)
                extension.kind, extension.back_off_s = kind, BACK_OFF_FIRST_S
                changed.append(extension)
            self._extensions[number] = extension
        for number, extension in self._extensions.items():
            extension.is_removed = number not in kinds
            if extension.is_removed or any(extension is each for each in changed):
                extension.state, extension.follows_crash, extension.quit_term = "waiting", False, None
                self._stop_life(extension)
        self._warn_of_open_routes(changed)
        self._reconcile()

    def _configured(self) -> list[Extension]:
        return [extension for extension in self._extensions.values() if not extension.is_removed]

    def _warn_of_open_routes(self, extensions: Sequence[Extension]) -> None:
        for kind in (extension.kind for extension in extensions):
            if kind.open_routes and self._member is not None and self._member.has_auth:
                self._logger.warning(
                    "an extension serves clients without a login; require-login in its entry closes its routes",
                    extension=kind.info.name,
                    routes=kind.open_routes,
                )

    def _reconcile(self) -> None:
        """End the lives whose terms are over, and start the extensions that should run."""
        led_term = self._role.term if self._role is not None and self._role.is_leader else 0
        new: list[ExtensionDispatcher] = []
        for extension in self._extensions.values():
            life, kind = extension.life, extension.kind
            if life is not None:
                if life.led_term not in {0, led_term}:
                    self._cut_off(life)
                    self._stop_life(extension)
            elif self._may_start and self._member and not extension.is_removed and extension.state != "backing off":
                if (kind.leader_only and not led_term) or (self._member.is_learner and not kind.runs_on_learners):
                    extension.state, extension.follows_crash = "standby", False
                elif (term := led_term if kind.leader_only else 0) != extension.quit_term:
                    new.append(self._begin_life(extension, term))
        for dispatcher in new:  # last, so that extensions that start together can reach each other at once
            self._launch(dispatcher)

    def _begin_life(self, extension: Extension, led_term: int) -> ExtensionDispatcher:
        self._last_life += 1
        number, kind = self._last_life, extension.kind
        metadata = {AUTHOR: str(extension.number), **({LED_TERM: str(led_term)} if led_term else {})}
        node = NodeApi(kind.info, number, self.actor_ref, metadata)
        dispatcher = ExtensionDispatcher(kind, node, number, self.actor_ref)
        extension.life = Life(number, dispatcher, self._clock.monotonic_s(), led_term)
        extension.state, extension.quit_term = "starting", None
        kind.info.directory.publish(kind.info.name, dispatcher.inbox)
        self._lives[number] = extension
        if self._role is not None:
            extension.life.tell_role(self._role)
        self._listener.tell(FromExtensions(LifeBegan(number, dispatcher, metadata)))
        self._later(START_SLOW_S, Delivery(self.actor_ref, StillStarting(number)))
        return dispatcher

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
            held, extension.held = extension.held, {}
            for message in held.values():
                self._ask(message)

    def _note_crash(self, crash: ExtensionCrashed) -> None:
        extension = self._lives.get(crash.life)
        if extension is not None and extension.life is not None:
            name, extension.last_error = extension.kind.info.name, crash.kind
            self._logger.error("an extension crashed", extension=name, error=crash.error, stacktrace=crash.stacktrace)
            extension.life.has_crashed = not extension.life.is_stopping
            extension.life.incoming.reject_all("the extension has stopped")
            self._stop_life(extension)

    def _note_quit(self, life: int) -> None:
        extension = self._lives.get(life)
        if extension is not None and extension.life is not None and not extension.life.is_stopping:
            extension.quit_term = extension.life.led_term
            self._stop_life(extension)

    def _stop_life(self, extension: Extension) -> None:
        """Let the current life end, if there is one. It is abandoned if it takes too long."""
        life = extension.life
        if life is None:
            return
        extension.state = "stopping"
        if not life.is_stopping:
            if not life.has_crashed and not life.is_cut_off:
                # send the rest of the calls, even if the previous message has not been processed
                extension.audit.acknowledge()
                extension.flush_audit()
            life.is_stopping = True
            life.dispatcher.stop()
            self._later(STOP_TIMEOUT_S, Delivery(self.actor_ref, StillStopping(life.number)))

    def _abandon(self, number: int) -> None:
        if number in self._lives:
            name = self._lives[number].kind.info.name
            self._logger.warning("an extension did not stop in time and is abandoned", extension=name)
            self._end(number)

    def _end(self, number: int) -> None:
        extension = self._lives.pop(number, None)
        if extension is None:
            return
        life, name = extension.life, extension.kind.info.name
        assert life is not None, name
        extension.life, extension.follows_crash = None, life.has_crashed
        self._cut_off(life)
        extension.audit.end_life()
        if self._stopped is not None or not life.has_crashed:
            extension.state = "stopped"
            self._logger.info("stopped an extension", extension=name)
            if life.number == self._stopping_life:
                self._stop_next()
            else:
                self._end_stop()
            self._reconcile()
            return
        if self._clock.monotonic_s() - life.since_s >= WELL_AFTER_S:
            extension.back_off_s = BACK_OFF_FIRST_S
        extension.restarts += 1
        extension.state = "backing off"
        wait_s, extension.back_off_s = extension.back_off_s, min(extension.back_off_s * 2, BACK_OFF_MAX_S)
        self._logger.warning(
            "an extension will be restarted", extension=name, wait_s=wait_s, restarts=extension.restarts
        )
        again = RestartExtension(extension.number, extension.restarts)
        self._later(wait_s, Delivery(self.actor_ref, again))

    def _cut_off(self, life: Life) -> None:
        """End all requests of a life, in both directions, and drop its mailbox."""
        if not life.is_cut_off:
            life.is_cut_off = True
            life.dispatcher.cut_off()
            life.incoming.reject_all("the extension has stopped")
            self._listener.tell(FromExtensions(LifeEnded(life.number)))

    def _begin_stop(self, message: StopExtensions) -> None:
        """Stop the extensions one by one in reverse order, but do not let a slow one delay the others."""
        self._stopping = list(self._extensions.values())
        self._may_start = False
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
            self._stop_life(extension)
            self._stopping_life = life.number
            self._later(self._stop_timeout_s, Delivery(self.actor_ref, StopNext(life.number)))
            return
        self._end_stop()

    def _end_stop(self) -> None:
        if self._stopped is not None and not self._stopping and not self._lives and not self._all_stopped:
            self._all_stopped = True
            self._stopped.send()

    # -- requests of extensions --------------------------------------------------------------------------------------

    def _life_of(self, life: int) -> Life | None:
        extension = self._lives.get(life)
        return None if extension is None or extension.life is None or extension.life.is_cut_off else extension.life

    def _connected_lives(self) -> list[Life]:
        return [life for life in map(self._life_of, self._lives) if life is not None]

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
        if extension is None or extension.life is None or extension.life.is_cut_off:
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

    def _ask(self, message: HttpRequestReceived | CallReceived | WriteReceived) -> None:
        extension = self._extensions[message.number]
        life = extension.serving
        if life is None:
            if isinstance(message, WriteReceived) and len(extension.held) < ASKED_MAX:
                extension.held[message.requester] = message
                return
            refusal = _absence(extension)
        elif life.incoming.ask(message):
            return
        else:
            refusal = "has too many pending requests"
        message.requester.respond(unavailable(f"the extension {extension.kind.info.name} {refusal}"))

    def _withdraw(self, message: RequestWithdrawn) -> None:
        extension = self._extensions[message.number]
        extension.held.pop(message.requester, None)
        if extension.life is not None:
            extension.life.incoming.withdraw(message.requester)

    def _serve(self, message: StreamReceived) -> None:
        extension = self._extensions[message.number]
        life, refusal = extension.serving, _absence(extension)
        if life is not None:
            ticket = life.incoming.open(message)
            if ticket is not None:
                self._serving[message.requester] = life.incoming, ticket
                return
            refusal = "has too many pending requests"
        message.requester.send(unavailable(f"the extension {extension.kind.info.name} {refusal}"))

    def _audit(self, call: AuditEvent) -> None:
        for extension in self._extensions.values():
            if extension.kind.observes and not extension.is_removed:
                extension.audit.add(call)
        if not self._flushing:
            self._flushing = True
            self.actor_ref.tell(_Flush())

    def _statuses(self) -> list[dict[str, object]]:
        return [extension_status(extension) for extension in self._configured()]


def _absence(extension: Extension) -> str:
    if extension.state != "standby":
        return "is not running"
    return "runs only on the leader" if extension.kind.leader_only else "does not run on a learner"
