"""File access for the log and for snapshots: an interface and its POSIX implementation.

It provides folders, files and locks, and does not interpret their contents. All errors are OSErrors that name their
file, except for FileLocked. Tests use a disk in memory (tests/support/memory_filesystem.py), which passes the same
tests as the implementation here (tests/contracts/test_filesystem.py).
"""

from __future__ import annotations

import errno
import fcntl
import os
import struct
import sys
import time
from typing import TYPE_CHECKING, Protocol, override

from actcd.files import btrfs_quota, withheld
from actcd.files.datasync import datasync, sync_path
from actcd.files.errors import DISK_FULL_ERRNOS, FileLocked, add_name, naming
from actcd.files.piecewise_delete import delete_in_pieces
from actcd.files.preallocation import preallocate
from actcd.files.status import exists, is_folder

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from actcd.files.held_folder import HeldFolder

_FOLDER_MODE = 0o700
_FILE_MODE = 0o600
_QUOTA_BELIEVED_S = 60.0
"""Time after an exceeded quota until a write may test whether the quota was increased."""
_LAST_SYNC_S = 2.0
"""Maximum time for which a lock may outlive its process."""
_WHOLE_FILE_WRITE_LOCK = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
SECTOR_SIZE_BYTES = 512
"""The unit that a disk writes atomically."""


class File(Protocol):
    """An open file, accessed by offset."""

    @property
    def descriptor(self) -> int:
        """The system's file descriptor, or -1 if there is none."""

    def size(self) -> int:
        """Return the size in bytes, including preallocated space."""

    def read_at(self, offset: int, size: int) -> bytes:
        """Return *size* bytes, or fewer at the end of the file."""

    def write_at(self, offset: int, data: bytes) -> None:
        """Write all of *data*. After an error, any part of it may have been written."""

    def truncate(self, size: int) -> None:
        """Truncate the file to *size* bytes."""

    def preallocate(self, size: int) -> bool:
        """Extend the file to *size* bytes of zeros with reserved disk space. Return False if this is not supported.

        If there is not enough space, the file is unchanged.
        """

    def fdatasync(self) -> None:
        """Make the contents durable. After an error, they are unknown, and repeating the call does not help."""

    def lock(self) -> None:
        """Lock the file against all other handles of this and other processes. Raises FileLocked if it is locked."""

    def close(self) -> None:
        """Close the file and release its lock."""


class FileSystem(Protocol):
    """Access to folders and files."""

    def make_folder(self, folder: Path) -> None:
        """Create the folder with mode 0700, and missing parents."""

    def exists(self, path: Path) -> bool:
        """Return whether the file or folder exists."""

    def list(self, folder: Path) -> list[str]:
        """Return the names in *folder*, sorted."""

    def create(self, path: Path) -> File:
        """Create a file with mode 0600, or truncate an existing one."""

    def open(self, path: Path) -> File:
        """Open an existing file for reading and writing."""

    def open_to_read(self, path: Path) -> File:
        """Open an existing file for reading. It may be write-protected."""

    def rename(self, old: Path, new: Path) -> None:
        """Rename a file or folder within its parent. An existing file is replaced."""

    def remove(self, path: Path) -> None:
        """Delete a file."""

    def remove_in_pieces(self, path: Path) -> None:
        """Delete a large file that is not in use, without delaying syncs. This takes long."""

    def fsync_folder(self, folder: Path) -> None:
        """Make the names in *folder* durable."""

    def free_bytes(self, folder: Path) -> int:
        """Return the free space for this process on the disk of *folder*."""


class Quotas:
    """Tracks exceeded quotas of this process, which the free space of a disk does not show."""

    def __init__(self) -> None:
        self._used_up: dict[int, tuple[int, float]] = {}
        """For each device, the free disk space when the quota was exceeded, and the time until which to assume that it
        still is."""

    def note(self, path: Path, error: OSError) -> None:
        """Record that *path* exceeded a quota, if *error* says so."""
        if error.errno == errno.EDQUOT:
            folder = path.parent
            self._used_up[folder.stat().st_dev] = free_bytes(folder), time.monotonic() + _QUOTA_BELIEVED_S

    def left_bytes(self, folder: Path) -> int:
        """Return the free space for this process. After an exceeded quota, this is only the space freed since then."""
        found_bytes = free_bytes(folder)
        if not self._used_up:
            return found_bytes
        then_bytes, until_s = self._used_up.get(folder.stat().st_dev, (0, 0.0))
        return max(0, found_bytes - then_bytes) if time.monotonic() < until_s else found_bytes


def free_bytes(folder: Path) -> int:
    """Return the free space on the disk of *folder*. Of quotas, only those of btrfs are considered."""
    found = os.statvfs(folder)
    disk_bytes = found.f_bavail * found.f_frsize
    quota_bytes = btrfs_quota.left_bytes(found)
    return disk_bytes if quota_bytes is None else min(disk_bytes, quota_bytes)


