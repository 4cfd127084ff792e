"""Reports a start's long work on the store to the log and to systemd, and ends it if the member is stopped.

All such work may be interrupted at any point, as by a kill. The next start does it again.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.daemon.discovery.cancellation import Cancelled
from actcd.daemon.process.systemd import notify_status

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

FIRST_S = 1.0
EVERY_S: Final = 5.0


class StartProgress:
    """A ReportProgress that raises Cancelled once *given_up* returns true. Call close() at the end."""

    def __init__(
        self, clock_s: Callable[[], float], given_up: Callable[[], bool], logger: structlog.stdlib.BoundLogger
    ) -> None:
        self._given_up = given_up
        self._clock_s = clock_s
        self._logger = logger
        self._due_s = clock_s() + FIRST_S
        self._has_reported = False

    def __call__(self, stage: str, done: int, total: int) -> None:
        if self._given_up():
            raise Cancelled
        now_s = self._clock_s()
        if now_s >= self._due_s:
            self._due_s, self._has_reported = now_s + EVERY_S, True
            self._logger.info("preparing the store", stage=stage, done=done, total=total)
            amount = f"{done:,} of {total:,}" if total else f"{done:,}"
            notify_status(f"preparing the store: {amount} {stage}")

    def close(self) -> None:
        if self._has_reported:
            notify_status("")
