"""Replaces a file durably: after a crash, it has its old content or all of the new one. The functions raise OSError."""

from __future__ import annotations

import errno
import os
import stat
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, BinaryIO, Final

from actcd.files.datasync import sync_folder_if_possible
from actcd.files.status import exists
from actcd.files.streams import new_file

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path


_OTHER_KINDS: Final = {
    stat.S_IFDIR: "a folder",
    stat.S_IFLNK: "a link",
    stat.S_IFIFO: "a pipe",
    stat.S_IFSOCK: "a socket",
}


def put_in_place(part: Path, path: Path, rename: Callable[[Path, Path], object] | None = None) -> None:
    """Rename *part*, which is complete and synced, to *path*, and sync that folder."""
    expect_replaceable(path)
    (rename or os.replace)(part, path)
    sync_folder_if_possible(path.parent)


def expect_replaceable(path: Path) -> None:
    """Raise FileExistsError unless *path* is missing or a regular file.

    A rename would remove a device, pipe or link, and nothing would arrive where that name has pointed.
    """
    with suppress(FileNotFoundError):
        mode = path.lstat().st_mode
        if not stat.S_ISREG(mode):
            kind = _OTHER_KINDS.get(stat.S_IFMT(mode), "a device")
            raise FileExistsError(
                errno.EEXIST,
                f"is {kind}, and only a regular file can be replaced: choose another name, or move it away",
                str(path),
            )


def rename_to_new(part: Path, path: Path) -> None:
    """Give the file *part* the name *path*, unless that exists. The caller removes *part* if it remains."""
    try:
        os.link(part, path)
    except OSError:  # many SMB and FUSE mounts have no hard links
        if exists(path, follows_link=False):
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(path)) from None
        part.rename(path)


@contextmanager
def replacing(
    path: Path,
    *,
    part: Path | None = None,
    rename: Callable[[Path, Path], object] | None = None,
) -> Iterator[BinaryIO]:
    """Provide a new file with the mode 0600, which takes the place of *path* unless the block fails.

    *part* is its name until then. The default suits a folder that this process has locked; elsewhere, use Unfinished.
    """
    part = part or path.with_name(f"{path.name}.part")
    part.unlink(missing_ok=True)  # left by a crash
    try:
        with new_file(part) as file:
            yield file
        put_in_place(part, path, rename)
    finally:
        part.unlink(missing_ok=True)
