"""The base class of all actors: typed messages, and an unexpected exception ends the process.

Pykka alone keeps an actor running in a half-changed state after an exception in an ask, does not call on_failure for
one in on_start, and ignores one in on_stop. Therefore all three hooks run under one guard here. Any exception that
escapes ends the process, because recovery from disk is the only repair path.

The actors are not in Pykka's registry. It belongs to the whole process, and a program that embeds a member may stop all
actors in it, or send them a broadcast.

An actor does not know whether messages are delivered by a thread of its own, a shared loop or a simulator. Its
dispatcher decides: see loop_dispatcher.py and thread_dispatcher.py. docs/internals/library-internals.md lists the
private names of Pykka that they use.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any, ClassVar, Protocol, Self, cast

import pykka
from pykka._envelope import Envelope  # Pykka does not export this class
from pykka.messages import _ActorStop

from actcd.actors.messages.common import Barrier, Idle, Tick
from actcd.actors.runtime.scheduler import Scheduler, unsliced

if TYPE_CHECKING:
    from actcd.actors.runtime.actor_stats import ActorStats
    from actcd.actors.runtime.address import Address


FatalHook = Callable[[str, BaseException], None]
"""Called with the name of the crashed actor and the exception. It returns, and the main thread ends the process
soon."""


class Mailbox(Protocol):
    """The mailbox of an actor: Pykka's interface, and a method that avoids its envelopes."""

    def put(self, envelope: Envelope[Any], /) -> None:
        """Append an envelope. Thread-safe."""

    def tell(self, message: Any, /) -> None:  # each actor has its own message types
        """Append a message that needs no reply. Thread-safe. The mailbox decides whether it needs an envelope."""
        self.put(Envelope(message))

    def get(self) -> Envelope[Any]:
        """Remove and return the oldest envelope."""

    def empty(self) -> bool:
        """Whether the mailbox is empty."""


class _CountingMailbox(Protocol):
    """The mailbox of a built-in actor. Only these get ticks."""

    load: ActorStats


class Dispatcher(Protocol):
    """Creates the mailbox of an actor, and delivers its messages on a thread."""

    @property
    def fatal(self) -> FatalHook:
        """The function to call when an actor crashes."""

    @property
    def scheduler(self) -> Scheduler:
        """Runs the long work of its actors on their thread. By default, a job blocks that thread until it ends."""
        return unsliced()

    def make_mailbox(self, actor: NodeActor[Any]) -> Mailbox:
        """Return the mailbox of *actor*, whose constructor is still running."""

    def run_and_drain(self, tell: Callable[[], None]) -> None:
        """Call *tell*. Its messages to actors on the calling thread are delivered before this method returns."""
        tell()

    def inline_ref[M](self, _address: Address[M], /) -> Address[M] | None:
        """Return an address whose tell() handles the message before it returns; None for actors on other threads.

        For use by actors of this dispatcher, except for messages to themselves.
        """
        return None

    def start(self, actor: NodeActor[Any]) -> None:
        """Run the actor's setup, then deliver its messages until it has stopped."""


class StartupProbe:
    """Sent with ask after the start. The reply shows that setup has finished."""


class SchedulerTurn:
    """Sent by the dispatcher of an actor with a thread of its own: continue the actor's long work."""


class NodeRef[M](pykka.ActorRef[Any]):
    """The address of an actor. Messages to a stopped actor are dropped.

    Pykka's own reference raises an error in the sender. Actors stop one by one while replies are still in transit, and
    a late reply must not crash its sender.
    """

    if TYPE_CHECKING:

        def tell(self, message: M | Barrier) -> None:
            """Typed, so that an actor cannot subscribe to messages that are not in its union."""

    def __init__(self, actor: NodeActor[M]) -> None:
        super().__init__(actor)
        self.tell = actor.actor_inbox.tell  # type: ignore[assignment, method-assign]


