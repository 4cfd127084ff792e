"""The ActorSystem of the simulation, whose actors have no threads: the schedule delivers one message at a time.

Actors have the same environment as in a process: Pykka's mailboxes with their order, the parts of an asyncio loop that
actors use, a ticker, and a clock.  A SimDispatcher represents a thread: while a delivery takes time, the other actors
of that thread receive nothing.
"""

from __future__ import annotations

import asyncio
from collections import deque
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Concatenate, Protocol

from pykka._envelope import Envelope

from actcd.actors.apply.actor import ApplyActor
from actcd.actors.messages.apply import ApplyEntries
from actcd.actors.messages.common import Tick
from actcd.actors.peer_transport.actor import PeerTransportActor
from actcd.actors.runtime import actor as base
from actcd.actors.runtime.actor import deliver
from actcd.actors.runtime.actor_stats import ActorStats
from actcd.actors.runtime.scheduler import Scheduler
from actcd.actors.serve.actor import ServeActor
from actcd.daemon.process.ticker import TickListener
from tests.sim.crash import SimulatedCrash
from tests.sim.describe import describe
from tests.sim.schedule import Failure

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine
    from random import Random

    from actcd.actors.runtime.actor import Dispatcher, NodeActor
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.raft.messages import Snapshot
    from tests.sim.schedule import Mailbox, Schedule


BOOT_DATE_S = 1_600_000_000.0


class SimClock:
    """A member's clock, with its own rate.  The wall clock can jump."""

    def __init__(self, schedule: Schedule, rate: float, started_s: float) -> None:
        self._schedule = schedule
        self.rate = rate
        self._started_s = started_s
        self.wall_offset_s = 1_700_000_000.0

    def monotonic_s(self) -> float:
        return self._started_s + (self._schedule.now_s + self._schedule.spent_s) * self.rate

    def begin_anew(self) -> None:
        """Reset the date to that of a machine without a battery."""
        self.wall_offset_s = BOOT_DATE_S - self.monotonic_s()

    def wall_s(self) -> float:
        return self.wall_offset_s + self.monotonic_s()


class Finished:
    """A task that ended when it was created."""

    def add_done_callback(self, callback: Callable[[Any], None]) -> None:
        """Call *callback* immediately."""
        callback(self)

    def cancelled(self) -> bool:
        return False

    def exception(self) -> None:
        pass


class SimLoop:
    """The parts of an asyncio loop that actors use.  It is also a mailbox, for callbacks."""

    def __init__(self, dispatcher: SimDispatcher) -> None:
        self._dispatcher = dispatcher
        self._soon: deque[tuple[float, Callable[..., object], tuple[object, ...]]] = deque()

    def time(self) -> float:
        """Return monotonic seconds, as in asyncio."""
        return self._dispatcher.host.clock.monotonic_s()

    def call_soon(self, callback: Callable[..., object], *args: object) -> None:
        """Schedule a callback, as in asyncio."""
        if not self._dispatcher.host.alive:
            return
        if not self._soon:
            self._dispatcher.host.wait(self)
        self._soon.append(
            (self._dispatcher.host.schedule.now_s + self._dispatcher.host.schedule.spent_s, callback, args)
        )

    def call_later(self, delay_s, callback):
        return self.call_at(self.time() + delay_s, callback)

    def call_at(self, at_s, callback):
        """Schedule a callback, as in asyncio.  The margin keeps rounding from making it early."""
        host, wanted = self._dispatcher.host, [callback]
        delay_s = max(0.0, at_s - self.time()) / host.clock.rate + 1e-9
        host.schedule.after(delay_s, lambda: self.call_soon(lambda: wanted and callback()))
        return SimpleNamespace(when=lambda: at_s, cancel=wanted.clear)

    def create_task(self, work: Coroutine[Any, Any, None]) -> Finished:
        """Run *work* to its end.  Coroutines of actors never wait in the simulation."""
        try:
            work.send(None)
        except StopIteration:
            return Finished()
        raise AssertionError(f"{work} waits for something that the simulation does not have")

    @property
    def due_s(self) -> float:
        free_s, told_s = self._dispatcher.free_s, self._soon[0][0]
        return free_s if free_s > told_s else told_s  # noqa: FURB136 - called for every mailbox at every step

    def empty(self) -> bool:
        return not self._soon or not self._dispatcher.host.alive

    def deliver(self) -> None:
        """Call the oldest callback."""
        _, callback, args = self._soon.popleft()
        self._dispatcher.run(lambda: callback(*args))


