"""A disk in memory, which can fill up, fail, and lose or tear data that was not synced.

power_loss.py has the model of a power loss for real folders.
"""

from __future__ import annotations

import errno
import os
from typing import TYPE_CHECKING, Literal, override

from actcd.files.errors import FileLocked
from actcd.files.filesystem import SECTOR_SIZE_BYTES, File, FileSystem

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path
    from random import Random

Unsynced = Literal["names", "contents"]

_PLENTY_BYTES = 1 << 40
"""Free space of an unlimited disk in memory."""


class _MemoryContent:
    """The contents of a file, and the part that survives a power failure."""

    def __init__(self) -> None:
        self.data = bytearray()
        self.synced_size = 0
        self.unsynced: dict[int, bytes] = {}
        self.lost: dict[int, bytes] = {}
        self.locked_by: MemoryFile | None = None

    def touch(self, start: int, end: int) -> None:
        """Record what the disk contains in the sectors that are about to change."""
        for sector in range(start // SECTOR_SIZE_BYTES, -(-end // SECTOR_SIZE_BYTES)):
            if sector not in self.unsynced:
                at = sector * SECTOR_SIZE_BYTES
                now = bytes(self.data[at : at + SECTOR_SIZE_BYTES])
                self.unsynced[sector] = self.lost.pop(sector, now)

    def resize(self, size: int) -> None:
        if size < len(self.data):
            self.touch(size, len(self.data))
            del self.data[size:]
        else:
            self.data.extend(bytes(size - len(self.data)))

    def sync(self) -> None:
        self.unsynced, self.synced_size = {}, len(self.data)

    def write_back(self, kind: Unsynced) -> None:
        if kind == "contents":
            self.sync()

    def crash(self, random: Random | None) -> None:
        """Revert unsynced changes: everything, or random sectors if *random* is given."""
        if random is None or random.random() < 0.5:
            self.data[self.synced_size :] = bytes(max(0, self.synced_size - len(self.data)))
        for sector, before in sorted((self.unsynced | self.lost).items()):
            at = sector * SECTOR_SIZE_BYTES
            if sector in self.lost or random is None or random.random() < 0.5:
                end = min(at + SECTOR_SIZE_BYTES, len(self.data))
                self.data[at:end] = before.ljust(SECTOR_SIZE_BYTES, b"\0")[: max(0, end - at)]
        self.synced_size, self.unsynced, self.lost, self.locked_by = len(self.data), {}, {}, None

    def unlock(self) -> None:
        self.locked_by = None


class _MemoryFolder:
    """The entries of a folder: the current ones, the durable ones, and all states between them."""

    def __init__(self) -> None:
        self.entries: dict[str, _MemoryContent | _MemoryFolder] = {}
        self.durable: dict[str, _MemoryContent | _MemoryFolder] = {}
        self.history: list[dict[str, _MemoryContent | _MemoryFolder]] = []

    def change(self, entries: dict[str, _MemoryContent | _MemoryFolder]) -> None:
        self.entries = entries
        self.history.append(entries)

    def sync(self) -> None:
        self.durable, self.history = self.entries, []

    def write_back(self, kind: Unsynced) -> None:
        if kind == "names":
            self.sync()
        for entry in self.entries.values():
            entry.write_back(kind)

    def crash(self, random: Random | None) -> None:
        """Revert to the durable entries, or to a random state since then if *random* is given."""
        states = [self.durable, *self.history]
        self.durable = states[0 if random is None else random.randrange(len(states))]
        self.entries, self.history = self.durable, []
        for name in sorted(self.entries):
            self.entries[name].crash(random)

    def unlock(self) -> None:
        for entry in self.entries.values():
            entry.unlock()


class MemoryFile(File):
    """A file handle, which is invalid after a crash of its file system."""

    def __init__(self, system: MemoryFileSystem, path: Path, content: _MemoryContent) -> None:
        self._system = system
        self._path = path
        self._content = content
        self._boot = system.boots
        self._open = True

    @property
    @override
    def descriptor(self) -> int:
        return -1

    @override
    def size(self) -> int:
        return len(self._checked().data)

    @override
    def read_at(self, offset: int, size: int) -> bytes:
        return bytes(self._checked().data[offset : offset + size])

    @override
    def write_at(self, offset: int, data: bytes) -> None:
        content = self._checked()
        self._system.note_change(self._path)
        self._system.writes += 1
        room = self._system.room_for(len(content.data))
        fitting = data if room is None else data[: max(0, room - offset)]
        content.touch(min(offset, len(content.data)), offset + len(fitting))
        if offset > len(content.data):
            content.resize(offset)
        content.data[offset : offset + len(fitting)] = fitting
        if len(fitting) < len(data):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(self._path))

    @override
    def truncate(self, size: int) -> None:
        content = self._checked()
        self._system.note_change(self._path)
        content.resize(size)

    @override
    def preallocate(self, size: int) -> bool:
        content = self._checked()
        self._system.note_change(self._path)
        if not self._system.preallocates:
            return False
        room = self._system.room_for(len(content.data))
        if room is not None and size > room:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(self._path))
        content.resize(max(size, len(content.data)))
        return True

    @override
    def fdatasync(self) -> None:
        content = self._checked()
        self._system.note_change(self._path)
        self._system.syncs += 1
        if self._system.on_sync is not None:
            self._system.on_sync()
        error_number, self._system.next_sync_error = self._system.next_sync_error, None
        if error_number is not None:
            # As on Linux: after a failed sync, the pages count as clean, and no later sync writes them.
            content.lost.update(content.unsynced)
            content.unsynced = {}
            raise OSError(error_number, os.strerror(error_number), str(self._path))
        content.sync()

    @override
    def lock(self) -> None:
        content = self._checked()
        if content.locked_by not in {None, self}:
            raise FileLocked(str(self._path))
        content.locked_by = self

    @override
    def close(self) -> None:
        self._open = False
        if self._content.locked_by is self:
            self._content.locked_by = None

    def _checked(self) -> _MemoryContent:
        if not self._open or self._boot != self._system.boots:
            raise OSError(errno.EBADF, os.strerror(errno.EBADF), str(self._path))
        return self._content


