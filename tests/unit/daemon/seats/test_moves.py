"""What remains when a seat's data is moved aside or replaced: after a power loss, across volumes, and beside others."""

import errno
import os
from pathlib import Path

import pytest

from actcd.daemon.seats.folder import SeatFolder

DATA = ("wal/0.wal", "wal/1.wal", "snap/1.snap", "db/CURRENT")


def fill(folder, age, names=DATA):
    """Create files below the folder `member`. Return their contents, which are their *age* and their names."""
    for name in names:
        file = folder.wal / name[4:] if name.startswith("wal/") else folder.member / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{age} {name}")
    return {f"{age} {name}" for name in names}


def texts(*folders):
    return {path.read_text() for folder in folders for path in folder.rglob("*") if path.is_file()}


class Disk:
    """Follows the names below *root* that a power loss would leave, and fails if it would lose one of *kept*.

    A new name is durable when its folder is synced. An unlinked one may be gone at once.
    """

    def __init__(self, root, kept, monkeypatch):
        self._root, self._kept, self._synced = root, kept, {}
        for folder in (root, *root.rglob("*/")):
            self._record(folder)
        unlink = os.unlink

        def unlinking(path, **options):
            unlink(path, **options)
            if not options:
                self._synced.get(Path(path).parent.stat().st_ino, {}).pop(Path(path).name, None)
                assert self._kept <= {*self.durable().values()}

        monkeypatch.setattr(os, "unlink", unlinking)
        monkeypatch.setattr("actcd.files.datasync.full_sync", self._sync)

    def durable(self, folder=None, path=Path()):
        """Return the contents of the files after a power loss, by their paths."""
        found = {}
        for name, it in self._synced.get(folder or self._root.stat().st_ino, {}).items():
            found |= {path / name: it} if isinstance(it, str) else self.durable(it, path / name)
        return found

    def _sync(self, descriptor):
        for folder in (self._root, *self._root.rglob("*/")):
            if os.path.samestat(folder.stat(), os.fstat(descriptor)):
                self._record(folder)
        assert self._kept <= {*self.durable().values()}

    def _record(self, folder):
        names = {it.name: it.stat().st_ino if it.is_dir() else it.read_text() for it in folder.iterdir()}
        self._synced[folder.stat().st_ino] = names


@pytest.fixture(params=["one volume", "a volume for the log"])
def folder(request, tmp_path, monkeypatch):
    if request.param == "one volume":
        return SeatFolder(tmp_path / "data")
    volume, rename = tmp_path / "volume", os.rename

    def renaming(old, new):
        if Path(old).is_relative_to(volume) != Path(new).is_relative_to(volume):
            raise OSError(errno.EXDEV, "another volume")
        rename(old, new)

    monkeypatch.setattr(os, "rename", renaming)
    return SeatFolder(tmp_path / "data", volume)


def test_a_power_loss_at_any_step_of_a_move_loses_no_data(folder, tmp_path, monkeypatch):
    disk = Disk(tmp_path, fill(folder, "old"), monkeypatch)
    member = folder.move_aside(0.0).relative_to(tmp_path) / "member"
    assert disk.durable() == {member / name: f"old {name}" for name in DATA}
