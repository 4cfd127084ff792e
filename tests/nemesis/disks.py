"""A separate disk for one member, small enough to be filled: a tmpfs, if this machine permits mounting one."""

from __future__ import annotations

import errno
import os
import shutil
import subprocess
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from pathlib import Path

SIZE: Final = "384m"
"""Segments of the log and a small store use half of it."""


class SmallDisk:
    """A file system that is mounted until it is closed."""

    def __init__(self, folder: Path) -> None:
        """Mount it; raises OSError if that is not permitted."""
        folder.mkdir(parents=True)
        self._folder = folder
        self._ballast = folder / "ballast"
        self._run("mount", "-t", "tmpfs", "-o", f"size={SIZE},mode=700", "tmpfs", str(folder))

    def fill(self, left_bytes: int) -> None:
        """Use all space except *left_bytes*, in pieces: a concurrent write makes an allocation fail as a whole."""

        def room_bytes() -> int:
            return shutil.disk_usage(self._folder).free - left_bytes

        with self._ballast.open("wb") as file:
            at, end = 0, room_bytes()
            while (size_bytes := min(end - at, room_bytes(), 1 << 20)) > 0:
                try:
                    os.posix_fallocate(file.fileno(), at, size_bytes)
                    at += size_bytes
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise

    def clear(self) -> None:
        """Release the space."""
        self._ballast.unlink(missing_ok=True)

    def close(self) -> None:
        """Unmount it, which deletes its files."""
        self._run("umount", str(self._folder))

    def _run(self, *command: str) -> None:
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            raise OSError(done.stderr.strip())
