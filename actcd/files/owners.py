"""Lets root's commands write files with the rights of a service, as in `sudo actcd archive base`.

A member passes no model to these functions: it is the service, and keeps its files.
"""

from __future__ import annotations

import os
import pwd
import stat
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from actcd.files.datasync import sync_folder_if_possible
from actcd.files.status import is_folder

if TYPE_CHECKING:
    from collections.abc import Iterator


def nearest_existing(path: Path) -> Path:
    """Return *path*, or else the nearest folder above it that this user can see."""
    return next(filter(os.path.exists, (path, *path.absolute().parents)))  # hides errors: as documented


def model_for(path: Path) -> Path | None:
    """Return the place whose owner is to own *path*. None for a new entry of a folder for everybody, such as /tmp."""
    found = nearest_existing(path)
    return None if found != path and found.stat().st_mode & stat.S_IWOTH else found


@contextmanager
def as_owner(model: Path | None, folder: Path) -> Iterator[Path]:
    """If this is root, act as the owner of *model* during this context. Provide the path to use for *folder*.

    The kernel then checks that user's permissions, also behind symbolic links. Root enters *folder* first, because the
    user may be unable to reach it, as with a container's volume on its host. The user and the working directory change
    for the whole process, so it must use no other files and import nothing until the context ends.

    Root stays root if the system refuses the change: without capabilities, or for a user outside the user namespace.
    """
    if model is None or os.geteuid() or not (owner := model.stat()).st_uid:
        yield folder
        return
    with ExitStack() as undo:
        previous = os.open(os.curdir, getattr(os, "O_PATH", os.O_RDONLY))
        undo.callback(os.close, previous)
        os.chdir(folder)
        undo.callback(os.chdir, previous)
        found = Path().stat()
        if found.st_uid == owner.st_uid and ~found.st_mode & stat.S_IRWXU:  # read-only, which its owner may change
            with suppress(OSError):
                Path().chmod(stat.S_IMODE(found.st_mode) | stat.S_IRWXU)
                undo.callback(Path().chmod, stat.S_IMODE(found.st_mode))
        own_groups, own_group = os.getgroups(), os.getegid()
        with suppress(OSError, ValueError):  # some user namespaces forbid only this, and macOS limits their number
            os.setgroups(_groups_of(owner.st_uid))
            undo.callback(os.setgroups, own_groups)
        with suppress(OSError):
            os.setegid(owner.st_gid)
            undo.callback(os.setegid, own_group)
            os.seteuid(owner.st_uid)
            undo.callback(os.seteuid, 0)
        try:
            yield Path()
        except PermissionError as error:
            reason = f"{error.strerror} for the user {os.geteuid()}, as whom this command writes"
            raise PermissionError(error.errno, reason, str(folder)) from error


def _groups_of(user_id: int) -> list[int]:
    try:
        user = pwd.getpwuid(user_id)
    except KeyError:
        return []
    return os.getgrouplist(user.pw_name, user.pw_gid)


def make_folder(folder: Path, model: Path | None, mode: int = 0o700) -> None:
    """Create *folder* with *mode*, and its missing parents, durably and as the owner of *model*."""
    if not is_folder(folder):
        make_folder(folder.parent, model, 0o777)
        with as_owner(model, folder.parent) as parent:
            (parent / folder.name).mkdir(mode, exist_ok=True)
        sync_folder_if_possible(folder.parent)