class MemoryFileSystem(FileSystem):
    """A disk in memory that can fill up, fail syncs, and lose or tear data that was not synced.

    *capacity_bytes* limits the total size of all files; None means unlimited. *next_sync_error* is the errno with which
    the next fdatasync fails. *changes_left* is the number of changes before a power failure, after which only `crash`
    works. *preallocates* is False for a disk that cannot reserve space. *writes* and *syncs* count calls. Each
    fdatasync calls *on_sync*, which may take time.
    """

    def __init__(self, capacity_bytes: int | None = None) -> None:
        self.capacity_bytes = capacity_bytes
        self.preallocates = True
        self.next_sync_error: int | None = None
        self.on_sync: Callable[[], None] | None = None
        self.changes_left: int | None = None
        self.writes = 0
        self.syncs = 0
        self.boots = 0
        self._root = _MemoryFolder()

    def crash(self, random: Random | None = None) -> None:
        """Lose everything that was not synced. With *random*, keep random sectors and names of it."""
        self.boots += 1
        self.next_sync_error = self.changes_left = None
        self._root.crash(random)

    def crash_keeping(self, kind: Unsynced) -> None:
        """Lose everything that was not synced, except all changes of one *kind*."""
        self._root.write_back(kind)
        self.crash()

    def end_process(self) -> None:
        """Invalidate all handles and locks. All written data remains, as in the page cache."""
        self.boots += 1
        self.next_sync_error = self.changes_left = None
        self._root.unlock()

    def note_change(self, path: Path) -> None:
        """Count a change before it is made, or raise an error if the power has failed."""
        if self.changes_left is None:
            return
        if self.changes_left == 0:
            raise OSError(errno.EIO, "power failed", str(path))
        self.changes_left -= 1

    def room_for(self, size: int) -> int | None:
        """Return the maximum size to which a file of *size* bytes may grow."""
        if self.capacity_bytes is None:
            return None
        return size + self.capacity_bytes - self.used_bytes()

    def used_bytes(self) -> int:
        """Return the total size of all files."""
        return self._used(self._root)

    @override
    def make_folder(self, folder: Path) -> None:
        self.note_change(folder)
        at = self._root
        for part in folder.parts:
            below = at.entries.get(part)
            if below is None:
                below = _MemoryFolder()
                at.change({**at.entries, part: below})
                at.sync()
            if not isinstance(below, _MemoryFolder):
                raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(folder))
            at = below

    @override
    def exists(self, path: Path) -> bool:
        try:
            self._find(path)
        except OSError:
            return False
        return True

    @override
    def list(self, folder: Path) -> list[str]:
        return sorted(self._folder(folder).entries)

    @override
    def create(self, path: Path) -> MemoryFile:
        self.note_change(path)
        folder = self._folder(path.parent)
        content = folder.entries.get(path.name)
        if isinstance(content, _MemoryContent):
            content.resize(0)
        else:
            content = _MemoryContent()
            folder.change({**folder.entries, path.name: content})
        return MemoryFile(self, path, content)

    @override
    def open(self, path: Path) -> MemoryFile:
        content = self._find(path)
        if not isinstance(content, _MemoryContent):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), str(path))
        return MemoryFile(self, path, content)

    @override
    def open_to_read(self, path: Path) -> MemoryFile:
        return self.open(path)

    @override
    def rename(self, old: Path, new: Path) -> None:
        self.note_change(new)
        assert old.parent == new.parent, (old, new)
        folder = self._folder(old.parent)
        renamed = self._find(old)
        others = {name: entry for name, entry in folder.entries.items() if name not in {old.name, new.name}}
        folder.change({**others, new.name: renamed})

    @override
    def remove(self, path: Path) -> None:
        self.note_change(path)
        self._find(path)
        folder = self._folder(path.parent)
        folder.change({name: entry for name, entry in folder.entries.items() if name != path.name})

    @override
    def remove_in_pieces(self, path: Path) -> None:
        self.remove(path)

    @override
    def fsync_folder(self, folder: Path) -> None:
        self.note_change(folder)
        self._folder(folder).sync()

    @override
    def free_bytes(self, folder: Path) -> int:
        self._folder(folder)
        return _PLENTY_BYTES if self.capacity_bytes is None else max(0, self.capacity_bytes - self.used_bytes())

    def _find(self, path: Path) -> _MemoryContent | _MemoryFolder:
        at: _MemoryContent | _MemoryFolder = self._root
        for part in path.parts:
            below = at.entries.get(part) if isinstance(at, _MemoryFolder) else None
            if below is None:
                raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), str(path))
            at = below
        return at

    def _folder(self, path: Path) -> _MemoryFolder:
        found = self._find(path)
        if not isinstance(found, _MemoryFolder):
            raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), str(path))
        return found

    def _used(self, at: _MemoryContent | _MemoryFolder) -> int:
        if isinstance(at, _MemoryContent):
            return len(at.data)
        return sum(self._used(entry) for entry in at.entries.values())
