"""Standard output and standard error as log outputs, also in programs that have replaced them."""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from typing import TYPE_CHECKING, BinaryIO, TextIO

from actcd.files.log_file import write_all

if TYPE_CHECKING:
    from actcd.daemon.logging.logger import LogStream


def bytes_stream(stream: TextIO | None) -> LogStream:
    """Return the LogStream for *stream*, which is sys.stdout or sys.stderr."""
    buffer = getattr(stream, "buffer", None)
    return TextStream(stream) if buffer is None else file_stream(buffer)


def file_stream(file: BinaryIO) -> LogStream:
    """Return the LogStream for *file*."""
    with suppress(OSError, ValueError):  # it is in memory, or closed
        if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
            return PipeStream(file)
    return file


class PipeStream:
    """A LogStream on a pipe, socket or terminal.

    It bypasses the file's buffer: a blocked write would hold its lock, which the interpreter needs at its end.
    """

    def __init__(self, file: BinaryIO) -> None:
        self._file = file

    def write(self, line: bytes, /) -> None:
        write_all(self._file.fileno(), line)

    def flush(self) -> None:
        """Do nothing: there is no buffer."""

    def isatty(self) -> bool:
        return self._file.isatty()

    def close(self) -> None:
        self._file.close()


class TextStream:
    """A LogStream on top of a text-only stream, as in notebooks.

    The stream is None in programs without standard streams.
    """

    def __init__(self, stream: TextIO | None) -> None:
        self._stream = stream

    def write(self, line: bytes, /) -> None:
        """Write *line* as text."""
        if self._stream is not None:
            self._stream.write(line.decode())

    def flush(self) -> None:
        if self._stream is not None:
            self._stream.flush()

    def isatty(self) -> bool:
        """Return whether it is a terminal."""
        return self._stream is not None and self._stream.isatty()
