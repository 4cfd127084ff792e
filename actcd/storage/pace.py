"""Pauses for background work that needs the GIL, so that it does not delay requests.

The loop releases the GIL for each system call. A busy thread takes it then, and keeps it for much longer than the call
takes. So the loop runs at its normal speed only while the other threads sleep.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

WORK_S: Final = 0.001
REST_PER_WORK: Final = 2
REST_S_MAX: Final = 0.02
"""Longer work has mostly waited for the disk."""


class Pace:
    """Limits one job to a third of the time, until it is late."""

    def __init__(self, check: Callable[[], None] = lambda: None, is_late: Callable[[], bool] = lambda: False) -> None:
        """*check* is called at each rest, and raises an exception if the job is cancelled."""
        self._check = check
        self._is_late = is_late
        self._since_s = time.monotonic()

    def rest(self) -> None:
        """Sleep if the job has worked for WORK_S. Call it at least that often."""
        self._check()
        worked_s = time.monotonic() - self._since_s
        if worked_s >= WORK_S and not self._is_late():
            time.sleep(min(REST_PER_WORK * worked_s, REST_S_MAX))
            self._since_s = time.monotonic()
