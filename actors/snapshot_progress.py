"""Logs the progress of a snapshot that this member receives or installs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

EVERY_S: Final = 5.0


class SnapshotProgress:
    """A ReportProgress for the snapshot at *index*. Used by one thread at a time."""

    def __init__(self, index: int, clock_s: Callable[[], float], logger: structlog.stdlib.BoundLogger) -> None:
        self._index = index
        self._clock_s = clock_s
        self._logger = logger
        self._due_s = clock_s() + EVERY_S

    def __call__(self, stage: str, done: int, total: int) -> None:
        now_s = self._clock_s()
        if now_s >= self._due_s:
            self._due_s = now_s + EVERY_S
            self._logger.info(
                "loading a snapshot from the leader", index=self._index, stage=stage, done=done, total=total
            )
