"""Keeps a service able to use the files that root creates for it, as with `sudo actcd archive base`."""

from __future__ import annotations

import os
import stat
from typing import TYPE_CHECKING

from actcd.files.datasync import sync_path

if TYPE_CHECKING:
    from pathlib import Path


def nearest_existing(path: Path) -> Path:
    """Return *path*, or else the nearest folder above it that this user can see."""
    return next(filter(os.path.exists, (path, *path.absolute().parents)))


def model_for(path: Path) -> Path | None:
    """Return the place whose owner is to own *path*. None for a new entry of a folder for everybody, such as /tmp."""
    found = nearest_existing(path)
    return None if found != path and found.stat().st_mode & stat.S_IWOTH else found


def give(made: Path | int, model: Path | None) -> bool:
    """If this is root, give a file or folder to the owner of *model*. Return False if the system refuses that.

    It refuses without capabilities, for an owner outside the user namespace, and on many network shares. A link is not
    followed, because the service's user could point one at any file.
    """
    if model is not None and os.geteuid() == 0 and (owner := model.stat()).st_uid:
        try:
            os.chown(made, owner.st_uid, owner.st_gid, follow_symlinks=isinstance(made, int))
        except OSError:
            return False
    return True


def make_folder(folder: Path, model: Path | None, mode: int = 0o700) -> None:
    """Create *folder* with *mode*, and its missing parents, durably and for the owner of *model*."""
    if not folder.is_dir():
        make_folder(folder.parent, model, 0o777)
        folder.mkdir(mode, exist_ok=True)
        give(folder, model)
        sync_path(folder.parent)
