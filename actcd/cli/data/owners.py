"""Changes the owner of files that root's tools create in a service's data, so that the service can still open them.

These tools cannot write with the service's rights (files/owners.py), because they read root's backups meanwhile, and
fill mount points that still belong to root. Owners are changed by descriptor, so the service cannot slip in a link.
"""

from __future__ import annotations

import errno
import os
import stat
import sys
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Final

from actcd.wal.log import VOLUME_NAMES

if TYPE_CHECKING:
    from pathlib import Path

_READ: Final = os.O_RDONLY | os.O_NONBLOCK


def give_to_owner(model: Path, *made: Path, is_quiet: bool = False) -> None:
    """If this is root, give its files in and below *made* to the owner of *model*, or print once that it cannot.

    A volume keeps its own entries. The system refuses without capabilities, for an owner outside the user namespace,
    and on many network shares.
    """
    if os.geteuid() or not (owner := model.stat()).st_uid:
        return
    for top in made:
        try:
            with suppress(FileNotFoundError), ExitStack() as opened:
                _give_tree(_enter(top, owner.st_uid, opened), owner)
        except OSError as error:
            if not is_quiet:
                sys.stderr.write(
                    f"note: in {top}, the files still belong to root, which may not give them away: {error.strerror}\n"
                )
            is_quiet = True


def _enter(path: Path, user_id: int, opened: ExitStack) -> int:
    """Open *path*. Raises OSError if it has a link of this user, who owns neither its target nor a later entry."""
    descriptor, link = None, ""
    for name in path.absolute().parts:
        entry = os.lstat(name, dir_fd=descriptor)
        is_link = stat.S_ISLNK(entry.st_mode)
        descriptor = os.open(name, _READ if is_link else _READ | os.O_NOFOLLOW, dir_fd=descriptor)
        opened.callback(os.close, descriptor)
        if os.fstat(descriptor).st_uid == user_id:
            link = ""
        elif is_link and entry.st_uid == user_id:
            link = name
    if link:
        raise OSError(errno.EPERM, f"{link} is a link of the user {user_id} to a place of another user")
    assert descriptor is not None, path
    return descriptor


def _give_tree(top: int, owner: os.stat_result) -> None:
    found = os.fstat(top)
    if stat.S_ISDIR(found.st_mode):
        for name in set(os.listdir(top)) - VOLUME_NAMES:
            with suppress(FileNotFoundError), ExitStack() as opened:
                if stat.S_IFMT(os.lstat(name, dir_fd=top).st_mode) in {stat.S_IFDIR, stat.S_IFREG}:
                    entry = os.open(name, _READ | os.O_NOFOLLOW, dir_fd=top)
                    opened.callback(os.close, entry)
                    _give_tree(entry, owner)
    if found.st_uid == 0:
        os.chown(top, owner.st_uid, owner.st_gid)
