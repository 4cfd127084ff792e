"""The files that remain if a program is killed, or the machine loses power, at any moment.

The program runs once, in this process. Before each of its writes, syncs and changes of names, its folder is copied in
each state that a start could find. A kill leaves all written data. A power failure leaves the synced data: alone, with
half of the later appends, or with the later deletions of files.

LevelDB's own syncs are not observed. All its files count as synced except its log, for which it guarantees nothing.
The folder of records beside them has only what was synced.
"""

from __future__ import annotations

import os
import shutil
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any

from actcd.storage.leveldb import LevelDbBackend

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    import pytest

    Look = Callable[[str, Path], None]

KILLED, POWER_LOST, PARTLY_SYNCED = "killed", "power lost", "power lost, with half of what was not synced"
DELETIONS_SYNCED = "power lost, with the deletions that were not synced"
_SYNCS = ("fsync", "fdatasync")
_CHANGES = ("pwrite", "ftruncate", "rename", "replace", "unlink", "rmdir", "mkdir")


class Moments:
    """Watches *folder*, and calls *look* with a copy of the possible remains at each moment."""

    def __init__(self, folder: Path, look: Look, monkeypatch: pytest.MonkeyPatch) -> None:
        self._count = 0
        self._folder = folder
        self._left = folder.with_name(f"{folder.name}.left")
        self._look = look
        self._names: dict[int, dict[str, int]] = {}
        """The durable names in each folder, by inode."""
        self._contents: dict[int, bytes] = {}
        self._held: dict[int, int] = {}
        """Open descriptors, so that no inode is reused."""
        self._seen: set[bytes] = set()
        self._looking = False
        for path in (folder, *folder.rglob("*")):
            self._make_durable(path)
        for name in _SYNCS:
            monkeypatch.setattr(os, name, self._sync)
        for name in _CHANGES:
            monkeypatch.setattr(os, name, self._watched(getattr(os, name)))
        for name in ("write", "compact"):
            monkeypatch.setattr(LevelDbBackend, name, self._watched(getattr(LevelDbBackend, name)))

    def end(self) -> None:
        """Check all remains of the complete program, also those that an earlier moment has left. Then stop watching."""
        self._seen.clear()
        self._see()
        self._looking = True
        for descriptor in self._held.values():
            os.close(descriptor)

    def _watched(self, change: Callable[..., Any]) -> Callable[..., Any]:
        def watched(*args: Any, **kwargs: Any) -> Any:
            if not self._looking:
                self._see()
            return change(*args, **kwargs)

        return watched

    def _sync(self, descriptor: int) -> None:
        """Record a sync, which needs no real disk here."""
        if not self._looking:
            self._see()
            self._make_durable(Path(f"/proc/self/fd/{descriptor}").readlink())

    def _make_durable(self, path: Path) -> None:
        if not path.is_relative_to(self._folder) or not path.exists():
            return
        inode = self._inode(path)
        if path.is_dir():
            self._names[inode] = {each.name: self._inode(each) for each in path.iterdir()}
        else:
            self._contents[inode] = path.read_bytes()

    def _inode(self, path: Path) -> int:
        inode = path.stat().st_ino
        if inode not in self._held:
            self._held[inode] = os.open(path, os.O_RDONLY)
        return inode

    def _see(self) -> None:
        self._looking = True
        self._count += 1
        try:
            for fate in (KILLED, POWER_LOST, PARTLY_SYNCED, DELETIONS_SYNCED):
                if fate is KILLED:
                    _copy(self._folder, self._left)
                else:
                    self._lay(self._inode(self._folder), self._left, fate)
                content = _digest(self._left)
                if content not in self._seen:  # most moments leave the same files as an earlier one
                    self._seen.add(content)
                    self._look(f"{fate} at moment {self._count}", self._left)
                shutil.rmtree(self._left)
        finally:
            self._looking = False

    def _lay(self, inode: int, target: Path, fate: str) -> None:
        """Write the durable contents of a folder to *target*, with its current names."""
        target.mkdir()
        now = Path(f"/proc/self/fd/{self._held[inode]}")
        if (now / "CURRENT").exists():
            for path in _files(now):
                content = path.read_bytes()
                if path.suffix == ".log":
                    content = _left_of(content, self._contents.get(path.stat().st_ino, b""), fate)
                (target / path.name).write_bytes(content)
            records = now / "records"
            if records.exists():
                self._lay(self._inode(records), target / "records", fate)
            return
        for name, each in self._names.get(inode, {}).items():
            held = Path(f"/proc/self/fd/{self._held[each]}")
            if fate is DELETIONS_SYNCED and not held.stat().st_nlink and not (now / name).exists():
                continue
            if held.is_dir():
                self._lay(each, target / name, fate)
            else:
                (target / name).write_bytes(_left_of(held.read_bytes(), self._contents.get(each, b""), fate))


def _left_of(content: bytes, synced: bytes, fate: str) -> bytes:
    """Return the durable contents of a file whose last sync may have had other content."""
    if fate is not PARTLY_SYNCED or not content.startswith(synced):
        return synced
    return content[: (len(synced) + len(content)) // 2]


def _files(folder: Path) -> Iterator[Path]:
    return (path for path in sorted(folder.iterdir()) if path.is_file())


def _digest(folder: Path) -> bytes:
    """Return a digest of everything that a start finds in *folder*."""
    digest = sha256()
    for path in sorted(folder.rglob("*")):
        if path.name not in {"LOG", "LOG.old"}:  # LevelDB's messages for operators
            digest.update(b"%b %d " % (bytes(path.relative_to(folder)), path.stat().st_size))
            digest.update(path.read_bytes() if path.is_file() else b"")
    return digest.digest()


def _copy(source: Path, target: Path) -> None:
    target.mkdir()
    for path in source.iterdir():
        if path.is_dir():
            _copy(path, target / path.name)
        else:
            (target / path.name).write_bytes(path.read_bytes())
