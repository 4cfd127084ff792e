"""Keeps a service able to start after root has run a tool on its data: new files get the owner of their place."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.wal.log import VOLUME_NAMES

if TYPE_CHECKING:
    from pathlib import Path


def nearest_existing(path: Path) -> Path:
    """Return *path*, or else the nearest folder above it that this user can see."""
    return next(filter(os.path.exists, (path, *path.absolute().parents)))


def give_to_owner(model: Path, made: Path) -> None:
    """If this is root, give its files in and below *made* to the owner of *model*.

    Links are not followed, because the service's user could point one at any file.  A volume keeps its own entries.
    """
    if os.geteuid() == 0 and (owner := model.stat()).st_uid:
        for path in (made, *(() if made.is_symlink() else made.rglob("*"))):
            with suppress(FileNotFoundError):
                if VOLUME_NAMES.isdisjoint(path.relative_to(made).parts) and path.lstat().st_uid == 0:
                    os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)
