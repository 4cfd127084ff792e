"""Darwin's rules for sockets, for each Python on Linux that has this folder on its PYTHONPATH.

- Two TCP sockets cannot be bound to one address. SO_REUSEADDR only allows for earlier connections.
- 127.0.0.1 is the only loopback address of IPv4.
- The path of a Unix socket has at most 103 bytes.
"""

import errno
import os
import socket
import sys

UNIX_PATH_BYTES_MAX = 103


class DarwinSocket(socket.socket):
    _claim = None
    """An abstract Unix socket that is named after the bound address, so that the rule holds between processes."""

    def bind(self, address):
        self._check(address)
        super().bind(address)
        if self.family == socket.AF_INET and self.type == socket.SOCK_STREAM:
            self._claim = socket.SocketType(socket.AF_UNIX)
            self._claim.bind(f"\0darwin {self.getsockname()}")

    def connect(self, address):
        self._check(address)
        super().connect(address)

    def close(self):
        if self._claim is not None:
            self._claim.close()
        super().close()

    def _check(self, address):
        if self.family == socket.AF_UNIX and len(os.fsencode(address)) > UNIX_PATH_BYTES_MAX:
            raise OSError("AF_UNIX path too long")
        if self.family == socket.AF_INET and address[0].startswith("127.") and address[0] != "127.0.0.1":
            raise OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL))


if sys.platform == "linux":
    socket.socket = DarwinSocket