class SimInbox(base.Mailbox):
    """The mailbox of one actor."""

    def __init__(self, dispatcher: SimDispatcher, actor: NodeActor[Any]) -> None:
        self.dispatcher = dispatcher
        self._actor = actor
        self.load = ActorStats(type(actor))
        self._queue: deque[tuple[float, Envelope[Any], float]] = deque()
        """Time of delivery, message and time of sending."""

    def put(self, envelope: Envelope[Any], /) -> None:
        """Queue a message, which is delivered after a short delay."""
        host = self.dispatcher.host
        if not host.alive:
            return
        if host.held_entries is not None and type(envelope.message) is ApplyEntries:
            host.held_entries.append((self, envelope))
            return
        if not self._queue:
            host.wait(self)
        self._insert(envelope, host.hop_s())

    def _insert(self, envelope: Envelope[Any], delay_s: float) -> int:
        """Insert a message, and return the number of those before it.

        The result of a slow job is queued when the job begins, with the time of its end.  It must not delay messages
        that other threads send before that time.
        """
        schedule, queue = self.dispatcher.host.schedule, self._queue
        self.dispatcher.host.sent_count += 1
        sent_s = schedule.now_s + schedule.spent_s
        at = len(queue)
        while at and queue[at - 1][2] > max(sent_s, self.dispatcher.free_s):
            at -= 1
        queue.insert(at, (sent_s + delay_s, envelope, sent_s))
        return at

    def get(self) -> Envelope[Any]:
        """Remove and return the oldest message."""
        return self._queue.popleft()[1]

    def empty(self) -> bool:
        return not self._queue or not self.dispatcher.host.alive

    @property
    def due_s(self) -> float:
        free_s, told_s = self.dispatcher.free_s, self._queue[0][0]
        return free_s if free_s > told_s else told_s  # noqa: FURB136 - see above

    def deliver(self) -> None:
        """Deliver the oldest message."""
        self.dispatcher.run(self._deliver)

    def hand_over(self, message: object) -> None:
        """Deliver all waiting messages and then *message*, while another actor handles its message.

        Messages that arrive in the meantime, also from the actor itself, are delivered later.
        """
        host = self.dispatcher.host
        if not host.alive:
            return
        for _ in range(self._insert(Envelope(message), 0.0) + 1):
            self._deliver()
        host.schedule.forget({id(self)})
        if self._queue and host.alive:
            host.wait(self)

    def _deliver(self) -> None:
        envelope = self.get()
        actor, host = self._actor, self.dispatcher.host
        message = envelope.message
        if type(message) is not Tick:
            host.schedule.note(host.name, f"{type(actor).__name__} {describe(message)}")
        deliver(actor, envelope)
        self.load.message_count += 1
        host.delivered(actor)

    def expect_no_effect(self, tick: Tick) -> None:
        """Let the idle actor handle a *tick* that the ticker has skipped.  Fail if it sends or schedules anything."""
        host = self.dispatcher.host
        before = host.sent_count, host.schedule.timed_count, sum(self.dispatcher.scheduler.counts)
        with self.dispatcher:
            self._actor.handle(tick)
        if (host.sent_count, host.schedule.timed_count, sum(self.dispatcher.scheduler.counts)) != before:
            raise Failure(f"{self.load.name} of {host.name} was idle, but needed a tick")


