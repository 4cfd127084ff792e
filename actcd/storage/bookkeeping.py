"""Decides when LevelDB is opened again, because only that shortens its MANIFEST and its LOG.

Both files grow with each table that LevelDB writes. Closing it ends its iterators, so an attempt pauses the store's
batches until the snapshots from before the last one have ended. If they last too long, a later attempt follows.
"""

from __future__ import annotations

from contextlib import suppress
from time import monotonic
from typing import TYPE_CHECKING, Final

from actcd.files.piecewise_delete import delete_in_pieces
from actcd.files.status import files_in

if TYPE_CHECKING:
    from pathlib import Path

GROWTH_BYTES_MAX = 4 << 20
"""Growth of both files after which LevelDB is opened again: about twice a day at 1,000 writes per second."""
WAIT_S = 1.0
"""Time that an attempt waits for snapshots, for each multiple of the limit, up to _WAITS_MAX."""
_WAITS_MAX: Final = 10
_PAUSE_FACTOR: Final = 30
"""The next attempt follows after this multiple of the wait, so that batches are rarely delayed."""
SYNC_S_MAX = 0.05
"""A renewal is postponed while a sync takes longer, because the member stands still during its four syncs."""
_POSTPONED_FULLNESS_MAX: Final = 8
"""From this multiple of the limit on, a slow disk no longer postpones it."""


class Bookkeeping:
    """The two files of the database that was just opened in *directory*."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._paths = [*files_in(directory, "MANIFEST-*"), directory / "LOG"]
        # A new MANIFEST lists two keys of each table, and keys may be large.
        self._size_bytes_max = 2 * sum(map(_size_bytes, self._paths)) + GROWTH_BYTES_MAX
        self._next_attempt_s = 0.0

    def fullness(self) -> float:
        """Return the size of the files as a multiple of their limit."""
        return sum(map(_size_bytes, self._paths)) / self._size_bytes_max

    def may_attempt(self) -> bool:
        return monotonic() >= self._next_attempt_s

    def postpone_if_slow(self, sync_s: float) -> bool:
        """Return whether the due attempt is left out, because a sync has just taken *sync_s*."""
        if sync_s <= SYNC_S_MAX or self.fullness() >= _POSTPONED_FULLNESS_MAX:
            return False
        self._next_attempt_s = monotonic() + _PAUSE_FACTOR * WAIT_S
        return True

    def begin_attempt(self) -> float:
        """Return for how many seconds the attempt may wait."""
        wait_s = WAIT_S * min(max(self.fullness(), 1), _WAITS_MAX)
        self._next_attempt_s = monotonic() + _PAUSE_FACTOR * wait_s
        return wait_s

    def delete_long_log(self) -> None:
        """Delete the previous opening's LOG if it exceeds the limit, as those of earlier versions of actcd may."""
        path = self._directory / "LOG.old"
        if _size_bytes(path) > GROWTH_BYTES_MAX:
            delete_in_pieces(path, missing_ok=True)


def _size_bytes(path: Path) -> int:
    with suppress(FileNotFoundError):
        return path.stat().st_size
    return 0
