"""The source of time: it sends Tick to its listeners, and delayed messages when they are due.

Ticks come from a timer of the actors' loop, so that one thread wakes up for them instead of two.  Delayed messages come
from a thread, so that the timers of extensions work while the loop is stalled.  The simulation has a ticker with the
same interface and virtual time.
"""

from __future__ import annotations

import heapq
import queue
import threading
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Protocol

from actcd.actors.messages.common import Tick

if TYPE_CHECKING:
    from actcd.actors.messages.common import Idle
    from actcd.actors.runtime.actor_stats import ActorStats
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.actors.runtime.loop_dispatcher import LoopDispatcher
    from actcd.core.clock import Clock


class Ticks(Protocol):
    """The interface of a ticker, with real or virtual time."""

    def listen(self, listener: Address[Tick]) -> None:
        """Send each tick to *listener* from now on, unless it is idle."""

    def after(self, delay_s: float, delivery: AnyDelivery) -> None:
        """Send *delivery* after *delay_s* seconds."""


class Ticker:
    """Ticks every *period_s* seconds, and sends delayed messages.  Its methods can be called on any thread."""

    def __init__(self, clock: Clock, period_s: float) -> None:
        self._clock = clock
        self.period_s = period_s
        self._listeners: list[TickListener] = []
        self._is_stopped = False
        self._asked: queue.Queue[tuple[float, AnyDelivery] | None] = queue.Queue()
        self._due: list[tuple[float, int, AnyDelivery]] = []
        self._order = 0
        self._thread = threading.Thread(target=self._send_delayed, name="Ticker")

    def start(self, dispatcher: LoopDispatcher) -> None:
        """Start to tick on the loop of *dispatcher*, which must have the same clock."""
        loop = dispatcher.loop
        due_s = loop.time() + self.period_s
        loop.call_soon_threadsafe(loop.call_at, due_s, self._tick, dispatcher, due_s)
        self._thread.start()

    def stop(self) -> None:
        """Stop, and wait for the thread.  Delayed messages are dropped."""
        self._is_stopped = True
        self._asked.put(None)
        self._thread.join()

    def listen(self, listener: Address[Tick]) -> None:
        """Send each tick to *listener* from now on, unless it is idle, or has not handled the previous one yet."""
        self._listeners = [*self._listeners, TickListener(listener)]

    def after(self, delay_s: float, delivery: AnyDelivery) -> None:
        """Send *delivery* after *delay_s* seconds."""
        self._asked.put((self._clock.monotonic_s() + delay_s, delivery))

    def _tick(self, dispatcher: LoopDispatcher, due_s: float) -> None:
        if self._is_stopped:
            return
        now_s = self._clock.monotonic_s()
        due_s += self.period_s
        if due_s <= now_s:
            # Missed ticks are skipped.  Raft counts ticks, so a burst of them after a pause would start an unnecessary
            # election.
            due_s = now_s + self.period_s
        dispatcher.loop.call_at(due_s, self._tick, dispatcher, due_s)
        dispatcher.run_and_drain(partial(self._send_ticks, now_s))

    def _send_ticks(self, now_s: float) -> None:
        for listener in self._listeners:
            listener.tick(now_s)

    def _send_delayed(self) -> None:
        while True:
            now_s = self._clock.monotonic_s()
            while self._due and self._due[0][0] <= now_s:
                heapq.heappop(self._due)[2].send()
            with suppress(queue.Empty):
                timeout_s = min(self._due[0][0] - now_s, threading.TIMEOUT_MAX) if self._due else None
                if (asked := self._asked.get(timeout=timeout_s)) is None:
                    return
                self._order += 1
                heapq.heappush(self._due, (asked[0], self._order, asked[1]))


class TickListener:
    """Decides which ticks one actor gets."""

    __slots__ = ("_address", "_idle_until_s", "_quiet_count", "_untaken", "load")

    def __init__(self, address: Address[Tick]) -> None:
        self._address = address
        self._untaken = False
        self._idle_until_s = -inf
        self.load: ActorStats | None = None
        """The actor's statistics, from its first `Idle` on."""
        self._quiet_count = -1
        """The actor's number of messages if it has handled only the last tick since that was sent."""

    def tick(self, now_s: float) -> None:
        """Send a tick, unless the actor is idle, or the previous one is still in its mailbox."""
        if not self._untaken and not self.is_idle(now_s):
            self._untaken, self._idle_until_s = True, -inf
            if self.load is not None:
                self._quiet_count = self.load.message_count + 1
            self._address.tell(Tick(now_s, self))

    def is_idle(self, now_s: float) -> bool:
        """Whether the actor was idle after its last tick, and has neither reached its time nor handled a message."""
        return now_s < self._idle_until_s and self.load is not None and self.load.message_count == self._quiet_count

    def tell(self, message: Idle | None) -> None:
        """Allow the next tick, or record that the actor is idle."""
        if message is None:
            self._untaken = False
        else:
            self._idle_until_s, self.load = message
