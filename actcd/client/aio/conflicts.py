"""The pacing of updates and software transactions after conflicts, so that few attempts are wasted.

The tasks of one client line up for a key on which they have met a conflict.  Clients know nothing of each other, so
they pause for a random time, but only after every second conflict: most are single, and the attempt right after one has
the best chance.  Neither is needed for correctness, so no wait is without a limit.
"""

from __future__ import annotations

import math
import threading
from typing import TYPE_CHECKING, Final

from actcd.client.drivers.aio import Signal, current, now
from actcd.client.drivers.system import jitter
from actcd.client.durations import seconds_of
from actcd.client.forks import note_fork, notice_fork

if TYPE_CHECKING:
    from actcd.client.aio.caller import Caller
    from actcd.client.durations import Duration

PAUSE_FACTORS: Final = (2, 16, 64, 64, 64)
"""The longest of each pause, in durations of an attempt.  An update that has lost more often makes none."""
PAUSE_S_MAX: Final = 1.0
PATIENCE_S: Final = 1.0
"""Tasks wait for the first one on a list for two of the longest attempts so far, and this many seconds more."""


class WaitingList:
    """The tasks that want to update one key.  Only the first makes an attempt."""

    def __init__(self) -> None:
        self.waiters: list[Signal] = []
        self.attempt_s_max = 0.0
        self.began_s = now()
        """When the first task has reached the head of the list.  It makes at most two attempts there."""

    @property
    def overdue_s(self) -> float:
        """The time at which the others stop waiting, because the first task may be waiting for one of them."""
        return self.began_s + 2 * self.attempt_s_max + PATIENCE_S


class WaitingLists:
    """The waiting lists of one client.  A key has one only from a conflict until no task waits any more."""

    def __init__(self) -> None:
        self.after_fork()
        note_fork(self)

    def after_fork(self) -> None:
        """Forget the parent's tasks."""
        self.by_key: dict[bytes, WaitingList] = {}
        self.tasks: set[object] = set()
        """The tasks on any list."""
        self._lock = threading.RLock()

    def join(self, key: bytes, waiter: Signal) -> WaitingList:
        """Add the calling task at the end of the list of *key*, and return that list."""
        with self._lock:
            waiting = self.by_key.setdefault(key, WaitingList())
            waiting.waiters.append(waiter)
            self.tasks.add(current())
        return waiting

    def leave(self, key: bytes, waiter: Signal, task: object) -> None:
        """Remove *waiter*, and wake the next one if it was the first."""
        notice_fork()
        with self._lock:
            self.tasks.discard(task)
            waiting = self.by_key.get(key)
            if waiting is None or waiter not in waiting.waiters:
                return
            was_first = waiting.waiters[0] is waiter
            waiting.waiters.remove(waiter)
            if not waiting.waiters:
                del self.by_key[key]
            elif was_first:
                waiting.began_s = now()
                waiting.waiters[0].set()


class Attempts:
    """The attempts of one update of *key*, or of one transaction, whose keys are not known beforehand."""

    def __init__(self, caller: Caller, lists: WaitingLists, key: bytes = b"", timeout: Duration | None = None) -> None:
        """*timeout* limits each wait and each pause."""
        self._caller = caller
        self._lists = lists
        self._key = key
        self._limit_s = math.inf if timeout is None else seconds_of(timeout)
        self._place: tuple[WaitingList, Signal, object] | None = None
        self._conflicts_count = 0
        self._began_s = now()

    async def begin(self) -> None:
        """Wait behind the tasks that have lined up for the key."""
        if self._key in self._lists.by_key:
            await self._line_up(0.0)
            self._began_s = now()

    async def after_conflict(self) -> bool:
        """Wait until the next attempt has a fair chance, and return whether there was a wait; raises Closed."""
        attempt_s, has_waited = now() - self._began_s, False
        pauses_count, is_second = divmod(self._conflicts_count, 2)
        self._conflicts_count += 1
        if is_second:
            self.end()
            if has_waited := pauses_count < len(PAUSE_FACTORS):
                longest_s = min(PAUSE_FACTORS[pauses_count] * attempt_s, PAUSE_S_MAX, self._limit_s)
                await self._caller.pause((2 * jitter() - 1) * longest_s, math.inf)
        has_waited |= await self._line_up(attempt_s)
        self._began_s = now()
        return has_waited

    def end(self) -> None:
        """Let the next task begin."""
        if self._place is not None:
            self._lists.leave(self._key, *self._place[1:])
            self._place = None

    async def _line_up(self, attempt_s: float) -> bool:
        """Join the key's list, and return whether this task has waited for others.

        A task that is on a list keeps its place.  If its own function has called it, it would wait for itself.
        """
        notice_fork()
        if not self._key or current() in self._lists.tasks:
            return False
        waiter, deadline_s = Signal(), now() + self._limit_s
        waiting = self._lists.join(self._key, waiter)
        self._place = (waiting, waiter, current())
        waiting.attempt_s_max = max(waiting.attempt_s_max, attempt_s)
        has_waited = False
        while waiting.waiters[0] is not waiter and (left_s := min(waiting.overdue_s, deadline_s) - now()) > 0:
            await waiter.wait(0, left_s)
            has_waited = True
        return has_waited
