"""The dispatcher of actors on an asyncio loop: by default all of the hot path, or one actor with sockets.

Measurements on two cores show that under the GIL, a second busy Python thread adds switches between threads, not speed.
Messages are stored directly in the mailbox. Only requests that need a reply are wrapped in Pykka's envelope.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import threading
from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from pykka._envelope import Envelope
from pykka.messages import _ActorStop

from actcd.actors.messages.common import Barrier, Tick
from actcd.actors.runtime.actor import StartupProbe, deliver, mark_stopped, set_up
from actcd.actors.runtime.actor_stats import ActorStats
from actcd.actors.runtime.loop_errors import handle_loop_error
from actcd.actors.runtime.message_trace import MessageTrace
from actcd.actors.runtime.scheduler import Scheduler
from actcd.net import supervision
from actcd.net.selector import new_selector

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.actor import FatalHook, Mailbox, NodeActor
    from actcd.actors.runtime.address import Address

DRAIN_MAX_S = 0.002
"""Maximum time for which mailboxes are drained before the loop polls its sockets, so that no actor can starve them.

Python's switch interval is added, which is 5 ms in a member embedded in another program. A thread that waits for the
GIL requests it only if it was not released for this interval, and polling the sockets releases it for too short a time
to take it."""

SOCKET_TURNS_MAX: Final = 4
"""Maximum number of turns for the sockets between two full drains. They end early once they take as long as a drain.

asyncio needs four turns from accepting a connection to reading it, and a health probe would wait for a drain in each.
Only their processor time counts, because on an overloaded machine one wait for a processor would end them.
"""

CANCEL_TIMEOUT_S: Final = 1.0
"""Maximum time that a closing loop waits for cancelled coroutines. They normally need a few turns."""

APART: Final = frozenset({Barrier, Envelope, StartupProbe, Tick, _ActorStop})
"""Messages that are delivered through Pykka's hooks. All others go directly to the actor's handle."""

_thread_id: Final = threading.get_ident


class LoopMailbox:
    """The mailbox of an actor on a shared loop."""

    __slots__ = ("_dispatcher", "actor", "handle", "load", "queue", "scheduled")

    def __init__(self, dispatcher: LoopDispatcher, actor: NodeActor[Any]) -> None:
        self._dispatcher = dispatcher
        self.actor = actor
        self.load = ActorStats(type(actor))
        self.queue: deque[Any] = deque()
        """Messages, or envelopes for those that need a reply."""
        self.scheduled = False
        self.handle: Callable[[Any], None] | None = None
        """Processes messages. None until the actor's setup has run."""

    def tell(self, message: Any, /) -> None:
        """Append a message. Thread-safe."""
        trace = self._dispatcher.trace
        if trace is not None and self._dispatcher.is_current:
            trace.count(self.load, message)
        # The message is appended before the flag is read, and the drain clears the flag before it takes messages, so
        # none is missed in a race.
        self.queue.append(message)
        if not self.scheduled:
            self.scheduled = True
            self._dispatcher.schedule(self)

    def put(self, envelope: Envelope[Any], /) -> None:
        """Append an envelope. Thread-safe."""
        self.tell(envelope)

    def get(self) -> Envelope[Any]:
        """Remove and return the oldest message in an envelope.

        Raises IndexError if there is none; Pykka calls empty first.
        """
        return enveloped(self.queue.popleft())

    def empty(self) -> bool:
        """Whether the mailbox is empty."""
        return not self.queue

    def set_up(self) -> None:
        """Run the actor's setup."""
        set_up(self.actor)
        self.renew_handle()

    def deliver(self, message: Any) -> Callable[[Any], None]:
        """Deliver a message through Pykka's hooks, and return the function for the next ones."""
        trace = self._dispatcher.trace
        if trace is None:
            deliver(self.actor, enveloped(message))
        else:
            trace.run_as(self.load, partial(deliver, self.actor, enveloped(message)))
        return self.renew_handle()

    def fail(self) -> None:
        """Drop all further messages: the actor has crashed."""
        mark_stopped(self.actor)
        self.handle = dropped
        self.scheduled = True

    def renew_handle(self) -> Callable[[Any], None]:
        """Update the function that processes messages: the actor's handle, with tracing if active."""
        trace = self._dispatcher.trace
        handle: Callable[[Any], None] = self.actor.handle
        if self.actor.actor_stopped.is_set():
            handle = dropped
        elif trace is not None:
            handle = trace.traced(self.load, handle)
        self.handle = handle
        return handle


