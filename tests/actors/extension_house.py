"""An ExtensionSupervisor whose extensions a test runs step by step."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.actors.extensions.actor import ExtensionActor
from actcd.actors.extensions.backend import SupervisorBackend
from actcd.actors.extensions.info import ExtensionInfo
from actcd.actors.extensions.spec import ExtensionSpec
from actcd.actors.extensions.supervisor import ExtensionSupervisor
from actcd.actors.messages.extension_config import Configure
from actcd.actors.messages.extension_supervisor import (
    SetListener,
    StartExtensions,
)
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.runtime.actor import NodeActor
from actcd.actors.runtime.actor_report import ActorReport
from actcd.core.seats.failing_extensions import failing_extensions
from actcd.core.types import MemberId
from actcd.net.rpc import Routes, Status
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeMailbox

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.extensions.dispatcher import ExtensionDispatcher
    from actcd.net.rpc import Call, Stream

REPORT = ActorReport("RaftActor", "actcd.actors.raft.actor", 0, 7, 0.5, {}, {})


class Probe(ExtensionActor):
    """An extension that follows the test's instructions and records its messages."""

    observes_calls = True

    def __init__(self, dispatcher: Any, node: Any) -> None:
        super().__init__(dispatcher, node)
        self.told: list[Any] = []

    def setup(self) -> None:
        self.node.options.instances.append(self)
        self.node.options.on_setup(self)

    def handle(self, message: Any) -> None:
        if isinstance(message, BaseException):
            raise message
        self.told.append(message)

    def teardown(self) -> None:
        self.node.options.journal.append(f"{self.node.name} teardown")

    def of(self, kind: type[Any]) -> list[Any]:
        return [message for message in self.told if type(message) is kind]


class Script:
    """The options of a Probe: its behaviour."""

    def __init__(self, journal: list[str]) -> None:
        self.instances: list[Probe] = []
        self.journal = journal
        self.on_setup: Callable[[Probe], None] = lambda _probe: None


class Streaming:
    """A service with a single stream, which records its events."""

    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self.received: list[object] = []

    def on_message(self, message: bytes) -> None:
        self.received.append(message)

    def on_half_close(self) -> None:
        self.received.append("half closed")

    def on_drained(self) -> None:
        self.received.append("drained")

    def on_closed(self, status: Status) -> None:
        self.received.append(status)


class Listener(NodeActor[Any]):
    """The part of a ServeActor that concerns extensions."""

    def __init__(self, dispatcher: Any, supervisor: Any, routes: Routes) -> None:
        super().__init__(dispatcher)
        self.backend = SupervisorBackend(supervisor, self.actor_ref, lambda connected: connected.close())
        self._routes = routes

    def handle(self, message: Any) -> None:
        self.backend.take(message.content, self._routes)


class House:
    """An ExtensionSupervisor with extensions whose threads the test runs."""

    def __init__(self, count: int = 1, *, is_learner: bool = False) -> None:
        self.dispatcher = TestDispatcher()
        self.journal: list[str] = []
        self.scripts = [Script(self.journal) for _ in range(count)]
        self.dispatchers: list[ExtensionDispatcher] = []
        """Launched, but not started."""
        self.running: list[ExtensionDispatcher] = []
        self.slow_starts = False
        self.calls: list[tuple[Call, bytes]] = []
        self.streams: list[Streaming] = []
        self.raft = FakeMailbox()
        self.metrics = FakeMailbox()
        self.kinds = kinds = [
            ExtensionSpec(
                ExtensionInfo(
                    f"probe{number}",
                    script,
                    MemberId(1),
                    "m1",
                    self.dispatcher.logger,
                    self.dispatcher.clock,
                    self.dispatcher.later,
                ),
                Probe,
                "tests:Probe",
                observes=True,
            )
            for number, script in enumerate(self.scripts)
        ]
        for kind in kinds:
            kind.info.directory.classes = {kind.info.name: Probe}
        self.gate = self.dispatcher.spawn(
            ExtensionSupervisor,
            peers=FakeMailbox(),
            raft=self.raft,
            metrics=self.metrics,
            report=lambda: (REPORT,),
            clock=self.dispatcher.clock,
            later=self.dispatcher.later,
            launch=self.launch,
            logger=self.dispatcher.logger,
        )
        routes = Routes(
            {"/etcdserverpb.KV/Put": lambda call, payload: self.calls.append((call, payload))},
            dict.fromkeys(
                ("/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseKeepAlive", "/a.B/Stream"), self.open
            ),
        )
        listener = self.dispatcher.spawn(Listener, self.gate.actor_ref, routes)
        self.backend = listener.backend
        self.tell(Configure(dict(enumerate(kinds))), SetListener(listener.actor_ref, is_learner), StartExtensions())
        self.run()

    def open(self, stream: Stream) -> Streaming:
        handler = Streaming(stream)
        self.streams.append(handler)
        return handler

    def launch(self, dispatcher: ExtensionDispatcher) -> None:
        self.dispatchers.append(dispatcher)

    def tell(self, *messages: Any) -> None:
        self.dispatcher.tell(self.gate, *messages)

    def run(self) -> None:
        """Run the supervisor and all extensions until no message is left."""
        self.dispatcher.run()
        dispatchers, self.dispatchers = ([], self.dispatchers) if self.slow_starts else (self.dispatchers, [])
        for dispatcher in dispatchers:
            if dispatcher.begin():
                self.running.append(dispatcher)
        self.dispatcher.run()
        while busy := [dispatcher for dispatcher in self.running if dispatcher.depth]:
            for dispatcher in busy:
                if not dispatcher.deliver_next():
                    self.running.remove(dispatcher)
            self.dispatcher.run()

    def probe(self, number: int = 0) -> Probe:
        """Return the current instance of an extension."""
        return self.scripts[number].instances[-1]

    def crash(self, error: BaseException) -> None:
        self.probe().actor_ref.tell(error)
        self.run()

    def state(self) -> dict[str, Any]:
        told: list[Any] = []
        self.backend.describe(told.extend)
        self.tell()
        return dict(told[0])


def failing(house: House) -> list[tuple[str, int]]:
    """Return the state and the restarts of each extension that the status would show."""
    numbers = FakeMailbox()
    house.tell(Collect(1, numbers))
    return [each[1:] for each in failing_extensions(numbers.last(Collected).samples)]
