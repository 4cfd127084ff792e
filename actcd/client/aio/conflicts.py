"""The pacing of updates and software transactions after conflicts, so that few attempts are wasted.

Clients know nothing of each other, so they pause for a random time.  The tasks of one client also line up for a key
on which they have met a conflict.  Neither is needed for correctness, so no wait is without a limit.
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
    from collections.abc import Awaitable, Callable

    from actcd.client.aio.caller import Caller
    from actcd.client.durations import Duration
    from actcd.client.items import Item

PAUSE_FACTORS: Final = (64, 256)
"""The longest pause after the first conflict and after each later one, in durations of an attempt."""
PAUSE_S_MAX: Final = 4.0
POLL_S_MAX: Final = 0.1
"""Longest time for which the first read after a pause is repeated."""
PATIENCE_S: Final = 1.0
"""Seconds by which an attempt may exceed twice the duration of earlier ones, before others stop waiting for it."""


class WaitingList:
    """The tasks that want to update one key.  Only the first makes an attempt."""

    def __init__(self) -> None:
        self.waiters: list[Signal] = []
        self.attempt_s_max = 0.0
        self.began_s = now()
        """When the attempt of the first task has begun, or will begin after its pause."""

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
        self.last_success = (b"", 0.0)
        """The key and the time of the client's last successful update."""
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
        self._poll_s = 0.0
        self._began_s = now()

    async def begin(self) -> None:
        """Wait behind the tasks that have lined up for the key."""
        if self._key in self._lists.by_key:
            await self._line_up(0.0)
            self._began_s = now()

    async def read_first(self, read: Callable[[], Awaitable[Item | None]]) -> Item | None:
        """Return the result of an attempt's first *read*, which after a pause is repeated until the key changes.

        A client that updates the key in a loop begins right after its last write.  It would nearly always beat an
        attempt that begins at a random time.
        """
        item = first = await read()
        if self._poll_s:
            until_s, self._poll_s = now() + self._poll_s, 0.0
            while item == first and now() < until_s:
                self._began_s = now()
                item = await read()
        return item

    async def after_conflict(self) -> None:
        """Wait until the next attempt has a fair chance; raises Closed."""
        attempt_s = now() - self._began_s
        # Without a place, the conflict was probably with the tasks on the list, and waiting for them is enough.
        if self._place is not None or not await self._line_up(attempt_s):
            await self._pause(attempt_s)
            self.end()
            await self._line_up(attempt_s)
        self._began_s = now()

    def succeed(self) -> None:
        """Record the success of the present attempt."""
        self._lists.last_success = (self._key, now())

    def end(self) -> None:
        """Let the next task begin."""
        if self._place is not None:
            self._lists.leave(self._key, *self._place[1:])
            self._place = None

    async def _pause(self, attempt_s: float) -> None:
        key, succeeded_s = self._lists.last_success
        if key == self._key and succeeded_s > self._began_s:  # the rival has the same client, and will line up
            return
        factor = PAUSE_FACTORS[min(self._conflicts_count, len(PAUSE_FACTORS) - 1)]
        self._conflicts_count += 1
        self._poll_s = min(2 * attempt_s, POLL_S_MAX)
        pause_s = (2 * jitter() - 1) * min(factor * attempt_s, PAUSE_S_MAX, self._limit_s)
        if self._place is not None and self._place[0].waiters[:1] == [self._place[1]]:
            self._place[0].began_s = now() + pause_s
        await self._caller.pause(pause_s, math.inf)

    async def _line_up(self, attempt_s: float) -> bool:
        """Join the key's list, and return whether this task has waited for others.

        A task that is on a list already has been called by its own function, and would wait for itself.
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
