"""Reads a path as people type it where no shell expands it: in a file, a variable, or after `--flag=`.

Almost any text is a valid relative path, so a slip would create a folder with an odd name, and nothing would fail.
"""

from __future__ import annotations

import os
import re
from typing import Final

from actcd.inputs.slips import pasting_doubt

# ruff: noqa: PTH109, PTH111, PTH112, PTH118, PTH120 - Path would change texts, such as ./~ and s3://

_NO_HOMES: Final = ("/", "/nonexistent")
"""What containers and Debian give to accounts without a home folder."""
_HOST_OR_SCHEME: Final = r":(?!\d)|@.*:|\\"
"""The colon of a time or a port is followed by a digit. A backslash begins or continues a path of Windows."""
_REMOTE: Final = (
    "it is read as a path of this machine, not as a URL or another host; "
    "write a path such as /mnt/etcd. Only the archive takes buckets"
)


def read_path(text: str, working_dir: str = "", *, is_written: bool) -> tuple[str, str]:
    """Return the path that *text* means, and the doubt about it, which is empty if there is none.

    `~` is the home folder. But etcd and earlier versions create a folder that is named `~`, and a member must not start
    empty at another place. So what exists there stays in use, unless it is an empty folder whose content has moved.

    With *working_dir*, the result is absolute. A missing file to read stays as it was typed, because a message will
    name it, and the text may be a secret in place of its path.
    """
    if not text:
        return "", ""
    literal = in_folder(text, working_dir)
    if not text.startswith("~"):
        if is_written:
            return literal, _doubt(text)
        return (literal, "") if _exists(literal) else (text, _doubt(text))
    meant = in_home(text)
    is_at_home = meant != text and _exists(meant)
    if not is_at_home and not _has_home(text):
        return literal if is_written else text, "its home folder is not known; write the whole path"
    if not _exists(literal) or (is_at_home and _is_empty_folder(literal)):
        return meant, pasting_doubt(text)
    advice = f"{meant} exists, too, and is not used" if is_at_home else f"move it to {meant}, or begin it with ./"
    return literal, f"it stays at {literal}, because that exists; {advice}"


def in_folder(text: str, working_dir: str) -> str:
    """Return the path *text* as seen from *working_dir*, which has no symbolic links; unchanged if either is empty.

    A leading `..` is resolved, so that the path still works after the working directory was deleted. A later one stays,
    because it may follow a link.
    """
    if not text or not working_dir:
        return text
    while (first := text.partition("/")[0]) in {".", ".."}:
        working_dir = os.path.dirname(working_dir) if first == ".." else working_dir
        text = text.removeprefix(first).lstrip("/")
    return os.path.join(working_dir, text)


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
    first = text.partition("/")[0]
    is_remote = (":" in first or "\\" in first) and re.search(_HOST_OR_SCHEME, first)
    return pasting_doubt(text) or (_REMOTE if is_remote else "")


def _has_home(text: str) -> bool:
    """Whether the account has a home folder. One that is only missing now counts, so that the path stays the same."""
    name = text.partition("/")[0]
    return in_home(name) not in {name, *_NO_HOMES}


def _is_empty_folder(path: str) -> bool:
    try:
        return not os.listdir(path)  # noqa: PTH208
    except OSError:
        return False


def _exists(path: str) -> bool:
    """Return False only if *path* is known to be missing, or the working directory cannot be searched."""
    try:
        os.lstat(path)
    except PermissionError:
        return bool(os.path.dirname(path)) and _exists(os.path.dirname(path))
    except (OSError, ValueError):
        return False
    return True
