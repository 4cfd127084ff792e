"""The dispatcher of an actor with a thread of its own, which Pykka starts and runs.

Workers always have their own thread, because their jobs block. With `dispatcher: threads`, every actor that needs no
loop has one, too.
"""

from __future__ import annotations

from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, override

from actcd.actors.runtime.actor import Dispatcher, Mailbox, SchedulerTurn
from actcd.actors.runtime.actor_stats import ActorStats
from actcd.actors.runtime.scheduler import Scheduler

if TYPE_CHECKING:
    from collections.abc import Callable

    from pykka._envelope import Envelope

    from actcd.actors.runtime.actor import FatalHook, NodeActor


class ThreadMailbox(SimpleQueue["Envelope[Any]"], Mailbox):
    """An unbounded queue, which is faster than Pykka's. Only the actor's thread takes messages from it."""

    def __init__(self, load: ActorStats, now_s: Callable[[], float]) -> None:
        super().__init__()
        self._now_s = now_s
        self.load = load
        self._handled: Envelope[Any] | None = None
        self._handled_since_s = 0.0

    def get(self, block: bool = True, timeout: float | None = None) -> Envelope[Any]:
        """Wait for the oldest message, then remove and return it."""
        if self._handled is not None:
            # Pykka keeps the envelope until the next one arrives. Empty it, so that an idle worker keeps no data.
            self._handled.message = None
            self.load.busy_s += self._now_s() - self._handled_since_s
        envelope = self._handled = super().get(block, timeout)
        self._handled_since_s = self._now_s()
        self.load.message_count += 1
        self.load.batch_count += 1
        return envelope


class ThreadDispatcher(Dispatcher):
    """Runs one actor. The turns of its scheduler are messages, so long work alternates with the mailbox."""

    def __init__(self, fatal: FatalHook, now_s: Callable[[], float]) -> None:
        """*now_s* returns monotonic seconds."""
        self._now_s = now_s
        self._fatal = fatal
        self._inbox: ThreadMailbox | None = None
        self._scheduler = Scheduler(now_s, self._wake_scheduler)

    @property
    @override
    def fatal(self) -> FatalHook:
        return self._fatal

    @property
    @override
    def scheduler(self) -> Scheduler:
        return self._scheduler

    @override
    def make_mailbox(self, actor: NodeActor[Any]) -> Mailbox:
        assert self._inbox is None, "one actor"
        self._inbox = ThreadMailbox(ActorStats(type(actor)), self._now_s)
        return self._inbox

    @override
    def start(self, actor: NodeActor[Any]) -> None:
        actor.start_thread()

    def loads(self) -> list[tuple[ActorStats, int]]:
        """Return the statistics of the actor and the number of messages in its mailbox."""
        return [] if self._inbox is None else [(self._inbox.load, self._inbox.qsize())]

    def close(self) -> None:
        """Drop the unfinished jobs, and with them their views. Call it after the actor has stopped."""
        self._scheduler.cancel_all()

    def _wake_scheduler(self) -> None:
        assert self._inbox is not None
        self._inbox.tell(SchedulerTurn())
