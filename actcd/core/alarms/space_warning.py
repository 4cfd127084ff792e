"""Decides when a member warns that its disk has no room for a return by snapshot.

The quota does not limit the store's files, so this is the early sign of a disk that is too small. It precedes the
rejection of writes (core/alarms/disk_space.py).
"""

from __future__ import annotations

from typing import Final

MARGIN_BYTES: Final = 40_000_000
"""Covers the space that must stay free while a snapshot is received, and that at which writes are rejected."""

RECOVERED_FACTOR: Final = 1.25
"""The warning is repeated only after the disk has had this multiple of the needed space."""

SNAPSHOT_FACTOR: Final = 1.55
"""A snapshot's size as a multiple of the data. Records of any one size leave at most a third of their pages empty.
Values that alternate between a page and a few bytes can leave half, and the warning then comes late."""


def returning_bytes(data_bytes: int, files_in_use_bytes: int) -> int:
    """Return the free space that a snapshot and the new store may need beside the old one.

    The receiver wants at least the snapshot's own size for the store (storage/received_snapshot.py).
    """
    snapshot_bytes = int(SNAPSHOT_FACTOR * data_bytes)
    return snapshot_bytes + max(snapshot_bytes, files_in_use_bytes) + MARGIN_BYTES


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