class SimNear:
    """The InlineRef of an actor on the same simulated thread."""

    def __init__(self, inbox: SimInbox) -> None:
        self._inbox = inbox

    def tell(self, message: object) -> None:
        """Let the actor handle *message* immediately."""
        self._inbox.hand_over(message)


class SimDispatcher:
    """The Dispatcher of one simulated thread of a member."""

    def __init__(self, host: SimHost) -> None:
        self.host = host
        self.free_s = 0.0
        self.loop = SimLoop(self)
        self.scheduler = Scheduler(host.clock.monotonic_s, lambda: self.call(self._run_jobs), host.slice_s)

    def _run_jobs(self) -> None:
        try:
            self.scheduler.turn()
        except Exception as error:  # noqa: BLE001 - as the real loop
            self.fatal("Scheduler", error)
        self.host.schedule.spent_s += self.host.hop_s()

    @property
    def fatal(self) -> Callable[[str, BaseException], None]:
        return self.host.crashed

    def make_mailbox(self, actor: NodeActor[Any]) -> SimInbox:
        return SimInbox(self, actor)

    def run_and_drain(self, tell: Callable[[], None]) -> None:
        """Call *tell*.  The schedule delivers the messages."""
        tell()

    def inline_ref[M](self, address: Address[M]) -> Address[M] | None:
        inbox = getattr(address, "actor_inbox", None)
        return SimNear(inbox) if isinstance(inbox, SimInbox) and inbox.dispatcher is self else None

    def start(self, actor: NodeActor[Any]) -> None:
        """Run the actor's setup."""
        with self:
            base.set_up(actor)

    def call(self, callback: Callable[[], object]) -> None:
        """Call *callback* on this thread."""
        self.loop.call_soon(callback)

    def run(self, act: Callable[[], object]) -> None:
        """Call *act* on this thread now.  The process may crash in it."""
        with self:
            try:
                act()
            except SimulatedCrash:
                self.host.died()

    def __enter__(self) -> None:
        asyncio._set_running_loop(self.loop)  # type: ignore[arg-type]

    def __exit__(self, *_: object) -> None:
        asyncio._set_running_loop(None)
        self.free_s = max(self.free_s, self.host.schedule.now_s + self.host.schedule.spent_s)


class Surroundings(Protocol):
    """The environment of a simulated member."""

    def delivered(self, actor: NodeActor[Any]) -> None:
        """Handle the end of a delivery to *actor*."""

    def crashed(self, actor: str, error: BaseException) -> None:
        """Handle a crash of *actor*."""

    def died(self) -> None:
        """Handle a crash of the process at a change of its disk."""

    def retired(self) -> None:
        """Handle the end of the process after the member's removal from the cluster."""

    def attach(self, dispatcher: SimDispatcher, **kwargs: Any) -> Address[Any]:
        """Return the replacement of PeerTransportActor, for the thread *dispatcher*."""

    def installing(self, replace_store: Callable[[Snapshot], None]) -> Callable[[Snapshot], None]:
        """Return the function that ApplyActor calls instead of *replace_store*."""

    def make_engine(self, *args: Any) -> Any:
        """Return the replacement of a listener's engine."""

    def address_of(self, actor: NodeActor[Any]) -> Address[Any]:
        """Return the address of *actor* for other actors."""


