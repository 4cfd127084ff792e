"""The Unix socket at which grpcio listens.  No other user can connect to it.

It is created in a private folder.  On Linux, that folder is removed at once, and connections reach the socket through a
descriptor in /proc.  So a kill leaves nothing, and neither a full disk nor a cleaner of /tmp can affect the member.
"""

from __future__ import annotations

import os
import socket
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.files.unfinished import unfinished_folder

if TYPE_CHECKING:
    from collections.abc import Callable

DESCRIPTORS = Path("/proc/self/fd")
_NAME: Final = "grpcio"
_ONLY_PATH: Final[int] = getattr(os, "O_PATH", 0)
"""Opens any kind of file, without access to its content.  Only Linux has this flag, and the folder DESCRIPTORS."""


class PrivateAddress:
    """Calls *bind* with an address below the folder *parent*.  Raises OSError, also if *bind* returns 0."""

    def __init__(self, parent: Path, bind: Callable[[bytes], int]) -> None:
        self._kept = ExitStack()
        """The folder, or else the descriptor that leads to the socket."""
        try:
            if DESCRIPTORS.is_dir():  # hides errors: each makes it unusable
                self._path = self._bind_hidden(parent, bind)
            else:
                self._path = _bind_in(self._kept.enter_context(unfinished_folder(parent)), bind, parent)
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        self._kept.close()

    def _bind_hidden(self, parent: Path, bind: Callable[[bytes], int]) -> Path:
        with unfinished_folder(parent) as folder:
            short_folder = self._through_descriptor(folder)  # a socket's path has at most about 100 bytes
            return self._through_descriptor(_bind_in(short_folder, bind, parent))

    def _through_descriptor(self, path: Path) -> Path:
        """Return a path that leads to *path*, even after that is removed."""
        descriptor = os.open(path, _ONLY_PATH)
        self._kept.callback(os.close, descriptor)
        return DESCRIPTORS / str(descriptor)

    def connect(self) -> socket.socket:
        """Return a non-blocking connection.  Raises OSError."""
        with ExitStack() as failed:
            made = failed.enter_context(socket.socket(socket.AF_UNIX))
            made.setblocking(False)
            made.connect(str(self._path))
            failed.pop_all()
        return made


def _bind_in(folder: Path, bind: Callable[[bytes], int], parent: Path) -> Path:
    path = folder / _NAME
    if not bind(b"unix:%b" % bytes(path)):
        raise OSError(f"cannot bind a socket in {parent}")
    return path
