"""A dispatcher for actors under test: nothing is started, and messages are delivered one at a time, in order.

It delivers through the same function as the shared loop, so actors behave as in a node. This module also has the other
dependencies of actors: mailboxes that record messages, a clock and a ``later`` that tests advance, and a logger that
records its lines. tests/actors/test_dispatchers.py compares this dispatcher with the real ones.
"""

from __future__ import annotations

import heapq
from collections import deque
from typing import TYPE_CHECKING, Any, Concatenate

import structlog

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.runtime.actor import Mailbox, deliver, set_up
from actcd.actors.runtime.actor_stats import ActorStats
from actcd.actors.runtime.scheduler import Scheduler
from tests.support.fakes import FakeClock, FakeMailbox

if TYPE_CHECKING:
    from collections.abc import Callable

    from pykka._envelope import Envelope

    from actcd.actors.runtime.actor import Dispatcher, NodeActor
    from actcd.actors.runtime.address import Address, AnyDelivery


DELIVERIES_MAX = 100_000
"""More than any test needs. An actor that sends itself messages forever causes an error instead of a hang."""


class TestMailbox(Mailbox):
    """The mailbox of one actor."""

    __test__ = False

    def __init__(self, dispatcher: TestDispatcher, actor: NodeActor[Any]) -> None:
        self._dispatcher = dispatcher
        self.actor = actor
        self.load = ActorStats(type(actor))
        self.queue: deque[Envelope[Any]] = deque()

    def put(self, envelope: Envelope[Any], /) -> None:
        """Append a message, and the actor to the dispatcher's order."""
        self.queue.append(envelope)
        self._dispatcher.order.append(self)

    def get(self) -> Envelope[Any]:
        """Remove and return the oldest message."""
        return self.queue.popleft()

    def empty(self) -> bool:
        """Return whether no message is waiting."""
        return not self.queue


class SchedulerTurn:
    """A turn of the scheduler, in the order of the mailboxes."""


class TestDispatcher:
    """A dispatcher for actors that are not started."""

    __test__ = False

    def __init__(self) -> None:
        self.crashes: list[tuple[str, BaseException]] = []
        self.order: deque[TestMailbox | SchedulerTurn] = deque()
        self.clock = FakeClock()
        self.scheduler = Scheduler(self.clock.monotonic_s, lambda: self.order.append(SchedulerTurn()))
        """Its slices last until the test advances the clock."""
        self.later = Later(self.clock)
        self.log = structlog.testing.LogCapture()
        self.logger = structlog.stdlib.BoundLogger(None, [self.log], {})

    def pause_after_each_step(self) -> None:
        self.scheduler._slice_s = 0.0

    def fatal(self, actor: str, error: BaseException) -> None:
        """Record the crash for the test."""
        self.crashes.append((actor, error))

    def make_mailbox(self, actor: NodeActor[Any]) -> TestMailbox:
        return TestMailbox(self, actor)

    def start(self, actor: NodeActor[Any]) -> None:
        """Run the actor's setup."""
        set_up(actor)

    def run_and_drain(self, tell: Callable[[], None]) -> None:
        """Call *tell*. Only the test delivers messages."""
        tell()

    def inline_ref[M](self, _address: Address[M]) -> Address[M] | None:
        """Return None: only the test delivers messages."""
        return None

    def build[**P, A: NodeActor[Any]](
        self, make: Callable[Concatenate[Dispatcher, P], A], *args: P.args, **kwargs: P.kwargs
    ) -> A:
        """Return an actor whose setup has not run."""
        return make(self, *args, **kwargs)

    def spawn[**P, A: NodeActor[Any]](
        self, make: Callable[Concatenate[Dispatcher, P], A], *args: P.args, **kwargs: P.kwargs
    ) -> A:
        """Return an actor whose setup has run. Messages sent during the setup are not delivered yet."""
        actor = self.build(make, *args, **kwargs)
        self.start(actor)
        return actor

    def deliver_one(self) -> bool:
        """Deliver the oldest message; return False if there is none."""
        if not self.order:
            return False
        inbox = self.order.popleft()
        if isinstance(inbox, SchedulerTurn):
            self.scheduler.turn()
        else:
            self._deliver(inbox.actor, inbox.get())
            inbox.load.message_count += 1
        return True

    def _deliver(self, actor: NodeActor[Any], envelope: Envelope[Any]) -> None:
        """Deliver one message. A tick must have no effect on an actor that says it is idle."""
        message = envelope.message
        is_idle = type(message) is Tick and message.now_s < actor.idle_until_s()
        before = self._effects()
        deliver(actor, envelope)
        assert not is_idle or self._effects() == before, f"{type(actor).__name__} was idle, but needed {message}"

    def _effects(self) -> tuple[int, ...]:
        return FakeMailbox.told_count, len(self.order), len(self.log.entries)

    def run(self) -> None:
        """Deliver all messages. If an actor crashes, the test fails with its exception."""
        for _ in range(DELIVERIES_MAX):
            if not self.deliver_one():
                break
        else:
            raise AssertionError(f"still busy after {DELIVERIES_MAX} messages")
        if self.crashes:
            raise self.crashes[0][1]

    def tell(self, actor: NodeActor[Any], *messages: object) -> None:
        """Send *messages* to *actor*, and deliver until no message is left."""
        for message in messages:
            actor.actor_ref.tell(message)
        self.run()

    def stop(self, actor: NodeActor[Any]) -> None:
        """Stop *actor* as a host does, after its earlier messages."""
        actor.actor_ref.stop(block=False)
        self.run()

    def logged(self, message: str) -> list[dict[str, Any]]:
        """Return the log entries with this message."""
        return [dict(entry) for entry in self.log.entries if entry["event"] == message]


def answer_query(query: Any, state: Any) -> None:
    """Reply to a LocalQuery or a QueryRaft, as the owner of *state* does."""
    query.reply_to.tell(Reply(query.token, query.question.answer(state)))


class Later:
    """The ticker's ``after`` with a clock that tests advance."""

    def __init__(self, clock: FakeClock) -> None:
        self._clock = clock
        self._due: list[tuple[float, int, AnyDelivery]] = []
        self._count = 0

    def __call__(self, delay_s: float, delivery: AnyDelivery, /) -> None:
        """Keep *delivery* until it is due."""
        self._count += 1
        heapq.heappush(self._due, (self._clock.now_s + delay_s, self._count, delivery))

    def __len__(self) -> int:
        return len(self._due)

    def advance(self, by_s: float) -> None:
        """Advance the clock by *by_s* seconds and send the messages that are due."""
        self._clock.now_s += by_s
        while self._due and self._due[0][0] <= self._clock.now_s:
            heapq.heappop(self._due)[2].send()
