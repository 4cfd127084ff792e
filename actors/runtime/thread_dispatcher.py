"""The dispatcher of actors with a thread each, for work that blocks outside the GIL (syncs, files, passwords)."""

from __future__ import annotations

import threading
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

from actcd.actors.runtime.actor import Mailbox, deliver
from actcd.actors.runtime.actor_stats import ActorStats
from actcd.actors.runtime.scheduler import Scheduler, unsliced

if TYPE_CHECKING:
    from collections.abc import Callable

    from pykka._envelope import Envelope

    from actcd.actors.runtime.actor import FatalHook, M, NodeActor
    from actcd.actors.runtime.address import Address


class ThreadMailbox(SimpleQueue["Envelope[Any]"], Mailbox):
    """The mailbox of an actor with a thread of its own. The duration of messages is not measured."""

    def __init__(self, load: ActorStats) -> None:
        super().__init__()
        self.load = load

    def get(self, block: bool = True, timeout: float | None = None) -> Envelope[Any]:
        """Wait for the oldest message, then remove and return it."""
        envelope = super().get(block, timeout)
        self.load.message_count += 1
        self.load.batch_count += 1
        return envelope


class ThreadDispatcher:
    """Runs each actor on a thread of its own. Its queue is faster than Pykka's."""

    def __init__(self, fatal: FatalHook) -> None:
        self.fatal = fatal
        self._inboxes: list[ThreadMailbox] = []

    @property
    def scheduler(self) -> Scheduler:
        return unsliced()

    def make_mailbox(self, actor: NodeActor[Any]) -> Mailbox:
        """Return an unbounded queue."""
        inbox = ThreadMailbox(ActorStats(type(actor)))
        self._inboxes.append(inbox)
        return inbox

    def loads(self) -> list[tuple[ActorStats, int]]:
        """Return the statistics of each actor and the number of messages in its mailbox."""
        return [(inbox.load, inbox.qsize()) for inbox in self._inboxes]

    def run_and_drain(self, tell: Callable[[], None]) -> None:
        """Call *tell*. The threads of the receivers deliver its messages by themselves."""
        tell()

    def inline_ref(self, _address: Address[M]) -> Address[M] | None:
        """Return None, because no two actors share a thread."""
        return None

    def start(self, actor: NodeActor[Any]) -> None:
        """Start the actor's thread, named after its class."""
        threading.Thread(target=run, args=(actor,), name=type(actor).__name__).start()


def run(actor: NodeActor[Any]) -> None:
    """Run *actor* on the current thread.

    Pykka's own loop would keep the last message in memory until the next one arrives, with everything that an idle
    worker's last job has read.
    """
    actor._actor_loop_setup()  # noqa: SLF001 - replaces Pykka's loop
    while not actor.actor_stopped.is_set():
        deliver(actor, actor.actor_inbox.get())
    actor._actor_loop_teardown()  # noqa: SLF001
