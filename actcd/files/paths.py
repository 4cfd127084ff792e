"""Paths of files whose names never repeat, such as those that an archive gets every second."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path


def file_in(folder: Path, relative: str) -> Path:
    """Return `folder / relative`. That operator interns the name, and Python 3.12.0 to 3.12.6 would never free it."""
    below, _, name = relative.rpartition("/")
    return folder.joinpath(below, "_").with_name(name)
