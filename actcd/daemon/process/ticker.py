"""The thread that measures time: it sends Tick to its listeners, and delayed messages when they are due.

Actors have no timers of their own.  To get a message later, they pass a Delivery to the ticker.  The simulation has a
ticker with the same interface and virtual time.
"""

from __future__ import annotations

import heapq
import queue
import threading
from typing import TYPE_CHECKING, Protocol

from actcd.actors.messages.common import Tick

if TYPE_CHECKING:
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.clock import Clock


class Ticks(Protocol):
    """The interface of a ticker, with real or virtual time."""

    def listen(self, listener: Address[Tick]) -> None:
        """Send each tick to *listener* from now on."""

    def after(self, delay_s: float, delivery: AnyDelivery) -> None:
        """Send *delivery* after *delay_s* seconds."""


class Ticker:
    """Ticks every *period_s* seconds, and sends delayed messages.  Its methods can be called on any thread."""

    def __init__(self, clock: Clock, period_s: float) -> None:
        self._clock = clock
        self.period_s = period_s
        self._listeners: list[_Listener] = []
        self._asked: queue.Queue[tuple[float, AnyDelivery] | None] = queue.Queue()
        self._due: list[tuple[float, int, AnyDelivery]] = []
        self._order = 0
        self._thread = threading.Thread(target=self._run, name="Ticker")

    def start(self) -> None:
        """Start to tick."""
        self._thread.start()

    def stop(self) -> None:
        """Stop, and wait for the thread.  Delayed messages are dropped."""
        self._asked.put(None)
        self._thread.join()

    def listen(self, listener: Address[Tick]) -> None:
        """Send each tick to *listener* from now on, unless it has not handled the previous one yet."""
        self._listeners = [*self._listeners, _Listener(listener)]

    def after(self, delay_s: float, delivery: AnyDelivery) -> None:
        """Send *delivery* after *delay_s* seconds."""
        self._asked.put((self._clock.monotonic_s() + delay_s, delivery))

    def _run(self) -> None:
        next_tick_s = self._clock.monotonic_s() + self.period_s
        while True:
            now_s = self._clock.monotonic_s()
            until_s = min(next_tick_s, self._due[0][0]) if self._due else next_tick_s
            try:
                asked = self._asked.get(timeout=max(until_s - now_s, 0.0))
            except queue.Empty:
                pass
            else:
                if asked is None:
                    return
                self._order += 1
                heapq.heappush(self._due, (asked[0], self._order, asked[1]))
                continue
            now_s = self._clock.monotonic_s()
            # Ticks first, so that all actors know the time before any of them gets a delayed message.
            if next_tick_s <= now_s:
                # Missed ticks are skipped.  Raft counts ticks, so a burst of them after a pause would start an
                # unnecessary election.
                next_tick_s += self.period_s
                if next_tick_s <= now_s:
                    next_tick_s = now_s + self.period_s
                for listener in self._listeners:
                    listener.tick(now_s)
            while self._due and self._due[0][0] <= now_s:
                heapq.heappop(self._due)[2].send()


class _Listener:
    """A listener, and whether a tick is in its mailbox."""

    def __init__(self, address: Address[Tick]) -> None:
        self._address = address
        self._untaken = False

    def tick(self, now_s: float) -> None:
        """Send a tick, unless the previous one is still in the mailbox."""
        if not self._untaken:
            self._untaken = True
            self._address.tell(Tick(now_s, self))

    def tell(self, _taken: None) -> None:
        """Allow the next tick."""
        self._untaken = False
