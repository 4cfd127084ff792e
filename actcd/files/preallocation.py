"""Reserve disk space for a file with fallocate(2).

glibc's posix_fallocate does not report that a file system lacks support. Instead it writes to every block, which takes
longer than the log gains from reserved space, and makes its next sync slow. Later syncs are not faster in a file filled
with zeros.
"""

from __future__ import annotations

import errno
import os
import sys
from contextlib import ExitStack
from functools import cache
from tempfile import TemporaryFile
from typing import TYPE_CHECKING

from actcd.files.errors import finds_space, naming

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

_UNSUPPORTED = frozenset({errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL})


def preallocate(descriptor: int, size: int) -> bool:
    """Extend a file to *size* bytes of zeros with reserved disk space. Return False if this is not supported.

    Raises OSError. If the disk is full, the file may keep some of the reserved space.
    """
    if sys.platform == "darwin":
        return False
    try:
        if (fallocate := _system_call()) is not None:
            fallocate(descriptor, size)
        else:
            os.posix_fallocate(descriptor, 0, size)
    except OSError as error:
        if error.errno in _UNSUPPORTED:
            return False
        raise
    return True


def can_allocate(folder: Path, size: int, files_count: int) -> bool:
    """Return False if the disk of *folder*, or a quota, refuses that many files of *size* bytes in total."""

    def allocate() -> None:
        with naming(folder), ExitStack() as stack:
            files = [stack.enter_context(TemporaryFile(dir=folder)) for _ in range(files_count)]
            preallocate(files[0].fileno(), size)

    return finds_space(allocate)


@cache
def _system_call() -> Callable[[int, int], None] | None:
    """Return fallocate(2) as a function of descriptor and size; None on other systems and without ctypes."""
    if sys.platform != "linux":
        return None
    try:
        import ctypes

        libc = ctypes.CDLL(None, use_errno=True)
        # The C library's off_t may have 32 bits, but fallocate64 always uses 64. musl has only one function, with 64
        # bits.
        call = getattr(libc, "fallocate64", None) or libc.fallocate
    except ImportError, OSError, AttributeError:
        return None
    call.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64)

    def fallocate(descriptor: int, size: int) -> None:
        while call(descriptor, 0, 0, size):
            number = ctypes.get_errno()
            if number != errno.EINTR:
                raise OSError(number, os.strerror(number))

    return fallocate
