"""Runs the actors of a writer on threads, and sends their delayed messages."""

from __future__ import annotations

import heapq
import threading
import time
from itertools import count
from typing import TYPE_CHECKING, Any, override

from actcd.actors.runtime.actor import Dispatcher, deliver, set_up
from actcd.actors.runtime.actor_stats import ActorStats
from actcd.actors.runtime.thread_dispatcher import ThreadMailbox

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.actor import FatalHook, Mailbox, NodeActor, NodeRef
    from actcd.actors.runtime.address import Address


class ThreadHost(Dispatcher):
    """Its threads are daemons, so that a request that hangs does not keep the process alive."""

    def __init__(self, fatal: FatalHook) -> None:
        self._fatal = fatal
        self._changed = threading.Condition()
        self._due: list[tuple[float, int, Address[Any], object]] = []
        self._order = count()
        self._actors: dict[threading.Thread, NodeRef[Any]] = {}
        self._is_closed = False
        threading.Thread(target=self._send_due, name="archive-timer", daemon=True).start()

    @property
    @override
    def fatal(self) -> FatalHook:
        return self._fatal

    def spawn(self, make: Callable[..., NodeActor[Any]], *arguments: object) -> NodeRef[Any]:
        """Start the actor that *make* returns for this dispatcher and *arguments*."""
        actor = make(self, *arguments)
        self.start(actor)
        return actor.actor_ref

    def later(self, delay_s: float, to: Address[Any], message: object) -> None:
        """Send *message* after *delay_s*."""
        with self._changed:
            heapq.heappush(self._due, (time.monotonic() + delay_s, next(self._order), to, message))
            self._changed.notify()

    def close(self, timeout_s: float) -> None:
        """Stop all actors, and wait at most *timeout_s* for them."""
        with self._changed:
            self._is_closed = True
            self._changed.notify()
            actors = dict(self._actors)
        until_s = time.monotonic() + timeout_s
        for actor in actors.values():
            actor.stop(block=False)
        for thread in actors:
            thread.join(max(until_s - time.monotonic(), 0))

    @override
    def make_mailbox(self, actor: NodeActor[Any]) -> Mailbox:
        return ThreadMailbox(ActorStats(type(actor)), time.monotonic)

    @override
    def start(self, actor: NodeActor[Any]) -> None:
        thread = threading.Thread(target=_run, args=(actor,), name=type(actor).__name__, daemon=True)
        with self._changed:
            self._actors = {each: ref for each, ref in self._actors.items() if each.is_alive()}
            self._actors[thread] = actor.actor_ref
            thread.start()

    def _send_due(self) -> None:
        with self._changed:
            while not self._is_closed:
                wait_s = self._due[0][0] - time.monotonic() if self._due else None
                if wait_s is None or wait_s > 0:
                    self._changed.wait(wait_s)
                else:
                    *_, to, message = heapq.heappop(self._due)
                    to.tell(message)


def _run(actor: NodeActor[Any]) -> None:
    set_up(actor)
    while not actor.actor_stopped.is_set() or not actor.actor_inbox.empty():
        deliver(actor, actor.actor_inbox.get())
