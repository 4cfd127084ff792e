"""Second names (hard links) for LevelDB's files, so that LevelDB can delete them without delays.

LevelDB deletes files after a compaction while all reads and writes wait, and deleting the last name of a large file
also frees its blocks. Therefore each file gets a second name in a folder beside it. Its blocks are freed when that name
is deleted, in pieces, on a thread that no request waits for. If the file system does not support hard links, deletions
take their normal time.
"""

from __future__ import annotations

import errno
import os
import shutil
from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.files.piecewise_delete import delete_in_pieces
from actcd.storage.listing import Listing

if TYPE_CHECKING:
    from pathlib import Path

FOLDER_NAME = "second-names"
PLENTY_BYTES = 1 << 30
"""With less free disk space than this, deleted files must be freed immediately."""
_LARGE = (".ldb", ".sst", ".log")
_REFUSED = frozenset({errno.EPERM, errno.ENOTSUP, errno.EMLINK, errno.EXDEV, errno.ENOSYS, errno.EACCES})


class HardLinks:
    """Hard links to the files in *directory*. Not thread-safe."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._folder = directory / FOLDER_NAME
        self._listing = Listing(directory)
        self._names: set[str] = set()
        self._usable = True

    def update(self) -> None:
        """Link each new large file, and delete the hard links of files that LevelDB has deleted."""
        if not self._usable:
            return
        if shutil.disk_usage(self._directory).free < PLENTY_BYTES:
            self.clear()
            return
        names = {name for name in self._listing.names() if name.endswith(_LARGE)}
        for name in names - self._names:
            self._add(name)
        for name in self._names - names:
            self._names.remove(name)
            # Truncating the file is safe: LevelDB deletes a name only when no version of the database uses the file,
            # and so no reader does.
            with suppress(OSError):  # the next start deletes the rest
                delete_in_pieces(self._folder / name)

    def clear(self) -> None:
        """Delete all hard links, including those of earlier processes, and their folder."""
        self._names.clear()
        shutil.rmtree(self._folder, ignore_errors=True)

    def _add(self, name: str) -> None:
        try:
            if not self._names:
                self._folder.mkdir(mode=0o700, exist_ok=True)
            os.link(self._directory / name, self._folder / name)
        except FileNotFoundError:  # deleted in the meantime
            return
        except OSError as error:
            self._usable = error.errno not in _REFUSED
            return  # temporary errors, such as a full disk, may not occur next time
        self._names.add(name)
