"""The files of one member, including the effects of crashes.

Syncs take virtual time.  A killed process loses no written data.  After a power failure, each sector that was not
synced may or may not contain the new data.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.alarms.disk_space import BOUNDLESS_BYTES
from tests.support.memory_filesystem import MemoryFileSystem

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from actcd.files.filesystem import File
    from tests.sim.crash import CrashCountdown


class SimFile:
    """A file whose syncs take virtual time."""

    def __init__(self, file: File, descriptor: int, spend: Callable[[], None]) -> None:
        self.file = file
        self.descriptor = descriptor
        """See File."""
        self._spend = spend

    def size(self) -> int:
        return self.file.size()

    def read_at(self, offset: int, size: int) -> bytes:
        return self.file.read_at(offset, size)

    def write_at(self, offset: int, data: bytes) -> None:
        self.file.write_at(offset, data)

    def truncate(self, size: int) -> None:
        self.file.truncate(size)

    def preallocate(self, size: int) -> bool:
        return self.file.preallocate(size)

    def fdatasync(self) -> None:
        self._spend()
        self.file.fdatasync()

    def lock(self) -> None:
        self.file.lock()

    def close(self) -> None:
        self.file.close()


class SimFileSystem(MemoryFileSystem):
    """A file system whose syncs take virtual time, which *spend* adds.  Each change counts for the crash countdown."""

    opened = SimFile
    """Class of files that existed before they were opened."""

    def __init__(self, fuse: CrashCountdown, spend: Callable[[], None]) -> None:
        super().__init__()
        self._fuse = fuse
        self._spend = spend
        self._files: list[SimFile] = []
        self.store_bytes: Callable[[], int] = lambda: 0
        """Returns the disk space that the store takes."""

    def create(self, path: Path) -> SimFile:  # type: ignore[override]  # a File, which is all that callers need
        return self._numbered(SimFile, super().create(path))

    def open(self, path: Path) -> SimFile:  # type: ignore[override]  # a File, which is all that callers need
        return self._numbered(self.opened, super().open(path))

    def note_change(self, path: Path) -> None:
        del path
        self._fuse.burn()

    def used_bytes(self) -> int:
        """Return the size of the files and the store together."""
        return super().used_bytes() + self.store_bytes()

    def left_bytes(self) -> int:
        """Return the space for the next write, even if it is less than free_bytes has returned."""
        return BOUNDLESS_BYTES if self.capacity_bytes is None else self.capacity_bytes - self.used_bytes()

    def described(self, descriptor: int) -> File:
        """Return the file with this descriptor, in the version whose syncs take no time."""
        return self._files[descriptor].file

    def _numbered(self, kind: type[SimFile], file: File) -> SimFile:
        made = kind(file, len(self._files), self._spend)
        self._files.append(made)
        return made


class SimBackgroundSync:
    """Background syncs in one run of a member's process.  See BackgroundSync."""

    def __init__(self, fs: SimFileSystem, later: Callable[[Callable[[], None]], None]) -> None:
        """*later* calls its argument at the end of a sync that begins now, if the process still runs."""
        self.ended: Callable[[OSError | None], None]
        self._fs = fs
        self._later = later
        self._file: File | None = None
        """The file that is being synced."""
        self._count = 0

    @property
    def busy(self) -> bool:
        return self._file is not None

    def watch(self, ended: Callable[[OSError | None], None]) -> None:
        self.ended = ended

    def begin(self, descriptor: int) -> None:
        assert not self.busy, "one at a time"
        self._file = self._fs.described(descriptor)
        self._count += 1
        number = self._count
        self._later(lambda: self._end() if self._count == number else None)

    def _end(self) -> None:
        file, self._file = self._file, None
        if file is None:  # wait() has completed this sync
            return
        try:
            file.fdatasync()
        except OSError as error:
            self.ended(error)
        else:
            self.ended(None)

    def poll(self) -> None:
        """Do nothing: the end of a sync is reported when it occurs."""

    def stay_awake(self) -> None:
        """Do nothing: waking up takes no virtual time."""

    def wait(self, _timeout_s: float) -> bool:
        """Complete every other sync within the timeout."""
        if self._count % 2:
            self._end()
        return not self.busy
