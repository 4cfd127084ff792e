"""Decides when a member warns that its disk has less free space than it needs (core/alarms/needed_space.py).

The quota does not limit the store's files, so this is the early sign of a disk that is too small. It precedes the
rejection of writes (core/alarms/disk_space.py).
"""

from __future__ import annotations

from typing import Final

RECOVERED_FACTOR: Final = 1.25
"""The warning is repeated only after the disk has had this multiple of the needed space."""


class SpaceWarning:
    """Warns once when the space runs short."""

    def __init__(self) -> None:
        self.missing_bytes = 0
        self._has_warned = False

    def update(self, *, spare_bytes: int, needed_bytes: int) -> bool:
        """Return whether a warning is due. *spare_bytes* is the free space beyond the reserve."""
        self.missing_bytes = max(needed_bytes - spare_bytes, 0)
        had_warned = self._has_warned and spare_bytes < RECOVERED_FACTOR * needed_bytes
        self._has_warned = had_warned or self.missing_bytes > 0
        return self._has_warned and not had_warned