class InlineRef:
    """The address of an actor with the same dispatcher.

    tell() returns after the actor has handled the message and all earlier ones.
    """

    __slots__ = ("_dispatcher", "_inbox")

    def __init__(self, dispatcher: LoopDispatcher, inbox: LoopMailbox) -> None:
        self._dispatcher = dispatcher
        self._inbox = inbox

    def tell(self, message: Any, /) -> None:
        """Append and deliver the message. Before the actor's setup, only append it."""
        inbox = self._inbox
        if inbox.handle is None:
            inbox.tell(message)
        else:
            trace = self._dispatcher.trace
            if trace is not None:
                trace.count(inbox.load, message)
            inbox.queue.append(message)
            self._dispatcher.hand_over(inbox)


class LoopDispatcher:
    """One thread with one asyncio loop for its actors and their sockets.

    One callback of the loop drains all mailboxes, so a chain of messages among its actors needs no further
    iteration of the loop.
    """

    def __init__(
        self,
        fatal: FatalHook,
        name: str,
        now_s: Callable[[], float] | None = None,
        processor_s: Callable[[], float] | None = None,
        supervisor: supervision.Supervisor | None = None,
    ) -> None:
        """*now_s* replaces the loop's monotonic clock, because calling it directly is faster.

        *processor_s* returns the processor time of the calling thread. Without it, the loop's clock is used.
        Without a *supervisor*, the exceptions of single calls are fatal, too.
        """
        self.fatal = fatal
        self.loop: asyncio.AbstractEventLoop = asyncio.SelectorEventLoop(new_selector())
        self.loop.set_exception_handler(partial(handle_loop_error, partial(fatal, name)))
        self._supervisor = supervisor or partial(fatal, name)
        if now_s is not None:
            self.loop.time = now_s  # type: ignore[method-assign]
        self._processor_s: Callable[[], float] = processor_s or self.loop.time
        self.scheduler = Scheduler(self.loop.time, self._wake_scheduler)
        self._ready: deque[LoopMailbox] = deque()
        self._inboxes: list[LoopMailbox] = []
        self._scheduled = False
        self._woken = False
        """Whether another thread has scheduled a drain that has not started yet. Cleared before the mailboxes are
        read."""
        self._draining = False
        self._yielding = False
        """Whether a drain has used up its time. No other one runs until the sockets have had their turns."""
        self._handed_over_s = 0.0
        self.trace: MessageTrace | None = None
        """Counts messages while tracing is active."""
        self._drain_s = DRAIN_MAX_S + sys.getswitchinterval()
        self._thread_id = 0
        self._runner = threading.Thread(target=self._run_loop, name=name)
        self._runner.start()

    def make_mailbox(self, actor: NodeActor[Any]) -> Mailbox:
        """Return a mailbox that wakes the loop."""
        inbox = LoopMailbox(self, actor)
        self._inboxes.append(inbox)
        return inbox

    def __contains__(self, inbox: object) -> bool:
        """Whether the mailbox belongs to an actor of this dispatcher."""
        return inbox in self._inboxes

    def loads(self) -> list[tuple[ActorStats, int]]:
        """Return the statistics of each actor and the number of messages in its mailbox."""
        return [(inbox.load, len(inbox.queue)) for inbox in self._inboxes]

    @property
    def is_current(self) -> bool:
        """Whether the caller runs on this loop's thread."""
        return _thread_id() == self._thread_id

    def traced(self) -> MessageTrace:
        """Return the trace of messages between the actors, and keep tracing active. Call it on the loop's thread."""
        if self.trace is None:
            self.trace = MessageTrace(self.loop.time, self._end_trace)
            self._renew_handles()
        self.trace.prolong()
        return self.trace

    def _end_trace(self) -> None:
        self.trace = None
        self._renew_handles()

    def _renew_handles(self) -> None:
        for inbox in self._inboxes:
            if inbox.handle is not None:
                inbox.renew_handle()

    def start(self, actor: NodeActor[Any]) -> None:
        """Let the loop run the actor's setup, before it delivers any message to it."""
        # Use the mailbox, because a drain that is in progress may reach the actor's first message at any time.
        inbox = actor.actor_inbox
        assert isinstance(inbox, LoopMailbox), inbox
        inbox.scheduled = True
        self.schedule(inbox)

    def schedule(self, inbox: LoopMailbox) -> None:
        """Schedule the delivery of the messages in *inbox*."""
        self._ready.append(inbox)
        if _thread_id() != self._thread_id:
            if self._woken:
                return  # an earlier message has woken the loop; each wake-up is a system call, and ticks come in dozens
            self._woken = True
            # A closed loop has no actors left. Messages to them are dropped, as Pykka does.
            with contextlib.suppress(RuntimeError):
                self.loop.call_soon_threadsafe(self._drain)
        elif not self._draining and not self._scheduled:
            self._scheduled = True
            self.loop.call_soon(self._drain)

    def run_and_drain(self, tell: Callable[[], None]) -> None:
        """Call *tell*, and deliver its messages to actors of this dispatcher in this turn, if that has time left."""
        if self.trace is not None:
            tell = self.trace.settling(tell)
        # Actors must not run within a call, whose boundary would contain their exceptions.
        is_in_call = supervision.owner() is not None
        if is_in_call or self._draining or self._yielding or _thread_id() != self._thread_id:
            tell()
            return
        self._draining = True  # prevents the messages from scheduling another drain
        try:
            tell()
        finally:
            self._drain()

    def inline_ref[M](self, address: Address[M]) -> Address[M] | None:
        """Return an address that delivers immediately, within the current message; None for actors of other loops."""
        inbox = getattr(address, "actor_inbox", None)
        return InlineRef(self, inbox) if inbox in self._inboxes else None

    def hand_over(self, inbox: LoopMailbox) -> None:
        """Deliver all messages in *inbox* while another actor's message is being handled. Runs on the loop's thread."""
        now_s = self.loop.time
        began_s = now_s()
        self._deliver(inbox)
        took_s = now_s() - began_s
        inbox.load.busy_s += took_s
        self._handed_over_s += took_s

    def close(self) -> None:
        """Stop the loop after its actors have stopped, and wait for the thread. Can be called repeatedly."""
        with contextlib.suppress(RuntimeError):  # closed already
            self.loop.call_soon_threadsafe(self.loop.stop)
        self._runner.join()

    def _run_loop(self) -> None:
        self._thread_id = _thread_id()
        asyncio.set_event_loop(self.loop)
        supervision.set_supervisor(self._supervisor)
        try:
            self.loop.run_forever()
        except BaseException as error:  # noqa: BLE001 - without its loop, the process would live on and never respond
            self.fatal(self._runner.name, error)
        finally:
            self.scheduler.cancel_all()
            self._cancel_tasks()
            self.loop.run_until_complete(self.loop.shutdown_asyncgens())
            self.loop.close()

    def _cancel_tasks(self) -> None:
        """Let the remaining coroutines close their sockets, because a program that embeds a member lives on."""
        tasks = asyncio.all_tasks(self.loop)
        for task in tasks:
            task.cancel()
        if tasks:
            self.loop.run_until_complete(asyncio.wait(tasks, timeout=CANCEL_TIMEOUT_S))

    def _wake_scheduler(self) -> None:
        self.loop.call_soon(self.run_and_drain, self._run_jobs)

    def _run_jobs(self) -> None:
        try:
            self.scheduler.turn()
        except Exception as error:  # noqa: BLE001 - the process is ending
            self.scheduler.cancel_all()
            self.fatal(type(self.scheduler).__name__, error)
        self._handed_over_s = 0.0

    def _resume(self, turns_count: int, latest_s: float) -> None:
        if turns_count and self._processor_s() < latest_s:
            self.loop.call_soon(self._resume, turns_count - 1, latest_s)
            return
        self._yielding = False
        self._drain()

    def _drain(self) -> None:
        if self._yielding:
            return
        ready = self._ready
        self._scheduled = self._woken = False
        self._draining = True
        now_s = self.loop.time
        began_s = now_s()
        until_s = began_s + self._drain_s
        while ready:
            if began_s > until_s:
                self._scheduled = self._yielding = True
                self.loop.call_soon(self._resume, SOCKET_TURNS_MAX, self._processor_s() + self._drain_s)
                break
            inbox = ready.popleft()
            inbox.scheduled = False
            if inbox.handle is None:
                inbox.set_up()
            if not inbox.queue:
                continue  # an earlier delivery has already handled its messages
            self._deliver(inbox)
            ended_s = now_s()
            inbox.load.busy_s += ended_s - began_s - self._handed_over_s
            self._handed_over_s = 0.0
            began_s = ended_s
        self._draining = False

    def _deliver(self, inbox: LoopMailbox) -> None:
        """Deliver the messages that are in *inbox* now, but not those that arrive during the delivery."""
        handle = inbox.handle
        assert handle is not None, "not set up yet"
        queue = inbox.queue
        count = len(queue)
        try:
            left = count
            while left:  # faster than a range, because most counts are 1
                left -= 1
                message = queue.popleft()
                if type(message) in APART:
                    handle = inbox.deliver(message)
                else:
                    handle(message)
        except Exception as error:  # noqa: BLE001 - the process is ending; until then the others here go on
            self.fatal(type(inbox.actor).__name__, error)
            inbox.fail()
            self._ready.append(inbox)  # so that the remaining requests receive an error
        load = inbox.load
        load.message_count += count
        load.batch_count += 1


def dropped(_message: object) -> None:
    """Drop a message to an actor that has stopped."""


def enveloped(message: Any) -> Envelope[Any]:
    """Return *message* in the envelope that Pykka expects."""
    return message if type(message) is Envelope else Envelope(message)
