"""Readers and commands wait for a busy bucket. A writer does not: its jobs repeat their steps, and report the delay."""

from __future__ import annotations

import math
import time
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import Busy, Disconnected

if TYPE_CHECKING:
    from collections.abc import Callable


_FIRST_PAUSE_S: Final = 0.25
_PAUSE_S_MAX: Final = 2.0


class Retries:
    """Repeats requests for up to *timeout_s* each. Can be used by several threads."""

    def __init__(
        self,
        timeout_s: float,
        on_wait: Callable[[str], None],
        clock: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        """*on_wait* gets a sentence for the user, at most once in *timeout_s*."""
        self._timeout_s = timeout_s
        self._on_wait = on_wait
        self._clock = clock
        self._sleep = sleep
        self._has_succeeded = False
        self._reported_s = -math.inf

    def run[T](self, request: Callable[[], T]) -> T:
        """Return the result of *request*, or raise its last error."""
        deadline_s = self._clock() + self._timeout_s
        pause_s = _FIRST_PAUSE_S
        while True:
            try:
                result = request()
            except (Busy, Disconnected) as error:
                may_be_wrong_address = isinstance(error, Disconnected) and not self._has_succeeded
                left_s = deadline_s - self._clock()
                if may_be_wrong_address or left_s <= 0:
                    raise
                self._report(error)
                self._sleep(min(pause_s, left_s))
                pause_s = min(2 * pause_s, _PAUSE_S_MAX)
            else:
                self._has_succeeded = True
                return result

    def _report(self, error: Exception) -> None:
        now_s = self._clock()
        if now_s - self._reported_s >= self._timeout_s:
            self._reported_s = now_s
            self._on_wait(f"waiting up to {self._timeout_s:g} s, because {error}")
