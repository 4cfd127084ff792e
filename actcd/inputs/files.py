"""Reads the files that users name: with a limit, in the encodings that editors write, and also from pipes.

The functions raise OSError.
"""

from __future__ import annotations

import errno
import os
import stat
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from typing import TYPE_CHECKING, BinaryIO, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

    from _typeshed import StrPath

TEXT_BYTES_MAX: Final = 16 << 20
"""For configurations, certificates, keys and passwords."""
DATA_BYTES_MAX: Final = 256 << 20
"""For values, seed files, revocation lists and the files of extensions."""
UTF_16_MARKS: Final = (BOM_UTF16_LE, BOM_UTF16_BE)

_PIECE_BYTES: Final = 1 << 16
_pipes: Final[dict[tuple[int, int, int], bytes]] = {}
"""The content of each pipe that was read, because a check and each connection read TLS files again."""


def read_bytes(path: StrPath, bytes_max: int = TEXT_BYTES_MAX) -> bytes:
    """Return the content of a file as it is. A pipe that was read before gives the same content again."""
    if _pipes and (known := _pipes.get(_identity(os.stat(path)))) is not None:  # noqa: PTH116
        return known
    with open(path, "rb") as file:  # noqa: PTH123 - errors name the path as it was typed
        status = os.fstat(file.fileno())
        if stat.S_ISREG(status.st_mode) and status.st_size > bytes_max:
            raise _too_large(path, bytes_max)
        content = read_rest(file, path, bytes_max)
        if stat.S_ISFIFO(status.st_mode) and content:
            _pipes[_identity(os.fstat(file.fileno()))] = content
        return content


def _identity(status: os.stat_result) -> tuple[int, int, int]:
    return status.st_dev, status.st_ino, status.st_mtime_ns


def read_rest(stream: BinaryIO, name: StrPath, bytes_max: int) -> bytes:
    """Read *stream* to its end. Errors call it *name*."""
    pieces, size_bytes = [], 0
    while piece := stream.read(_PIECE_BYTES):
        pieces.append(piece)
        size_bytes += len(piece)
        if size_bytes > bytes_max:
            raise _too_large(name, bytes_max)
    return b"".join(pieces)


def read_lines(stream: BinaryIO, name: str) -> Iterator[bytes]:
    """Yield each line of *stream* as soon as it is complete, without a byte order mark. Errors call it *name*."""
    while line := stream.readline(DATA_BYTES_MAX + 1):
        if len(line) > DATA_BYTES_MAX:
            raise _too_large(name, DATA_BYTES_MAX)
        yield line.removeprefix(BOM_UTF8)


def read_utf8(path: StrPath, bytes_max: int = TEXT_BYTES_MAX) -> bytes:
    """Return the content of a file, after `as_utf8`."""
    return as_utf8(read_bytes(path, bytes_max))


def read_text(path: StrPath, bytes_max: int = TEXT_BYTES_MAX) -> str:
    """Return the text of a file in UTF-8 or UTF-16. Also raises UnicodeDecodeError."""
    return read_utf8(path, bytes_max).decode()


def as_utf8(content: bytes) -> bytes:
    """Return a text that begins with a byte order mark in UTF-8, without the mark. Other content is unchanged."""
    if not content.startswith(UTF_16_MARKS):
        return content.removeprefix(BOM_UTF8)
    try:
        return content.decode("utf-16").encode()
    except UnicodeError:
        return content


def is_pipe(path: StrPath) -> bool:
    """Whether *path* can be read only once, like a shell's `<(command)`."""
    try:
        return stat.S_ISFIFO(os.stat(path).st_mode)  # noqa: PTH116 - Path takes an empty text for the current folder
    except (OSError, ValueError):
        return False


def is_stream(path: str) -> bool:
    """Whether *path* can be read only once: a pipe, a terminal, or a descriptor that the process has inherited."""
    return path.startswith(("/dev/stdin", "/dev/tty", "/dev/fd/", "/proc/self/fd/")) or is_pipe(path)


def _too_large(name: StrPath, bytes_max: int) -> OSError:
    return OSError(errno.EFBIG, f"File too large: the limit is {bytes_max:,} bytes", os.fspath(name))
