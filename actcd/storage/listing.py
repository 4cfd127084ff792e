"""The files of LevelDB's directory, with few system calls.

Each name that Python reads from a directory, and each size, releases the interpreter and takes it again. For a store of
a thousand files, that delays the thread that serves clients. Therefore names are read again only after a change of the
directory, and the sizes of complete files are kept.
"""

from __future__ import annotations

import os
import time
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

TABLE_SUFFIX: Final = ".ldb"

CLOCK_STEP_S: Final = 0.05
"""File systems store times in steps of some milliseconds. A directory can change again within a step."""

COMPLETE_AFTER_S: Final = 10.0
"""LevelDB writes a table of 2 MB within a second, and never changes it afterwards."""


class _Names(NamedTuple):
    """The result of one reading. Threads replace it as a whole, so they need no lock."""

    changed_ns: int = -1
    """The directory's time of change before the reading."""
    since_s: float = 0.0
    """When the directory was first seen with this time."""
    is_final: bool = False
    """Whether a later change would have another time."""
    names: Mapping[str, float] = {}
    """The files, each with the time when it was first seen."""


class Listing:
    """The files in *directory*. Any thread may use it."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._last = _Names()
        self._sizes: Mapping[str, int] = {}
        """Sizes of complete files."""

    def names(self) -> Mapping[str, float]:
        """Return the names of all files, each with the time when it was first seen."""
        last, now_s, changed_ns = self._last, time.monotonic(), self._directory.stat().st_mtime_ns
        is_same = changed_ns == last.changed_ns
        if is_same and last.is_final:
            return last.names
        since_s = last.since_s if is_same else now_s
        names = {
            entry.name: last.names.get(entry.name, now_s)
            for entry in os.scandir(self._directory)
            if entry.is_file(follow_symlinks=False)
        }
        self._last = _Names(changed_ns, since_s, now_s - since_s > CLOCK_STEP_S, names)
        return names

    def size_bytes(self, suffix: str | tuple[str, ...] = "") -> int:
        """Return the total size of the files whose names end with *suffix*, or with one of several."""
        names, now_s, before = self.names(), time.monotonic(), self._sizes
        complete: dict[str, int] = {}
        total_bytes = 0
        for name, since_s in names.items():
            if not name.endswith(suffix):
                continue
            size_bytes = before.get(name)
            if size_bytes is None:
                size_bytes = _size_bytes(self._directory / name)
                if name.endswith(TABLE_SUFFIX) and now_s - since_s >= COMPLETE_AFTER_S:
                    complete[name] = size_bytes
            total_bytes += size_bytes
        if complete or len(before) > len(names):
            self._sizes = {name: size for name, size in {**before, **complete}.items() if name in names}
        return total_bytes


def _size_bytes(path: Path) -> int:
    try:
        return path.stat().st_size
    except FileNotFoundError:  # deleted in the meantime
        return 0
