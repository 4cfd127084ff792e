"""Tracks whether the disk is too full for the log, and tells the observers."""

from __future__ import annotations

from typing import TYPE_CHECKING, final

from actcd.actors.messages.disk_space import DiskFullUpdate

if TYPE_CHECKING:
    import structlog

    from actcd.actors.runtime.address import Address
    from actcd.wal.errors import DiskFull
    from actcd.wal.write_scheduler import WriteScheduler


@final
class FullDiskTracker:
    """The disk is full from a write without space until *order* has nothing left to write. Belongs to WalActor."""

    def __init__(self, order: WriteScheduler, logger: structlog.stdlib.BoundLogger) -> None:
        self._order = order
        self._logger = logger
        self._observers: list[Address[DiskFullUpdate]] = []
        self._is_full = False
        self._is_logged = False
        """Stays set while the write of a snapshot file is repeated on each tick."""

    def add_observer(self, observer: Address[DiskFullUpdate]) -> None:
        self._observers.append(observer)
        observer.tell(DiskFullUpdate(self._is_full))

    def note_refusal(self, error: DiskFull) -> None:
        """Report each write without space, and log the first."""
        if not self._is_logged:
            self._is_logged = True
            self._logger.error("the disk is too full for the log", reason=str(error))
        self._report(is_full=True)

    def tick(self) -> None:
        """Report space if the repeated writes have succeeded."""
        if self._is_full and self._order.idle:
            self._report(is_full=False)
        self._is_logged &= self._is_full or self._order.has_files

    def _report(self, *, is_full: bool) -> None:
        self._is_full = is_full
        for observer in self._observers:
            observer.tell(DiskFullUpdate(is_full))
