"""Reads a path as people type it where no shell expands it: in a file, a variable, or after `--flag=`.

Almost any text is a valid relative path, so a URL or a variable would become a local folder, and nothing would fail.
"""

from __future__ import annotations

import errno
import os
import re
from typing import Final

from actcd.inputs.pasted import has_curly_quotes, has_invisible_end, has_placeholder

# ruff: noqa: PTH109, PTH111, PTH112, PTH118, PTH120 - Path would change texts, such as ./~ and s3://

_NO_HOMES: Final = ("/", "/nonexistent")
"""What containers and Debian give to accounts without a home folder."""
_NO_HOME: Final = "its home folder is not known; write the whole path, or begin it with ./"
_HOST_OR_SCHEME: Final = r":(?!\d)|@.*:|\\"
"""The colon of a time or a port is followed by a digit. A backslash begins or continues a path of Windows."""


def read_path(text: str, working_dir: str = "", *, is_written: bool) -> str:
    """Return the path that *text* means. `~` is the home folder.

    With *working_dir*, the result is absolute. A missing file to read stays as it was typed, because a message will
    name it, and the text may be a secret in place of its path.
    """
    if text.startswith("~") and _has_home(text):
        return in_home(text)
    literal = in_folder(text, working_dir)
    return literal if is_written or exists(literal) else text


def read_data_path(text: str, working_dir: str = "") -> str:
    """Return the folder with a member's data that *text* means.

    etcd creates a folder that is named `~`, and a member must not start empty at another place. So what exists there
    stays in use, unless it is an empty folder whose content has moved.
    """
    literal = in_folder(text, working_dir)
    at_home = in_home(text)
    if at_home != text and exists(at_home) and not has_files(literal):
        return at_home
    return literal if exists(literal) else read_path(text, working_dir, is_written=True)


def tilde_fault(text: str, working_dir: str = "") -> str:
    """Return why *text*, which names no member's data, is ambiguous; empty if it is not.

    An archive, backups or a log may have been written to the other place, and would be left behind.
    """
    if not text.startswith("~") or read_data_path(text, working_dir) == read_path(text, working_dir, is_written=True):
        return ""
    if not _has_home(text):
        return _NO_HOME
    return "it also exists below a folder that is named ~; begin it with ./ to use that, or write the whole path"


def path_fault(text: str, working_dir: str = "") -> str:
    """Return why *text* cannot be the path that its author meant, and the way out; empty for a usable path."""
    checked = unforced(text)
    first = checked.partition("/")[0]
    if has_placeholder(checked):
        return "it has a variable or placeholder that was not replaced; write the value itself, or ./ before that name"
    if has_curly_quotes(checked):
        return "it has curly quotes; replace them by straight ones"
    if has_invisible_end(checked):
        return "it begins or ends with an invisible character; type it again"
    if (":" in first or "\\" in first) and re.search(_HOST_OR_SCHEME, first):
        return "a URL or another host would become a local folder; write a path such as /mnt/etcd, or begin it with ./"
    if first.startswith("~") and not _has_home(text) and not exists(read_data_path(text, working_dir)):
        return _NO_HOME
    return ""


def unforced(text: str) -> str:
    """Return the part of a path before its first `./`, from which on all names are taken as they are."""
    return "" if text.startswith("./") else text.partition("/./")[0]


def forced(path: str) -> str:
    """Return a text that is never refused for the absolute *path*."""
    return f"/.{path}" if path_fault(path) else path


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
    return os.path.join(working_dir, text).replace("/./", "/")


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
    return folder if os.path.isdir(folder) else ""  # hides errors: each makes it unusable


def _has_home(text: str) -> bool:
    """Whether the account has a home folder. One that is only missing now counts, so that the path stays the same."""
    name = text.partition("/")[0]
    return in_home(name) not in {name, *_NO_HOMES}


def has_files(path: str) -> bool:
    """Return False only if *path* is an empty folder, or is known to be missing."""
    try:
        return bool(os.listdir(path))  # noqa: PTH208
    except OSError, ValueError:
        return exists(path)


def exists(path: str) -> bool:
    """Return False only if *path* is known to be missing, or the working directory cannot be searched."""
    try:
        os.lstat(path)
    except PermissionError:
        return bool(os.path.dirname(path)) and exists(os.path.dirname(path))
    except OSError as error:
        return error.errno not in {errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG}
    except ValueError:
        return False
    return True
