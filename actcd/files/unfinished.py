"""A place for unfinished work, which does not pile up if its process is killed.

    .actcd-KIND-HOST-RANDOM.part        the work: a file or a folder
    .actcd-KIND-HOST-RANDOM.lock.part   locked by its process

Names are never reused, so overlapping commands cannot mix their work. Work whose lock is free is *abandoned*, and the
next work of its kind in that folder removes it. Some network shares hide the locks of other hosts, so their work must
also be a day old. Without locks, as on Windows, abandoned work stays.
"""

from __future__ import annotations

import os
import re
import shutil
import socket
import time
import zlib
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from actcd.files.status import exists, is_folder

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

PART: Final = ".part"
WORK: Final = "work"
"""The kind of all work that no other code has to recognize."""
FOREIGN_AGE_S_MIN: Final = 86_400.0
_NAME: Final = re.compile(r"(\.actcd-([a-z]+)-[0-9a-f]{8}-[0-9a-f]{16})(?:\.lock)?\.part")


class Unfinished:
    """Reserves the name `path` in a folder. The caller creates a file or folder there, and renames its result."""

    def __init__(self, folder: Path, kind: str = WORK, *, tidies: bool = True) -> None:
        """With *tidies*, first remove abandoned work, which lists the folder. Raises OSError."""
        if tidies:
            tidy(folder, kind)
        while True:
            self.path = folder / f"{_prefix(kind)}{os.urandom(8).hex()}{PART}"
            try:
                self._descriptor = os.open(_lock_of(self.path), os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
            except OSError as error:
                raise OSError(error.errno, error.strerror, str(folder)) from error
            _lock(self._descriptor, waits=True)
            if exists(_lock_of(self.path)):  # another process may have removed it before it was locked
                return
            os.close(self._descriptor)

    def __enter__(self) -> Path:
        return self.path

    def __exit__(self, _kind: object, _error: object, _traceback: object) -> None:
        self.close()

    def close(self) -> None:
        """Unlock and remove the work at `path`, or leave it to a later tidy() if that fails. Idempotent."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
            _remove(self.path)


@contextmanager
def unfinished_folder(parent: Path) -> Iterator[Path]:
    """Provide a new, private folder in *parent* for the time of this context. Raises OSError."""
    with Unfinished(parent) as folder:
        folder.mkdir(0o700)
        yield folder


def tidy(folder: Path, kind: str = WORK) -> None:
    """Remove the abandoned work of a *kind*, as far as possible."""
    with suppress(OSError):  # a folder may be writable, but not readable
        for path in work_in(folder, kind):
            if path.name.startswith(_prefix(kind)) or _is_old(path):
                remove_if_abandoned(path)


def is_unfinished_name(name: str) -> bool:
    return _NAME.fullmatch(name) is not None


def work_in(folder: Path, kind: str = WORK) -> list[Path]:
    """Return the paths of all work of a *kind*, running or abandoned. Raises OSError."""
    names = map(_NAME.fullmatch, os.listdir(folder))  # noqa: PTH208 - folders may be large
    return sorted({folder / f"{name[1]}{PART}" for name in names if name and name[2] == kind})


def remove_if_abandoned(path: Path) -> bool:
    """Remove the work at *path* as far as possible. Return False if its process may still run."""
    try:
        descriptor = os.open(_lock_of(path), os.O_RDWR | getattr(os, "O_NOFOLLOW", 0))
    except FileNotFoundError:
        _remove(path)
        return True
    except OSError:  # such as that of another user
        return False
    try:
        if is_abandoned := _lock(descriptor, waits=False):
            _remove(path)
        return is_abandoned
    finally:
        os.close(descriptor)


def _prefix(kind: str) -> str:
    return f".actcd-{kind}-{zlib.crc32(os.fsencode(socket.gethostname())):08x}-"


def _lock_of(path: Path) -> Path:
    return path.with_suffix(f".lock{PART}")


def _lock(descriptor: int, *, waits: bool) -> bool:
    with suppress(ImportError, OSError):
        import fcntl  # which Windows lacks, where the client uses this module

        fcntl.flock(descriptor, fcntl.LOCK_EX if waits else fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    return False


def _is_old(path: Path) -> bool:
    with suppress(FileNotFoundError):
        return time.time() - _lock_of(path).lstat().st_mtime > FOREIGN_AGE_S_MIN
    return True


def _remove(path: Path) -> None:
    with suppress(OSError):
        if is_folder(path):
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
        _lock_of(path).unlink()
