"""Replaces a file durably: after a crash, it has its old content or all of the new one. The functions raise OSError."""

from __future__ import annotations

import errno
import os
from contextlib import contextmanager
from typing import TYPE_CHECKING, BinaryIO

from actcd.files.datasync import full_sync, sync_path
from actcd.files.owners import give

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path


def put_in_place(part: Path, path: Path, rename: Callable[[Path, Path], object] | None = None) -> None:
    """Sync the complete file *part*, rename it to *path*, and sync that folder."""
    with part.open("r+b") as file:
        full_sync(file.fileno())
    (rename or os.replace)(part, path)
    try:
        sync_path(path.parent)
    except OSError as error:
        # A folder cannot be synced on Windows, without the permission to read it, and on some network shares.
        if error.errno not in {errno.EACCES, errno.EINVAL}:
            raise


@contextmanager
def replacing(
    path: Path,
    *,
    part: Path | None = None,
    owned_like: Path | None = None,
    rename: Callable[[Path, Path], object] | None = None,
) -> Iterator[BinaryIO]:
    """Provide a new file with the mode 0600, which takes the place of *path* unless the block fails.

    *part* is its name until then. If this is root, the file gets the owner of *owned_like*.
    """
    part = part or path.with_name(f"{path.name}.part")
    part.unlink(missing_ok=True)  # left by a crash
    try:
        with open(part, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            yield file
            give(file.fileno(), owned_like)
        put_in_place(part, path, rename)
    finally:
        part.unlink(missing_ok=True)
