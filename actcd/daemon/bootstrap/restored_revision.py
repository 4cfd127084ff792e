"""The file in which a restore records its revision. With it, extensions recognize cursors from before the restore."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.files.filesystem import FileSystem

RESTORED_REVISION: Final = "member/restored-revision"


def record_restored_revision(fs: FileSystem, data_dir: Path, revision: int) -> None:
    path = data_dir / RESTORED_REVISION
    with closing(fs.create(path)) as file:
        file.write_at(0, b"%d\n" % revision)
        file.fdatasync()
    fs.fsync_folder(path.parent)


def restored_revision(data_dir: str) -> int:
    """Return 0 for data that was not restored."""
    try:
        return int(Path(data_dir, RESTORED_REVISION).read_bytes())
    except (OSError, ValueError):
        return 0
