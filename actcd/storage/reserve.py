"""Disk space that a file reserves, so that no other program uses it.

The file has no contents. core/alarms/disk_space.py decides on its size.
"""

from __future__ import annotations

import threading
from contextlib import closing, suppress
from typing import TYPE_CHECKING

from actcd.files.errors import DISK_FULL_ERRNOS, finds_space

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.files.filesystem import File, FileSystem


class ReserveFile:
    """The file that reserves disk space for one member.

    The file may be deleted at any time: by the store's writer, on its own thread, or by an operator who needs space.
    All methods raise OSError.
    """

    def __init__(self, path: Path, fs: FileSystem) -> None:
        """Use the file that an earlier process has left at *path*, if any."""
        self._path = path
        self._folder = path.parent
        self._fs = fs
        self._lock = threading.Lock()
        """Guards the file and changes of can_hold and _size_bytes. Deleting an open file frees no space."""
        self.can_hold = True
        """Whether the file system can reserve space."""
        self.kept_bytes = 0
        """The part that release() keeps."""
        self._size_bytes = 0
        """The size of the file when it was last open."""
        with suppress(FileNotFoundError), closing(fs.open_to_read(path)) as file:
            self._size_bytes = file.size()

    @property
    def held_bytes(self) -> int:
        """The size of the reserve. This opens no file, so it works in a process without free descriptors."""
        return self._size_bytes if self._fs.exists(self._path) else 0

    def measure(self) -> tuple[int, int] | None:
        """Return held_bytes and free_bytes(), or None while another thread is changing the reserve.

        A file that is being deleted has no name any more, but its space is not free yet.
        """
        if not self._lock.acquire(blocking=False):
            return None
        try:
            return self.held_bytes, self.free_bytes()
        finally:
            self._lock.release()

    def free_bytes(self) -> int:
        """Return the free space on its disk, without the reserve."""
        return self._fs.free_bytes(self._folder)

    def grow(self, size_bytes: int) -> None:
        """Increase the reserve to *size_bytes*. Without enough space, its size stays the same."""
        try:
            with self._lock, closing(self._open_or_create()) as file:
                self._size_bytes = file.size()
                self.can_hold = file.preallocate(size_bytes)
                self._size_bytes = file.size()
        except OSError as error:
            if error.errno not in DISK_FULL_ERRNOS:
                raise

    def shrink(self, size_bytes: int) -> bool:
        """Release all of the reserve that exceeds *size_bytes*. Return False if even that needs more space."""

        def truncate() -> None:
            with self._lock, suppress(FileNotFoundError), closing(self._fs.open(self._path)) as file:
                file.truncate(min(size_bytes, file.size()))
                self._size_bytes = file.size()

        return finds_space(truncate)

    def release(self) -> None:
        """Free all but `kept_bytes`, or everything on a copy-on-write file system that is too full to truncate it."""
        if self.held_bytes > self.kept_bytes and not self.shrink(self.kept_bytes):
            self.give_up()

    def give_up(self) -> None:
        """Delete the reserve, which needs no free space."""
        with self._lock, suppress(FileNotFoundError):
            if self._fs.exists(self._path):
                self._fs.remove(self._path)

    def _open_or_create(self) -> File:
        try:
            return self._fs.open(self._path)
        except FileNotFoundError:
            return self._fs.create(self._path)
