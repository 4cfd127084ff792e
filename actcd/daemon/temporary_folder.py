"""Temporary folders of embedded nodes, which do not pile up if their program is killed.

    actcd-RANDOM        the folder
    actcd-RANDOM.lock   locked by its program; contains the host's name, because network shares may hide locks

Unlike with `Unfinished`, the path is known before any file exists, and a folder without a lock file is never removed.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import socket
import tempfile
from contextlib import suppress
from pathlib import Path
from secrets import token_hex
from typing import Final

from actcd.files import withheld
from actcd.files.status import exists, files_in

_LOCKS: Final = f"actcd-{'[0-9a-f]' * 16}.lock"


class TemporaryFolder:
    """The name of a folder, which the caller creates after reserve()."""

    def __init__(self) -> None:
        self.path: Final = Path(tempfile.gettempdir(), f"actcd-{token_hex(8)}")
        self._descriptor: int | None = None
        self._process_id = 0
        """The process that has reserved the name."""

    def reserve(self) -> None:
        """Lock the name, and remove the folders of programs that have ended.  Without locks, such folders stay."""
        if self._descriptor is not None:
            return
        self._process_id = os.getpid()
        with suppress(OSError):
            for lock in files_in(self.path.parent, _LOCKS):
                _remove_if_abandoned(lock)
            descriptor = os.open(self.path.with_suffix(".lock"), os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
            self._descriptor = withheld.withhold(descriptor)
            fcntl.flock(self._descriptor, fcntl.LOCK_EX)
            os.write(self._descriptor, _host())  # last, so that it never looks abandoned

    def remove(self) -> None:
        """Remove the folder and its lock, if this process has reserved the name.  It can be reserved again."""
        if self._process_id != os.getpid():
            return
        _remove(self.path)
        descriptor, self._descriptor = self._descriptor, None
        if descriptor is not None:
            withheld.close(descriptor)


def _host() -> bytes:
    return os.fsencode(f"{socket.gethostname()}\n")


def _remove_if_abandoned(lock: Path) -> None:
    with suppress(OSError):
        if lock.lstat().st_uid == os.geteuid():
            with lock.open("r+b") as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                if file.read() == _host():
                    _remove(lock.with_suffix(""))


def _remove(folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    with suppress(OSError):
        if not exists(folder):  # else the next program tries again
            folder.with_suffix(".lock").unlink()
