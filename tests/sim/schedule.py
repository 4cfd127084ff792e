"""Virtual time, and the order of deliveries.

The schedule has the clock of the simulation, all future events, and the only source of randomness for the order of
deliveries.  Time stands still while any mailbox has a message that is due, and then jumps to the next event.  Each
mailbox keeps its order; the next mailbox is chosen at random.
"""

from __future__ import annotations

import heapq
import math
from collections import deque
from hashlib import blake2b
from typing import TYPE_CHECKING, Protocol

from actcd.testing.history.revisions import Failure

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

DELIVERIES_MAX = 800_000
"""More than any correct run needs.  It detects members that send each other messages endlessly."""


class Mailbox(Protocol):
    """A queue of messages for one receiver."""

    @property
    def due_s(self) -> float:
        """Earliest time at which the first message can be delivered."""

    def deliver(self) -> None:
        """Deliver the first message."""

    def empty(self) -> bool:
        """Whether there is no message that can still be delivered."""


class Trace:
    """The events of a run, as text for people and as a digest.  Equal digests mean equal runs."""

    def __init__(self, lines_max: int | None) -> None:
        self.lines: deque[str] = deque(maxlen=lines_max)
        self._digest = blake2b(digest_size=16)

    def note(self, now_s: float, who: str, what: str) -> None:
        """Add a line."""
        line = f"{now_s:11.6f} {who:<4} {what}"
        self.lines.append(line)
        self._digest.update(line.encode())

    def hexdigest(self) -> str:
        """Return the digest of all lines so far, including those that were dropped."""
        return self._digest.hexdigest()


class Schedule:
    """Runs the events of the simulation."""

    def __init__(self, random: Random, trace: Trace) -> None:
        self.now_s = 0.0
        self.spent_s = 0.0
        """Virtual time that the current delivery has taken so far.  Its messages are sent that much later."""
        self.deliveries = 0
        self._random = random
        self._trace = trace
        self._timed: list[tuple[float, int, Callable[[], None]]] = []
        self.timed_count = 0
        self._waiting: list[Mailbox] = []

    def after(self, delay_s: float, act: Callable[[], None]) -> None:
        """Call *act* in *delay_s* seconds."""
        self.timed_count += 1
        heapq.heappush(self._timed, (self.now_s + self.spent_s + delay_s, self.timed_count, act))

    def wait(self, mailbox: Mailbox) -> None:
        """Register *mailbox*, which was empty until now."""
        self._waiting.append(mailbox)

    def forget(self, mailboxes: set[int]) -> None:
        """Remove the mailboxes with these ids."""
        self._waiting = [mailbox for mailbox in self._waiting if id(mailbox) not in mailboxes]

    def note(self, who: str, what: str) -> None:
        """Add a line to the trace."""
        self._trace.note(self.now_s, who, what)

    def step(self) -> None:
        """Deliver one message, or advance the time to the next event."""
        now_s = self.now_s
        while self._timed and self._timed[0][0] <= now_s:
            self.spent_s = 0.0
            heapq.heappop(self._timed)[2]()
        waiting = self._waiting
        dues = [mailbox.due_s for mailbox in waiting]
        first_s = min(dues, default=math.inf)
        if first_s <= now_s:
            ready = [mailbox for mailbox, due_s in zip(waiting, dues, strict=True) if due_s <= now_s]
            mailbox = ready[self._random.randrange(len(ready))] if len(ready) > 1 else ready[0]
            self.spent_s = 0.0
            self.deliveries += 1
            if self.deliveries > DELIVERIES_MAX:
                raise Failure(f"still busy after {DELIVERIES_MAX} messages")
            waiting.remove(mailbox)
            mailbox.deliver()
            self.spent_s = 0.0
            # It may have been registered again, if it was empty and got a message.
            if not mailbox.empty() and mailbox not in self._waiting:
                self._waiting.append(mailbox)
            return
        if self._timed:
            first_s = min(first_s, self._timed[0][0])
        if first_s == math.inf:
            raise Failure("there are no more events: no ticker is active")
        self.now_s = first_s

    def run_until(self, end_s: float, done: Callable[[], bool] = lambda: False) -> bool:
        """Run until *end_s* or until *done* returns true; return its result.

        *done* is called every tenth of a second.
        """
        ask_s = self.now_s
        while self.now_s < end_s:
            if self.now_s >= ask_s:
                if done():
                    return True
                ask_s = self.now_s + 0.1
            self.step()
        return done()
