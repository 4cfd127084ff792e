"""Whether a path exists, and what it is.  Only a missing path gives False; other errors are raised as OSError.

The methods of Path and the functions of os.path also return False for a failing disk or a lack of permission.  The
caller would then call a file missing, or create it anew.
"""

from __future__ import annotations

import fnmatch
import os
import stat
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

    from _typeshed import StrPath


def kind_of(path: StrPath, *, follows_link: bool = True) -> int:
    """Return the type of *path*, such as `stat.S_IFIFO`; 0 if it is missing."""
    try:
        return stat.S_IFMT(os.stat(path, follow_symlinks=follows_link).st_mode)  # noqa: PTH116
    except FileNotFoundError, NotADirectoryError, ValueError:  # no name contains a null byte
        return 0


def exists(path: StrPath, *, follows_link: bool = True) -> bool:
    return bool(kind_of(path, follows_link=follows_link))


def is_file(path: StrPath) -> bool:
    return kind_of(path) == stat.S_IFREG


def is_folder(path: StrPath) -> bool:
    return kind_of(path) == stat.S_IFDIR


def is_link(path: StrPath) -> bool:
    return kind_of(path, follows_link=False) == stat.S_IFLNK


def is_pipe_or_device(path: StrPath) -> bool:
    return kind_of(path) in {stat.S_IFIFO, stat.S_IFCHR}


def files_in(folder: Path, pattern: str) -> list[Path]:
    """Return the matching entries of *folder*, sorted; none if it is missing."""
    try:
        return sorted(folder / name for name in fnmatch.filter(os.listdir(folder), pattern))  # noqa: PTH208
    except FileNotFoundError, NotADirectoryError:
        return []
