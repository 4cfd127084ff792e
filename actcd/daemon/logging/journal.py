"""The systemd journal as a log output.  Each line becomes a message, with the level as its priority.

Uses journald's native protocol (systemd's "Native Journal Protocol"): the fields are sent in one datagram or, if they
are too long, in an anonymous file whose descriptor is sent.  If that fails, the line goes to standard error, as in
etcd.
"""

from __future__ import annotations

import json
import socket
import sys
from array import array
from pathlib import PurePosixPath
from tempfile import TemporaryFile
from typing import TYPE_CHECKING

from actcd.daemon.logging.text_stream import bytes_stream

if TYPE_CHECKING:
    from actcd.daemon.logging.logger import LogStream

SOCKET_PATH = "/run/systemd/journal/socket"
LONG_ENTRIES_FOLDER = "/dev/shm"  # noqa: S108 - in memory, and one of the few places from which journald accepts files
_PRIORITIES = {"debug": 7, "info": 6, "warn": 4, "error": 3, "dpanic": 2, "panic": 2, "fatal": 2}
_DEFAULT_PRIORITY = 6


class JournalStream:
    """A LogStream that writes to the journal.  Raises OSError if there is none."""

    def __init__(self, path: str = SOCKET_PATH, fallback: LogStream | None = None) -> None:
        """Connect to the socket at *path*.  Lines that cannot be sent go to *fallback*, by default standard error."""
        self._fallback: LogStream = bytes_stream(sys.stderr) if fallback is None else fallback
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        try:
            self._socket.connect(path)
        except OSError as error:
            self._socket.close()
            raise OSError(error.errno, f"cannot connect to the systemd journal: {error.strerror}", path) from error

    def write(self, line: bytes, /) -> object:
        message = entry(line)
        try:
            self._send(message)
        except OSError:
            return self._fallback.write(line)
        return None

    def flush(self) -> object:
        """Flush the fallback.  The journal gets each line immediately."""
        return self._fallback.flush()

    def isatty(self) -> bool:
        """Return False: it is not a terminal."""
        return False

    def close(self) -> None:
        self._socket.close()

    def _send(self, message: bytes) -> None:
        try:
            self._socket.send(message)
        except OSError:  # probably too long for a datagram
            with TemporaryFile(dir=LONG_ENTRIES_FOLDER) as file:
                file.write(message)
                file.flush()
                rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, array("i", [file.fileno()]))
                self._socket.sendmsg([], [rights])


def entry(line: bytes) -> bytes:
    """Return the journal entry of a finished line, JSON or tab-separated, with MESSAGE, PRIORITY and identification."""
    level, caller = _level_and_caller(line)
    fields = {
        b"MESSAGE": line.rstrip(b"\n"),
        b"PRIORITY": b"%d" % _PRIORITIES.get(level, _DEFAULT_PRIORITY),
        b"PACKAGE": str(PurePosixPath(caller).parent).encode(),
        b"SYSLOG_IDENTIFIER": b"actcd",
    }
    return b"".join(_field(name, value) for name, value in fields.items())


def _field(name: bytes, value: bytes) -> bytes:
    if b"\n" in value:
        return b"%b\n%b%b\n" % (name, len(value).to_bytes(8, "little"), value)
    return b"%b=%b\n" % (name, value)


def _level_and_caller(line: bytes) -> tuple[str, str]:
    try:
        fields = json.loads(line)
        return str(fields["level"]), str(fields["caller"])
    except ValueError, KeyError, TypeError:
        columns = line.decode(errors="replace").split("\t", 3)
        return (columns[1], columns[2]) if len(columns) == 4 else ("", "")
