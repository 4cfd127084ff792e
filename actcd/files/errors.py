"""Errors of files: their names and texts, a full disk, and a file that another process has locked."""

from __future__ import annotations

import errno
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

DISK_FULL_ERRNOS = frozenset({errno.ENOSPC, errno.EDQUOT})
"""Errors that can be resolved by freeing disk space."""


def finds_space(work: Callable[[], object]) -> bool:
    """Call *work*. Return False if it raises the OSError of a full disk."""
    try:
        work()
    except OSError as error:
        if error.errno not in DISK_FULL_ERRNOS:
            raise
        return False
    return True


def add_name(error: OSError, path: str | Path) -> None:
    """Let *error* name *path*. Python names no file in the errors of calls that take a descriptor."""
    if error.filename is None and error.errno is not None:
        error.filename = str(path)


@contextmanager
def naming(path: str | Path) -> Iterator[None]:
    """Let an OSError of this context name *path*, unless it names a file already."""
    try:
        yield
    except OSError as error:
        add_name(error, path)
        raise


def error_text(error: BaseException) -> str:
    """Return the text of *error* for an operator."""
    return f"{error.filename}: {error.strerror}" if isinstance(error, OSError) and error.filename else str(error)


def causes(error: BaseException | None) -> Iterator[BaseException]:
    """Yield *error*, its cause, and so on."""
    while error is not None:
        yield error
        error = error.__cause__


class FileLocked(Exception):
    """The file is locked by another process, or by another handle of this one."""

    def __init__(self, file: str) -> None:
        super().__init__(f"fileutil: file already locked: {file}")
        self.file = file