class PosixFile(File):
    """A file of the operating system."""

    def __init__(self, path: Path, descriptor: int, quotas: Quotas | None = None) -> None:
        """*quotas* is notified if a write exceeds one."""
        self._path = path
        self._descriptor = descriptor
        self._quotas = quotas or Quotas()

    @property
    @override
    def descriptor(self) -> int:
        return self._descriptor

    @override
    def size(self) -> int:
        with naming(self._path):
            return os.fstat(self._descriptor).st_size

    @override
    def read_at(self, offset: int, size: int) -> bytes:
        parts = []
        try:
            while size and (data := os.pread(self._descriptor, size, offset)):
                parts.append(data)
                offset, size = offset + len(data), size - len(data)
        except OSError as error:
            add_name(error, self._path)
            raise
        return b"".join(parts)

    @override
    def write_at(self, offset: int, data: bytes) -> None:
        try:
            written = os.pwrite(self._descriptor, data, offset)
            while written < len(data):
                written += os.pwrite(self._descriptor, memoryview(data)[written:], offset + written)
        except OSError as error:
            add_name(error, self._path)
            self._quotas.note(self._path, error)
            raise

    @override
    def truncate(self, size: int) -> None:
        with naming(self._path):
            os.ftruncate(self._descriptor, size)

    @override
    def preallocate(self, size: int) -> bool:
        before = self.size()
        try:
            return preallocate(self._descriptor, size)
        except OSError as error:
            add_name(error, self._path)
            if error.errno in DISK_FULL_ERRNOS:
                self.truncate(before)  # after a failure, ext4 keeps the space that it has reserved
            self._quotas.note(self._path, error)
            raise

    @override
    def fdatasync(self) -> None:
        with naming(self._path):
            datasync(self._descriptor)

    @override
    def lock(self) -> None:
        withheld.withhold(self._descriptor)
        # A killed process keeps its files and locks while the kernel finishes its last sync.
        until_s = time.monotonic() + _LAST_SYNC_S
        while not self._lock_now():
            if time.monotonic() > until_s:
                raise FileLocked(str(self._path))
            time.sleep(0.01)

    def _lock_now(self) -> bool:
        try:
            if sys.platform == "linux":  # etcd uses these locks on Linux, which do not conflict with flock
                fcntl.fcntl(self._descriptor, fcntl.F_OFD_SETLK, _WHOLE_FILE_WRITE_LOCK)
            fcntl.flock(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            if error.errno in {errno.EAGAIN, errno.EACCES}:
                return False
            add_name(error, self._path)
            raise
        return True

    @override
    def close(self) -> None:
        withheld.close(self._descriptor)


class UnsyncedFile(PosixFile):
    """A file that the system writes to the disk when it likes.

    A killed process loses no data, but a power failure may.
    """

    @property
    @override
    def descriptor(self) -> int:
        return -1  # prevents callers from syncing the descriptor by other means

    @override
    def fdatasync(self) -> None:
        pass


class PosixFileSystem(FileSystem):
    """The operating system's files."""

    file: type[PosixFile] = PosixFile

    def __init__(self, held: Sequence[HeldFolder] = ()) -> None:
        """Once one of the *held* folders is replaced, files are no longer opened for writing, renamed or removed."""
        self._quotas = Quotas()
        self._held = held

    def _expect_in_place(self) -> None:
        for folder in self._held:
            folder.expect_in_place()

    @override
    def make_folder(self, folder: Path) -> None:
        missing = []
        while not is_folder(folder):
            missing.append(folder)
            folder = folder.parent
        for path in reversed(missing):
            path.mkdir(_FOLDER_MODE, exist_ok=True)
            self.fsync_folder(path.parent)

    @override
    def exists(self, path: Path) -> bool:
        return exists(path)

    @override
    def list(self, folder: Path) -> list[str]:
        return sorted(path.name for path in folder.iterdir())

    @override
    def create(self, path: Path) -> PosixFile:
        self._expect_in_place()
        return self.file(
            path, os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, _FILE_MODE), self._quotas
        )

    @override
    def open(self, path: Path) -> PosixFile:
        self._expect_in_place()
        return self.file(path, os.open(path, os.O_RDWR | os.O_CLOEXEC), self._quotas)

    @override
    def open_to_read(self, path: Path) -> PosixFile:
        return self.file(path, os.open(path, os.O_RDONLY | os.O_CLOEXEC))

    @override
    def rename(self, old: Path, new: Path) -> None:
        self._expect_in_place()
        old.rename(new)

    @override
    def remove(self, path: Path) -> None:
        self._expect_in_place()
        path.unlink()

    @override
    def remove_in_pieces(self, path: Path) -> None:
        self._expect_in_place()
        delete_in_pieces(path)

    @override
    def fsync_folder(self, folder: Path) -> None:
        sync_path(folder)

    @override
    def free_bytes(self, folder: Path) -> int:
        self._expect_in_place()
        return self._quotas.left_bytes(folder)


class UnsyncedFileSystem(PosixFileSystem):
    """The operating system's files without syncs."""

    file = UnsyncedFile

    @override
    def fsync_folder(self, folder: Path) -> None:
        pass


DISK = PosixFileSystem()
"""The default file system."""
