"""Paths of files whose names never repeat, such as those that an archive gets every second."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path


def file_in(folder: Path, relative: str) -> Path:
    """Return `folder / relative`, without keeping the file's name in memory for ever.

    pathlib interns each part of a path that it parses, and Python 3.12.0 to 3.12.6 never free an interned string.
    Ubuntu 24.04 has 3.12.3. `with_name` parses nothing there, so a placeholder is parsed and then replaced.
    Once these releases are unsupported, the operator can replace this function.
    """
    subfolder, _, name = relative.rpartition("/")
    placeholder = folder.joinpath(subfolder, "placeholder")
    return placeholder.with_name(name)
