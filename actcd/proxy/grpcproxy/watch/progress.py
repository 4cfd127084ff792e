"""When to send a progress request to the member, and which clients wait for its response.  Pure.

One request is in flight at a time, for all clients that had asked before it.
"""

from __future__ import annotations

import math
from typing import Final

RETRY_S: Final = 0.2
"""A member drops the request while any watcher of the stream reads history, so it is repeated after this time."""


class ProgressRounds:
    """Clients are known by the numbers of their streams."""

    def __init__(self) -> None:
        self.waiting: Final[set[int]] = set()
        """Clients that need the next request."""
        self._asking: set[int] = set()
        self._sent_s = 0.0
        self._is_in_flight = False

    def is_due(self, now_s: float, interval_s: float) -> bool:
        """Whether to send a request now.  Without waiting clients, one is due every *interval_s*."""
        if self.waiting or self._asking:
            interval_s = RETRY_S if self._is_in_flight else 0.0
        return now_s >= self._sent_s + interval_s

    def begin(self, now_s: float) -> None:
        self._sent_s, self._is_in_flight = now_s, True
        self._asking |= self.waiting
        self.waiting.clear()

    def end(self) -> set[int]:
        """Return the clients that a response is for."""
        asking, self._asking, self._is_in_flight = self._asking, set(), False
        return asking

    def repeat(self) -> None:
        """Make the next request due at once."""
        self._sent_s = -math.inf

    def forget(self, number: int) -> None:
        self.waiting.discard(number)
        self._asking.discard(number)
