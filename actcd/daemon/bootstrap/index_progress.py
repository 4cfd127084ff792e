"""Reports a start that takes long to load or derive the key index, to the log and to systemd."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.daemon.process.systemd import notify_status

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

FIRST_S = 1.0
EVERY_S: Final = 5.0


class IndexProgress:
    """A ReportProgress. Call close() at the end."""

    def __init__(self, clock_s: Callable[[], float], logger: structlog.stdlib.BoundLogger) -> None:
        self._clock_s = clock_s
        self._logger = logger
        self._due_s = clock_s() + FIRST_S
        self._has_reported = False

    def __call__(self, stage: str, done: int, total: int) -> None:
        now_s = self._clock_s()
        if now_s >= self._due_s:
            self._due_s, self._has_reported = now_s + EVERY_S, True
            self._logger.info("building the key index", stage=stage, done=done, total=total)
            notify_status(f"building the key index: {100 * done // max(total, 1)} % of the {stage}")

    def close(self) -> None:
        if self._has_reported:
            notify_status("")
