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


class PrivateAddress:
    """Calls *bind* with an address below the folder *parent*.  Raises OSError, also if *bind* returns 0."""

    def __init__(self, parent: Path, bind: Callable[[bytes], int]) -> None:
        self._is_hidden = DESCRIPTORS.is_dir()
        with ExitStack() as kept, ExitStack() as temporary:
            folder = (temporary if self._is_hidden else kept).enter_context(unfinished_folder(parent))
            self._path = self._opened(folder, kept) / _NAME  # a socket's path has at most about 100 bytes
            if not bind(b"unix:%b" % bytes(self._path)):
                raise OSError(f"cannot bind a socket in {parent}")
            self._path = self._opened(self._path, kept)
            self.close = kept.pop_all().close

    def _opened(self, path: Path, kept: ExitStack) -> Path:
        if not self._is_hidden:
            return path
        descriptor = os.open(path, vars(os)["O_PATH"])  # only Linux has it
        kept.callback(os.close, descriptor)
        return DESCRIPTORS / str(descriptor)

    def connect(self) -> socket.socket:
        """Return a non-blocking connection.  Raises OSError."""
        with ExitStack() as failed:
            made = failed.enter_context(socket.socket(socket.AF_UNIX))
            made.setblocking(False)
            made.connect(str(self._path))
            failed.pop_all()
        return made
