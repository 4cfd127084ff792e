"""The version of actcd itself, and the commit of its sources. core/version.py has etcd's versions, which clients see.

The build hook runs this file before actcd is installed, so it imports nothing of actcd.
"""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path
from typing import Final

VERSION: Final = "0.11.0"
STAMP: Final = "actcd/commit.txt"
"""The file in which wheels and source packages have their commit."""


def commit_of(root: Path) -> str:
    """Return the abbreviated commit of the installation or checkout in *root*, or "unknown"."""
    with suppress(OSError, ValueError):
        text = _text(root / STAMP) or _head(root / ".git")
        if re.fullmatch(r"[0-9a-f]{8,}", text):
            return text[:8]
    return "unknown"


def _head(git: Path) -> str:
    """Read git's files, because the build of an image has no git, and git refuses the checkouts of other users."""
    if git.is_file():  # a worktree or submodule; hides errors: the commit is then unknown
        git = git.parent / _text(git).removeprefix("gitdir: ")
    head, common = _text(git / "HEAD"), git / _text(git / "commondir")
    if not head.startswith("ref: "):
        return head
    branch = head.removeprefix("ref: ")
    packed = (line.partition(" ") for line in _text(common / "packed-refs").splitlines())
    return _text(common / branch) or next((commit for commit, _, name in packed if name == branch), "")


def _text(path: Path) -> str:
    return path.read_text("utf-8").strip() if path.is_file() else ""  # hides errors: the commit is then unknown


COMMIT: Final = commit_of(Path(__file__).parent.parent)
