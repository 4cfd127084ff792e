"""Recognizes what people give in place of a snapshot, so that a message can name the remedy."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.files.status import is_folder, is_pipe_or_device

if TYPE_CHECKING:
    from pathlib import Path

_PACKED: Final = {
    b"\x1f\x8b": "gzip",
    b"\x28\xb5\x2f\xfd": "zstd",
    b"\xfd7zXZ": "xz",
    b"BZh": "bzip2",
    b"PK\x03\x04": "zip",
}
_TAR_MARK_AT: Final = 257


def other_kind_of_file(path: Path) -> str:
    """Return what *path* is, and what to do; empty if it may be a database."""
    with suppress(OSError):
        if is_folder(path):
            return "it is a folder; name the file"
        if is_pipe_or_device(path):
            return "it is a pipe or a device, but a snapshot is read several times; save it as a file first"
        with path.open("rb") as file:
            start = file.read(512)
        for mark, packer in _PACKED.items():
            if start.startswith(mark):
                return f"it is packed with {packer}; unpack it first"
        if start.startswith(b"ustar", _TAR_MARK_AT):
            return "it is packed with tar; unpack it first"
    return ""
