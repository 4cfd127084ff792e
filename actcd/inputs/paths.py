"""Reads a path as people type it where no shell expands it: in a file, a variable, or after `--flag=`.

Almost any text is a valid relative path, so a slip would create a folder with an odd name, and nothing would fail.
"""

from __future__ import annotations

import os
from typing import Final

from actcd.inputs.slips import pasting_doubt

# ruff: noqa: PTH109, PTH111, PTH112, PTH118 - Path would change texts, such as ./~ and s3://

_REMOTE: Final = (
    "it is read as a path of this machine, not as a URL or another host; "
    "write a path such as /mnt/etcd. Only the archive takes buckets"
)


def read_path(text: str, working_dir: str = "", *, is_written: bool) -> tuple[str, str]:
    """Return the path that *text* means, and the doubt about it, which is empty if there is none.

    `~` is the home folder. If *text* exists below a folder that is named `~`, it stays in use: etcd and earlier
    versions create such folders, and a member must not start empty at another place.

    With *working_dir*, the result is absolute. A missing file to read stays as it was typed, because a message will
    name it, and the text may be a secret in place of its path.
    """
    if not text:
        return "", ""
    literal, meant = os.path.join(working_dir, text), in_home(text)
    if _exists(literal):
        if meant != text:
            return literal, f"it stays at {literal}, because that exists; move it to {meant}, or begin it with ./"
        return literal, _doubt(text) if is_written else ""
    if meant != text:
        return meant, pasting_doubt(text)
    return literal if is_written else text, _doubt(text)


def in_home(text: str) -> str:
    """Return *text* with its home folder in place of `~` or `~user`; unchanged if that folder is not known."""
    try:
        return os.path.expanduser(text)
    except ValueError:  # no user's name has such characters
        return text


def working_folder() -> str:
    """Return the working directory; empty if its absolute path is not usable, for lack of permissions above it."""
    try:
        folder = os.getcwd()
    except OSError:
        return ""
    return folder if os.path.isdir(folder) else ""


def _doubt(text: str) -> str:
    first, slash, _ = text.partition("/")
    if first.startswith("~"):
        return "its home folder is not known; write the whole path"
    return pasting_doubt(text) or (_REMOTE if slash and first.endswith(":") else "")


def _exists(path: str) -> bool:
    """Return False only if *path* is known to be missing, or the working directory cannot be searched."""
    try:
        os.lstat(path)
    except PermissionError:
        return bool(os.path.dirname(path)) and _exists(os.path.dirname(path))  # noqa: PTH120
    except (OSError, ValueError):
        return False
    return True
