"""Shares an extension's thread among the users whose writes it checks. It has no clock and no thread of its own."""

from __future__ import annotations

from collections import deque
from heapq import heappop, heappush
from itertools import count
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


class FairShare:
    """The next step is that of the user who has had the least time. A user's own work is done in order."""

    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._work: dict[str, deque[Iterator[None]]] = {}
        self._queue: list[tuple[float, int, str]] = []
        """A heap of the users in _work, by their time. One without work stays until the others have had as much."""
        self._order = count()
        self._level_s = 0.0
        """The time of the user who had the last step. A new user begins there."""

    def __bool__(self) -> bool:
        return bool(self._queue)

    def add(self, user: str, steps: Iterator[None]) -> None:
        if user not in self._work:
            self._work[user] = deque()
            heappush(self._queue, (self._level_s, next(self._order), user))
        self._work[user].append(steps)

    def run(self, slice_s: float) -> None:
        """Take steps until *slice_s* is over, or nothing is left."""
        end_s = (now_s := self._now_s()) + slice_s
        while self._queue and now_s < end_s:
            self._level_s, _, user = heappop(self._queue)
            work = self._work[user]
            if not work:
                del self._work[user]
                continue
            try:
                next(work[0])
            except StopIteration:
                work.popleft()
            began_s, now_s = now_s, self._now_s()
            heappush(self._queue, (self._level_s + now_s - began_s, next(self._order), user))
