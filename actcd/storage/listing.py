"""The files of LevelDB's directory, with few system calls.

Each name that Python reads from a directory releases the interpreter and takes it again. For a store of a thousand
files, that delays the thread that serves clients. Therefore names are read again only after a change of the directory.
"""

from __future__ import annotations

import os
import time
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from pathlib import Path

TABLE_SUFFIX: Final = ".ldb"

CLOCK_STEP_S: Final = 0.05
"""File systems store times in steps of some milliseconds. A directory can change again within a step."""


class _Names(NamedTuple):
    """The result of one reading. Threads replace it as a whole, so they need no lock."""

    changed_ns: int = -1
    """The directory's time of change before the reading."""
    since_s: float = 0.0
    """When the directory was first seen with this time."""
    is_final: bool = False
    """Whether a later change would have another time."""
    names: frozenset[str] = frozenset()


class Listing:
    """The files in *directory*. Any thread may use it."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._last = _Names()

    def names(self) -> frozenset[str]:
        """Return the names of all files."""
        last, now_s, changed_ns = self._last, time.monotonic(), self._directory.stat().st_mtime_ns
        is_same = changed_ns == last.changed_ns
        if is_same and last.is_final:
            return last.names
        since_s = last.since_s if is_same else now_s
        names = frozenset(entry.name for entry in os.scandir(self._directory) if entry.is_file(follow_symlinks=False))
        self._last = _Names(changed_ns, since_s, now_s - since_s > CLOCK_STEP_S, names)
        return names

    def size_bytes(self, suffix: str) -> int:
        """Return the total size of the files whose names end with *suffix*."""
        return sum(_size_bytes(self._directory / name) for name in self.names() if name.endswith(suffix))


def _size_bytes(path: Path) -> int:
    try:
        return path.stat().st_size
    except FileNotFoundError:  # deleted in the meantime
        return 0
