"""The file of the member's log or of the audit log, which is not ours alone.

Operators rename, empty and delete such a file, mount it by itself, or name a pipe or `/dev/stdout` instead. So nothing
about it is remembered: each write looks at what the path names now.
"""

from __future__ import annotations

import errno
import os
import stat
import time
from contextlib import suppress
from io import FileIO
from typing import TYPE_CHECKING, Final

from actcd.files.errors import naming
from actcd.files.status import is_link

if TYPE_CHECKING:
    from pathlib import Path

PRIVATE_MODE: Final = 0o600
_STANDARD_OUTPUTS: Final = (1, 2)
_RETRY_S: Final = 0.01


class LogFile:
    """Appends complete lines. Only one thread may use it at a time. Its methods raise OSError."""

    def __init__(self, path: Path, mode: int = PRIVATE_MODE) -> None:
        """Open *path*, or create it with *mode*. A named pipe is opened when it has a reader."""
        self._path = path.absolute()
        self._open(mode)

    @property
    def can_stall(self) -> bool:
        """Whether a write waits for a reader, as that of a pipe, a socket or a terminal does."""
        return not stat.S_ISREG(self._status().st_mode)

    def write(self, lines: bytes, /) -> None:
        """Pass *lines* to the operating system."""
        with naming(self._path):
            try:
                if self._is_own_file:
                    self._follow_path()
                    self._make_room(len(lines))
            finally:  # a renamed file is better than none
                self._append(lines)

    def flush(self) -> None:
        """Do nothing: there is no buffer."""

    def isatty(self) -> bool:
        return self._file.isatty()

    def close(self) -> None:
        self._file.close()

    def _make_room(self, size_bytes: int) -> None:
        """Prepare a write of this size. Here, the file has no limit."""

    def _status(self) -> os.stat_result:
        return os.fstat(self._file.fileno())

    def _open(self, mode: int) -> None:
        standard = standard_output_at(self._path)
        if standard is None:
            self._file = FileIO(self._path, "a", opener=lambda path, flags: os.open(path, flags, mode))
        else:  # a socket cannot be opened again, and a file would get a second position
            self._file = FileIO(os.dup(standard), "w")
        self._is_own_file = standard is None and not self.can_stall
        self._may_be_cut = True
        """Whether a crash or a full disk may have cut the last line."""

    def _follow_path(self) -> None:
        """Continue in the file that has the name now. A new one gets the mode of the old one."""
        old, old_status = self._file, self._status()
        with suppress(FileNotFoundError):
            if os.path.samestat(self._path.stat(), old_status):
                if not old_status.st_nlink:
                    raise OSError(errno.ESTALE, "the mounted file was deleted outside; mount its folder instead")
                return
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._open(stat.S_IMODE(old_status.st_mode))
        old.close()

    def _append(self, lines: bytes) -> None:
        descriptor = self._file.fileno()
        if not self._is_own_file:
            for line in lines.splitlines(keepends=True):  # a pipe keeps only short writes apart from those of others
                write_all(descriptor, line)
            return
        if self._may_be_cut and self._ends_within_a_line():
            lines = b"\n" + lines
        self._may_be_cut = True
        write_all(descriptor, lines)
        self._may_be_cut = False

    def _ends_within_a_line(self) -> bool:
        with suppress(OSError), self._path.open("rb") as file:  # it may be empty, and need not be readable
            file.seek(-1, os.SEEK_END)
            return file.read(1) != b"\n"
        return False


def standard_output_at(path: Path) -> int | None:
    """Return the descriptor of standard output or standard error if *path* is a link to it, such as /dev/stdout."""
    for descriptor in _STANDARD_OUTPUTS:
        with suppress(OSError):
            if is_link(path) and os.path.samestat(path.stat(), os.fstat(descriptor)):
                return descriptor
    return None


def write_all(descriptor: int, data: bytes) -> None:
    """Write all of *data*, also if another process has made the descriptor non-blocking."""
    while data:
        try:
            data = data[os.write(descriptor, data) :]
        except BlockingIOError:
            time.sleep(_RETRY_S)  # select() fails for descriptors above 1023, and macOS' poll() for terminals
