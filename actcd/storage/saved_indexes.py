"""The files of saved key indexes (core/mvcc/index/saving.py).

    for each piece: its size (4 bytes), CRC-32C of all pieces so far (4), the piece; little-endian

A file's name has its last checksum. So a piece is verified before it is decoded, and the whole file by its name.
"""

from __future__ import annotations

from contextlib import suppress
from struct import Struct
from threading import Lock
from typing import TYPE_CHECKING, Final

from actcd.core import crc32c
from actcd.files.datasync import datasync
from actcd.files.errors import naming
from actcd.files.piecewise_delete import delete_in_pieces
from actcd.files.status import exists, files_in
from actcd.files.streams import create_file, open_file

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from pathlib import Path

    from actcd.core.progress import ReportProgress

SUFFIX: Final = ".keys"
SYNCED_BYTES: Final = 4 << 20
"""Number of bytes synced at a time. The raft log's syncs may wait for such a sync, so it must be short."""
_HEADER: Final = Struct("<II")
_UNFINISHED: Final = f"index-unfinished{SUFFIX}"


class SavedIndexes:
    """The files in *directory*. Any thread may use it."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._sizes_bytes = {path.name: path.lstat().st_size for path in files_in(directory, f"*{SUFFIX}")}
        self._newest = ""
        """The name of the last saved file, which the store may not have written yet."""
        self._changing = Lock()

    @property
    def size_bytes(self) -> int:
        return sum(self._sizes_bytes.copy().values())

    def save(self, pieces: Iterable[bytes], rest: Callable[[], None], *, durable: bool) -> str:
        """Write a file, and return its name. *rest* is called after each piece. Raises OSError."""
        part, crc, size_bytes = self._directory / _UNFINISHED, 0, 0
        with self._changing:
            part.unlink(missing_ok=True)
            try:
                with create_file(part) as file, naming(part):
                    for piece in pieces:
                        crc, before_bytes = crc32c.extend(crc, piece), size_bytes
                        size_bytes += file.write(_HEADER.pack(len(piece), crc)) + file.write(piece)
                        if durable and size_bytes // SYNCED_BYTES > before_bytes // SYNCED_BYTES:
                            datasync(file.fileno())
                        rest()
                    if durable:
                        file.flush()
                        datasync(file.fileno())
                name = part.rename(self._directory / _name_of(crc)).name
            finally:
                part.unlink(missing_ok=True)
            self._newest, self._sizes_bytes[name] = name, size_bytes
            return name

    def load(self, name: str, progress: ReportProgress) -> Iterator[bytes]:
        """Yield the pieces of a file. Raises OSError or ValueError."""
        path, crc = self._directory / name, 0
        if not exists(path):
            raise ValueError(f"{path} is missing. A member deletes that file while it needs the space")
        with open_file(path) as file:
            total_bytes = path.stat().st_size
            while len(header := file.read(_HEADER.size)) == _HEADER.size:
                size_bytes, expected_crc = _HEADER.unpack(header)
                piece = file.read(min(size_bytes, total_bytes))
                crc = crc32c.extend(crc, piece)
                if not piece or crc != expected_crc:
                    raise ValueError(f"{path} is damaged before offset {file.tell()}")
                progress("bytes of the saved index read", file.tell(), total_bytes)
                yield piece
        if name != _name_of(crc):
            raise ValueError(f"{path} is incomplete, or is not the file that was saved")

    def delete_others(self, named: str) -> None:
        """Delete all files but the *named* and the newest one. Slow."""
        with self._changing:
            self._delete(self._sizes_bytes.keys() - {named, self._newest})

    def delete_all(self) -> None:
        with self._changing:
            self._delete(set(self._sizes_bytes))

    def _delete(self, names: set[str]) -> None:
        for name in names:
            del self._sizes_bytes[name]
            with suppress(OSError):  # the next start finds the file again
                delete_in_pieces(self._directory / name)


def _name_of(crc: int) -> str:
    return f"index-{crc:08x}{SUFFIX}"