class SimHost:
    """The ActorSystem of one run of a member's process, from its start to its end."""

    def __init__(
        self,
        name: str,
        schedule: Schedule,
        clock: SimClock,
        random: Random,
        hop_s: float,
        around: Surroundings,
    ) -> None:
        self.name = name
        self.schedule = schedule
        self.clock = clock
        self.alive = True
        self.held_entries = None
        self.sent_count = 0
        self.actors: list[NodeActor[Any]] = []
        self._random = random
        self._hop_s = hop_s
        self.slice_s = random.choice((0.0, 0.0, 1.0))
        """Steps take no virtual time, so a job is paused after each of them, or never."""
        self._around = around
        self._mailboxes: dict[int, Mailbox] = {}
        self._loops: dict[str, SimDispatcher] = {}
        self._dispatchers: list[SimDispatcher] = []

    def own_thread(self) -> SimDispatcher:
        """Return a new thread."""
        dispatcher = SimDispatcher(self)
        self._dispatchers.append(dispatcher)
        return dispatcher

    def loop(self, name: str) -> SimDispatcher:
        if name not in self._loops:
            self._loops[name] = self.own_thread()
        return self._loops[name]

    def spawn[**P, M](
        self,
        dispatcher: Dispatcher,
        make: Callable[Concatenate[Dispatcher, P], NodeActor[M]],
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> Address[M]:
        """Create an actor, with simulated sockets and a seeded source of randomness."""
        given: dict[str, Any] = dict(kwargs)
        assert isinstance(dispatcher, SimDispatcher), dispatcher
        if make is PeerTransportActor:
            return self._around.attach(dispatcher, **given)
        if make is ServeActor:
            given["make_engine"] = self._around.make_engine
        if make is ApplyActor:
            given["replace_store"] = self._around.installing(given["replace_store"])
        if "random" in given:
            given["random"] = self._random
        # Actors share a thread only if they asked for it by name.  All others get their own.
        place = dispatcher if dispatcher in self._loops.values() else self.own_thread()
        actor = make(place, *args, **given)
        self.actors.append(actor)
        place.start(actor)
        return self._around.address_of(actor)

    def crashed(self, actor: str, error: BaseException) -> None:
        self._around.crashed(actor, error)

    def retire(self) -> None:
        self._around.retired()

    def died(self) -> None:
        """Handle a crash of the process at a change of its disk."""
        self._around.died()

    def delivered(self, actor: NodeActor[Any]) -> None:
        """Handle the end of a delivery to *actor*."""
        self._around.delivered(actor)

    def wait(self, mailbox: Mailbox) -> None:
        """Register *mailbox*, which has messages now."""
        self._mailboxes[id(mailbox)] = mailbox
        self.schedule.wait(mailbox)

    def hop_s(self) -> float:
        """Return the delay of the next message."""
        return self._random.random() * self._hop_s if self._hop_s else 0.0

    def pause(self, length_s: float) -> None:
        """Suspend all threads for some time."""
        until_s = self.schedule.now_s + length_s
        for dispatcher in self._dispatchers:
            dispatcher.free_s = max(dispatcher.free_s, until_s)

    def hold_entries(self, length_s: float) -> None:
        """Apply nothing for some time while all else goes on, as during a long entry."""

        def release():
            held, self.held_entries = self.held_entries, None
            for inbox, envelope in held:
                inbox.put(envelope)

        self.held_entries = []
        self.schedule.after(length_s, release)

    def end(self) -> None:
        """Stop all deliveries."""
        self.alive = False
        self.schedule.forget(set(self._mailboxes))


class SimTicker:
    """Ticks in a member's own time, like daemon/process/ticker.py, and checks that idle actors miss nothing."""

    def __init__(self, host: SimHost, rate: float, period_s: float) -> None:
        self._host = host
        self._rate = rate
        self._period_s = period_s
        self._listeners: list[TickListener] = []

    def start(self) -> None:
        """Start to tick."""
        self._host.schedule.after(self._period_s / self._rate, self._tick)

    def listen(self, listener: Address[Tick]) -> None:
        self._listeners.append(TickListener(listener))

    def after(self, delay_s: float, delivery: AnyDelivery) -> None:
        self._host.schedule.after(delay_s / self._rate, delivery.send)

    def _tick(self) -> None:
        if not self._host.alive:
            return
        now_s = self._host.clock.monotonic_s()
        for listener in self._listeners:
            if listener.is_idle(now_s):
                inboxes = (actor.actor_inbox for actor in self._host.actors)
                next(inbox for inbox in inboxes if inbox.load is listener.load).expect_no_effect(Tick(now_s))
            else:
                listener.tick(now_s)
        self._host.schedule.after(self._period_s / self._rate, self._tick)
