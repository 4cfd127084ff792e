"""A full disk, and a file that another process has locked."""

from __future__ import annotations

import errno
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable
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


class FileLocked(Exception):
    """The file is locked by another process, or by another handle of this one."""

    def __init__(self, file: str) -> None:
        super().__init__(f"fileutil: file already locked: {file}")
        self.file = file
