"""The files of the audit log: FILE, then FILE.1 for the previous one, and so on."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.files.datasync import full_sync
from actcd.files.rotating import RotatingLines
from actcd.override import override

if TYPE_CHECKING:
    from pathlib import Path


class RotatedFile(RotatingLines):
    """Keeps at most *count_max* files, and makes each durable when it ends."""

    def __init__(self, path: Path, size_bytes_max: int, count_max: int) -> None:
        super().__init__(path, size_bytes_max)
        self._count_max = count_max

    @override
    def close(self) -> None:
        full_sync(self._file.fileno())
        super().close()

    @override
    def _set_aside(self) -> None:
        full_sync(self._file.fileno())
        for number in range(self._count_max - 1, 0, -1):
            older = self._numbered(number - 1)
            if older.exists():
                older.replace(self._numbered(number))
        if self._count_max == 1:
            self._path.unlink()

    def _numbered(self, number: int) -> Path:
        return self._path.with_name(f"{self._path.name}.{number}") if number else self._path
