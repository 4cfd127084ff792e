"""A backup of LevelDB's files, which is restored if the member refuses to start.

LevelDB cannot be opened read-only: it turns its logs into a table, replaces its MANIFEST, and deletes what it no longer
needs. Only then is it known whether the store matches the raft log. If it does not, the operator may still have the
missing file, which only fits the others as they were.
"""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from io import BytesIO
from typing import TYPE_CHECKING, Final

from actcd.files.datasync import sync_path
from actcd.files.status import exists, files_in, is_folder
from actcd.files.streams import open_file, read_file
from actcd.storage.leveldb_repair import replace_file

if TYPE_CHECKING:
    from pathlib import Path

FOLDER_NAME: Final = "second-names"
"""The folder with the hard links."""
_CURRENT: Final = "CURRENT"
_WITHOUT_DATA: Final = frozenset({"LOCK", "LOG", "LOG.old", FOLDER_NAME})


class OriginalFiles:
    """Tables are kept by hard links, and a MANIFEST as an open file, because neither is changed in place.

    The other files are small, and are kept in memory.
    """

    def __init__(self, directory: Path) -> None:
        """Keep the files that are in *directory* now, and create it if it is missing. Raises OSError."""
        self._directory = directory
        self._links = directory / FOLDER_NAME
        self._existed = exists(directory)
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._names = self._names_now()
        self._tables = [name for name in self._names if name.endswith(".ldb")]
        self._contents = {
            name: read_file(directory / name) for name in self._names if name == _CURRENT or name.endswith(".log")
        }
        self._manifests = {path: open_file(path) for path in files_in(directory, "MANIFEST-*")}
        shutil.rmtree(self._links, ignore_errors=True)  # those of earlier processes
        with suppress(OSError):  # without hard links, restore() fails if LevelDB has merged tables by then
            self._links.mkdir(mode=0o700)
            for name in self._tables:
                os.link(directory / name, self._links / name)

    def close(self) -> None:
        """Close the open files, and leave the directory as it is."""
        for file in self._manifests.values():
            file.close()

    def release(self) -> None:
        """Drop the backup."""
        self.close()
        shutil.rmtree(self._links, ignore_errors=True)

    def restore(self) -> None:
        """Put the files back, after LevelDB was closed. If that fails, they stay as LevelDB has left them."""
        with suppress(OSError):
            self._restore()
        self.release()

    def _restore(self) -> None:
        directory = self._directory
        if not self._existed:
            shutil.rmtree(directory)
            return
        for name in self._tables:
            if not exists(directory / name):
                os.link(self._links / name, directory / name)
        for path, file in self._manifests.items():
            if not exists(path) or not os.path.samestat(path.stat(), os.fstat(file.fileno())):
                replace_file(path, file)
        for name in sorted(self._contents, key=lambda name: name == _CURRENT):  # CURRENT switches to all others
            path, content = directory / name, self._contents[name]
            if not exists(path) or read_file(path) != content:
                replace_file(path, BytesIO(content))
        for name in self._names_now() - self._names:
            if is_folder(directory / name):
                (directory / name).rmdir()
            else:
                (directory / name).unlink()
        sync_path(directory)  # otherwise a power loss could bring the later MANIFEST back

    def _names_now(self) -> set[str]:
        return {path.name for path in self._directory.iterdir()} - _WITHOUT_DATA