class NodeActor[M](pykka.ThreadingActor):
    """Base class of all actors. Subclasses implement setup, handle and teardown, which run under one guard."""

    needs_loop: ClassVar[bool] = False
    """Whether the actor uses the running asyncio loop, for sockets or other descriptors."""
    starts_threads: ClassVar[bool] = False
    """Whether the actor starts threads for the code of users, which inherit its CPUs and its scheduling class."""
    use_daemon_thread = True  # the member stops its actors; they must not keep a program from reaching its exit

    @classmethod
    def start(cls, *args: Any, **kwargs: Any) -> pykka.ActorRef[Self]:
        """Create and start an actor, without registering it."""
        actor = cls(*args, **kwargs)
        actor._start_actor_loop()
        return actor.actor_ref

    def __init__(self, dispatcher: Dispatcher, /) -> None:
        self._dispatcher = dispatcher
        super().__init__()
        self.actor_ref = NodeRef(self)

    def setup(self) -> None:
        """Prepare the actor before the first message. Runs on the actor's thread."""

    @abstractmethod
    def handle(self, message: M) -> None:
        """Process *message* on the actor's thread. An exception ends the process."""

    def teardown(self) -> None:
        """Clean up after the last message. Runs on the actor's thread."""

    def idle_until_s(self) -> float:
        """Return the time before which a tick would have no effect in the present state. Called after each tick.

        By default, the actor gets every tick. It must if its sockets or callbacks change its state without a message.
        """
        return -inf

    def on_start(self) -> None:
        """Run setup. Called by Pykka."""
        self._guard(self.setup)

    def on_stop(self) -> None:
        """Run teardown. Called by Pykka."""
        self._guard(self.teardown)

    def on_receive(self, message: Any) -> None:  # Pykka's signature
        """Pass *message* to handle. Called by Pykka."""
        kind = type(message)
        if kind is StartupProbe:
            return
        try:
            if kind is Tick and message.taken is not None:
                self._take_tick(message, message.taken)
            elif kind is SchedulerTurn:
                self._dispatcher.scheduler.turn()
            elif kind is Barrier:
                message.after.send()
            else:
                self.handle(message)
        except Exception as error:
            self._dispatcher.fatal(type(self).__name__, error)
            raise
        except SystemExit as error:  # Pykka would stop all actors of the program
            self._dispatcher.fatal(type(self).__name__, error)
            raise RuntimeError(error) from error

    def _take_tick(self, tick: Any, ticker: Address[Idle | None]) -> None:
        ticker.tell(None)
        self.handle(tick)
        until_s = self.idle_until_s()
        if until_s > tick.now_s and not any(self._dispatcher.scheduler.counts):  # long work ends without a message
            ticker.tell(Idle(until_s, cast("_CountingMailbox", self.actor_inbox).load))

    def _guard(self, step: Callable[[], None]) -> None:
        try:
            step()
        except Exception as error:
            self._dispatcher.fatal(type(self).__name__, error)
            raise
        except SystemExit as error:  # it would end the thread silently
            self._dispatcher.fatal(type(self).__name__, error)
            raise RuntimeError(error) from error

    actor_inbox: Mailbox
    actor_ref: NodeRef[M] = cast("NodeRef[M]", None)
    """The address of this actor. An attribute, because Pykka's property costs an additional call for each message that
    an actor sends to itself."""

    def _create_actor_inbox(self) -> Mailbox:  # type: ignore[override]  # static in Pykka, which calls it on self
        return self._dispatcher.make_mailbox(self)

    def _handle_failure(self, *_exception: object) -> None:
        """End the thread without Pykka's own log of the stack. The fatal hook has reported the exception."""
        mark_stopped(self)

    def _start_actor_loop(self) -> None:
        self._dispatcher.start(self)

    def start_thread(self) -> None:
        """Let Pykka run this actor on a thread of its own. For dispatchers."""
        super()._start_actor_loop()


def set_up(actor: NodeActor[Any]) -> None:
    """Run the setup of *actor*, as Pykka's loop would."""
    try:
        actor.on_start()
    except Exception:  # noqa: BLE001 - NodeActor has called the fatal hook
        mark_stopped(actor)


def deliver(actor: NodeActor[Any], envelope: Envelope[Any]) -> None:
    """Deliver one message to *actor*, as Pykka's loop would."""
    if actor.actor_stopped.is_set():
        if envelope.reply_to is not None:
            envelope.reply_to.set_exception((pykka.ActorDeadError, pykka.ActorDeadError(str(actor)), None))
        return
    try:
        if type(envelope.message) is _ActorStop:
            mark_stopped(actor)
            with suppress(Exception):  # NodeActor has called the fatal hook
                actor.on_stop()
        else:
            actor.on_receive(envelope.message)
    except Exception:  # noqa: BLE001 - NodeActor has called the fatal hook; a caller of ask() must not hang
        if envelope.reply_to is None:
            mark_stopped(actor)
            return
        envelope.reply_to.set_exception()
    else:
        if envelope.reply_to is not None:
            envelope.reply_to.set(None)


def mark_stopped(actor: NodeActor[Any]) -> None:
    """Deliver no more messages to *actor*, which has crashed or stops."""
    actor.actor_stopped.set()
