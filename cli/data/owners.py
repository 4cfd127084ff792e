"""Keeps a service able to start after root has run a tool on its data: new files get the owner of their place."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.files.owners import give
from actcd.wal.log import VOLUME_NAMES

if TYPE_CHECKING:
    from pathlib import Path


def give_to_owner(model: Path, made: Path) -> None:
    """If this is root, give its files in and below *made* to the owner of *model*, or print that it cannot.

    A volume keeps its own entries.
    """
    if os.geteuid() or not model.stat().st_uid:
        return
    are_given = True
    for path in (made, *(() if made.is_symlink() else made.rglob("*"))):
        with suppress(FileNotFoundError):
            if VOLUME_NAMES.isdisjoint(path.relative_to(made).parts) and path.lstat().st_uid == 0:
                are_given &= give(path, model)
    if not are_given:
        sys.stderr.write(f"note: in {made}, the files still belong to root, which may not give them away\n")
