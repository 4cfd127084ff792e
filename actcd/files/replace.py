"""Replaces a file durably: after a crash, it has its old content or all of the new one. The functions raise OSError."""

from __future__ import annotations

import os
from contextlib import contextmanager
from typing import TYPE_CHECKING, BinaryIO

from actcd.files.datasync import full_sync, sync_folder_if_possible

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path


def put_in_place(part: Path, path: Path, rename: Callable[[Path, Path], object] | None = None) -> None:
    """Sync the complete file *part*, rename it to *path*, and sync that folder."""
    with _reopen(part) as file:
        full_sync(file.fileno())
    (rename or os.replace)(part, path)
    sync_folder_if_possible(path.parent)


def _reopen(part: Path) -> BinaryIO:
    """Open a new file for writing, which a sync needs on Windows, even if the umask has denied that to its owner."""
    try:
        return part.open("r+b")
    except PermissionError:
        mode = part.stat().st_mode
        part.chmod(0o600)
        try:
            return part.open("r+b")
        finally:
            part.chmod(mode)


@contextmanager
def replacing(
    path: Path,
    *,
    part: Path | None = None,
    rename: Callable[[Path, Path], object] | None = None,
) -> Iterator[BinaryIO]:
    """Provide a new file with the mode 0600, which takes the place of *path* unless the block fails.

    *part* is its name until then.
    """
    part = part or path.with_name(f"{path.name}.part")
    part.unlink(missing_ok=True)  # left by a crash
    try:
        with open(part, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            yield file
        put_in_place(part, path, rename)
    finally:
        part.unlink(missing_ok=True)
