"""Notices that a folder in use was moved or replaced, as when an operator moves a restored one into its place."""

from __future__ import annotations

import errno
import os
import weakref
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path


class HeldFolder:
    """An open folder. Its descriptor also keeps its inode number stable, which some file systems would change."""

    def __init__(self, path: Path) -> None:
        """Open the folder *path*. Raises OSError."""
        self.path = path
        self._descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        self.close = weakref.finalize(self, os.close, self._descriptor)
        self.close.atexit = False  # members in other programs are stopped at the exit

    def lasting_path(self) -> str:
        """Return a path that follows this folder when it is moved; without Linux's /proc, its present one."""
        path = f"/proc/self/fd/{self._descriptor}"
        with suppress(OSError):
            if self._is_at(f"{path}/."):
                return path
        return str(self.path)

    def expect_in_place(self) -> None:
        """Raise OSError if its path no longer leads to it."""
        with suppress(FileNotFoundError):
            if self._is_at(self.path):
                return
        raise OSError(errno.ESTALE, "this folder was moved or replaced while it was in use", str(self.path))

    def _is_at(self, path: str | Path) -> bool:
        return os.path.samestat(os.stat(path), os.fstat(self._descriptor))  # noqa: PTH116
