"""Detects a sync of the log that does not return, so that RaftActor can let a better member lead."""

from __future__ import annotations

from typing import TYPE_CHECKING, final

from actcd.actors.messages.raft import DiskStallUpdate

if TYPE_CHECKING:
    import structlog

    from actcd.actors.runtime.address import Address


@final
class StallDetector:
    """Reports a write that takes more than *stall_s*, and its end. Belongs to WalActor."""

    def __init__(self, stall_s: float, logger: structlog.stdlib.BoundLogger) -> None:
        self.observer: Address[DiskStallUpdate] | None = None
        self._stall_s = stall_s
        self._logger = logger
        self._ticked_s = self._resumed_s = 0.0
        self._is_stalled = False

    def tick(self, now_s: float, writing_since_s: float | None) -> None:
        """Check the write that began at *writing_since_s*; None if there is none."""
        if now_s - self._ticked_s > self._stall_s / 2:
            self._resumed_s = now_s  # the process or the machine was paused, which says nothing about the disk
        self._ticked_s = now_s
        if writing_since_s is None or self._is_stalled:
            return
        waited_s = now_s - max(writing_since_s, self._resumed_s)
        if waited_s > self._stall_s:
            self._logger.error("the disk does not respond", waited_s=round(waited_s, 3))
            self._report(is_stalled=True)

    def end_write(self) -> None:
        if self._is_stalled:
            self._logger.warning("the disk responds again")
            self._report(is_stalled=False)

    def _report(self, *, is_stalled: bool) -> None:
        self._is_stalled = is_stalled
        if self.observer is not None:
            self.observer.tell(DiskStallUpdate(is_stalled))
