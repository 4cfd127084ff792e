"""The files `member/damaged` and `member/superseded`, whose note says why a member must not start."""

from __future__ import annotations

from contextlib import closing, suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.core.seats.report import State
    from actcd.files.filesystem import FileSystem


def write_mark(member: Path, state: State, note: str, fs: FileSystem) -> None:
    """Store the mark of *state* in the folder *member*. Raises OSError, and then keeps an existing note."""
    path, part = member / state.value, member / f"{state.value}.part"
    if fs.exists(path):
        try:
            _write(part, note, fs)
            fs.rename(part, path)
        finally:
            with suppress(FileNotFoundError):
                fs.remove(part)
    else:
        _write(path, note, fs)  # on a full disk, this may still leave an empty mark
    fs.fsync_folder(member)


def _write(path: Path, note: str, fs: FileSystem) -> None:
    with closing(fs.create(path)) as file:
        file.write_at(0, f"{note}\n".encode(errors="replace"))
        file.fdatasync()
