"""Raft snapshot files: their format, the choice at a start, and damaged and old files."""

from __future__ import annotations

import errno
from pathlib import Path

import pytest

from actcd.core.raft.messages import ConfState, Snapshot, SnapshotMetadata
from actcd.core.types import Index, MemberId, Term
from actcd.files.filesystem import PosixFileSystem
from actcd.wal.errors import DiskFull, WalFailed
from actcd.wal.snapshots import Snapshotter
from tests.support.memory_filesystem import MemoryFileSystem
from tests.unit.wal.logs import resembling

FOLDER = Path("/data/snap")


def snapshot(index: int, term: int = 1, data: bytes = b"state") -> Snapshot:
    """Return a snapshot with one voter."""
    return Snapshot(SnapshotMetadata(ConfState((MemberId(7),)), Index(index), Term(term)), data)


def at(*places: tuple[int, int]) -> set[tuple[Index, Term]]:
    """Return the (index, term) pairs that a log has recorded."""
    return {(Index(index), Term(term)) for index, term in places}


@pytest.fixture
def fs() -> MemoryFileSystem:
    """A disk with an empty snap folder."""
    made = MemoryFileSystem()
    made.make_folder(FOLDER)
    return made


def damage(fs: MemoryFileSystem, name: str, offset: int, data: bytes) -> None:
    """Overwrite some bytes of a file."""
    file = fs.open(FOLDER / name)
    file.write_at(offset, data)
    file.close()


def test_a_snapshot_file_is_etcds(fs: MemoryFileSystem) -> None:
    """Name, checksum and content are etcd's, byte by byte."""
    Snapshotter(FOLDER, fs, 0).save(snapshot(0x1A, term=2, data=b"x"))
    name = "0000000000000002-000000000000001a.snap"
    assert fs.list(FOLDER) == [name]
    file = fs.open(FOLDER / name)
    content = bytes.fromhex("0a01 78 120a 0a04 0807 2800 101a 1802")
    expected = bytes.fromhex("08e5a6fe8609 120f") + content
    assert file.read_at(0, 1000) == expected


def test_the_latest_valid_snapshot_is_used(fs: MemoryFileSystem) -> None:
    """Terms are compared before indexes. Snapshots that the log does not know are ignored and stay."""
    snapshots = Snapshotter(FOLDER, fs, 0)
    for one in (snapshot(30), snapshot(20, term=2), snapshot(25, term=2), snapshot(40)):
        snapshots.save(one)
    assert snapshots.newest(at((30, 1), (20, 2), (25, 2), (40, 1))) == snapshot(25, term=2)
    assert snapshots.newest(at((30, 1), (20, 2), (25, 1))) == snapshot(20, term=2)
    assert snapshots.newest(at((31, 1))) is None
    assert snapshots.newest(set()) is None
    assert len(fs.list(FOLDER)) == 4


@pytest.mark.parametrize("offset", [0, 3, 7, 20])
def test_a_damaged_snapshot_is_set_aside(fs: MemoryFileSystem, offset: int) -> None:
    """The previous one is used, and the damaged file stays for an investigation."""
    snapshots = Snapshotter(FOLDER, fs, 0)
    snapshots.save(snapshot(10))
    snapshots.save(snapshot(20))
    name = "0000000000000001-0000000000000014.snap"
    damage(fs, name, offset, b"\xee")
    assert snapshots.newest(at((10, 1), (20, 1))) == snapshot(10)
    assert name in fs.list(FOLDER)
    snapshots.set_damaged_aside()
    assert fs.list(FOLDER) == ["0000000000000001-000000000000000a.snap", f"{name}.broken"]


def test_all_damaged_snapshots_are_set_aside(fs):
    """The checksum of an empty file is correct, too."""
    names = [f"{number:016x}-{number:016x}.snap" for number in (0, 0x10, 0x11)]
    for name in names:
        fs.create(FOLDER / name).close()
    snapshots = Snapshotter(FOLDER, fs, 0)
    assert snapshots.newest() is None
    snapshots.set_damaged_aside()
    assert fs.list(FOLDER) == [f"{name}.broken" for name in names]


@pytest.mark.parametrize("name", resembling("0000000000000001-000000000000000a.snap"))
def test_a_file_that_only_resembles_a_snapshot_is_neither_read_nor_deleted(fs, name):
    fs.create(FOLDER / name).close()
    snapshots = Snapshotter(FOLDER, fs, 1)
    snapshots.save(snapshot(20))
    snapshots.purge(snapshot(20))
    snapshots.forget_after(Index(0), Term(0))
    assert snapshots.newest() is None
    snapshots.set_damaged_aside()
    snapshots.clear_unfinished()
    assert fs.list(FOLDER) == [name]


def test_a_snapshot_under_another_name_is_set_aside(fs: MemoryFileSystem) -> None:
    """The log does not know a file that was renamed by hand."""
    snapshots = Snapshotter(FOLDER, fs, 0)
    snapshots.save(snapshot(10))
    fs.rename(FOLDER / "0000000000000001-000000000000000a.snap", FOLDER / "0000000000000001-000000000000000b.snap")
    assert snapshots.newest(at((11, 1))) is None
    snapshots.set_damaged_aside()
    assert fs.list(FOLDER) == ["0000000000000001-000000000000000b.snap.broken"]


def test_purge_keeps_the_newest(fs: MemoryFileSystem) -> None:
    """Only this kind of file is counted and removed. 0 keeps all."""
    fs.create(FOLDER / "db").close()
    fs.create(FOLDER / "0000000000000001.snap.db").close()
    snapshots = Snapshotter(FOLDER, fs, 2)
    for index in range(1, 6):
        snapshots.save(snapshot(index))
    Snapshotter(FOLDER, fs, 0).purge(snapshot(5))
    assert len(fs.list(FOLDER)) == 7
    snapshots.purge(snapshot(5))
    snapshots.purge(snapshot(5))
    assert fs.list(FOLDER) == [
        "0000000000000001-0000000000000004.snap",
        "0000000000000001-0000000000000005.snap",
        "0000000000000001.snap.db",
        "db",
    ]


def test_purge_keeps_the_snapshot_in_the_log(fs: MemoryFileSystem) -> None:
    """The snapshot that the log has recorded stays, even if there are newer files."""
    snapshots = Snapshotter(FOLDER, fs, 1)
    for index in (10, 20, 30):
        snapshots.save(snapshot(index))
    snapshots.purge(snapshot(20))
    assert fs.list(FOLDER) == ["0000000000000001-0000000000000014.snap", "0000000000000001-000000000000001e.snap"]


def test_a_start_removes_snapshots_newer_than_its_own(fs: MemoryFileSystem) -> None:
    """They are removed durably. Once the log has passed their indexes, they would count as valid."""
    snapshots = Snapshotter(FOLDER, fs, 0)
    for each in (snapshot(10), snapshot(30), snapshot(20, term=2)):
        snapshots.save(each)
    snapshots.forget_after(Index(10), Term(1))
    fs.crash()
    assert fs.list(FOLDER) == ["0000000000000001-000000000000000a.snap"]


def test_a_start_removes_unfinished_files(fs: MemoryFileSystem) -> None:
    """Partial snapshots, of its own or of other members, would occupy space forever."""
    for name in ("tmp-raft-snapshot", "tmp-incoming-0000000000000009-1", "db"):
        fs.create(FOLDER / name).close()
    Snapshotter(FOLDER, fs, 0).clear_unfinished()
    assert fs.list(FOLDER) == ["db"]


def test_saving_is_durable(fs: MemoryFileSystem) -> None:
    """The log's record of a snapshot promises that its file exists."""
    Snapshotter(FOLDER, fs, 0).save(snapshot(10))
    fs.crash()
    assert Snapshotter(FOLDER, fs, 0).newest(at((10, 1))) == snapshot(10)


def test_a_full_disk_leaves_no_half_snapshot(fs: MemoryFileSystem) -> None:
    """No file appears, the space is released, and saving works when there is more."""
    snapshots = Snapshotter(FOLDER, fs, 0)
    fs.capacity_bytes = 100
    large = snapshot(10, data=b"x" * 200)
    with pytest.raises(DiskFull, match=r"000a\.snap"):
        snapshots.save(large)
    assert fs.used_bytes() == 0
    assert snapshots.newest(at((10, 1))) is None
    fs.capacity_bytes = None
    snapshots.save(large)
    assert snapshots.newest(at((10, 1))) == large


def test_other_failures_are_final(fs: MemoryFileSystem) -> None:
    """All other disk errors are failures of the log."""
    snapshots = Snapshotter(FOLDER, fs, 1)
    snapshots.save(snapshot(10))
    fs.next_sync_error = errno.EIO
    with pytest.raises(WalFailed, match="Input/output error"):
        snapshots.save(snapshot(20))
    snapshots.save(snapshot(30))
    damage(fs, "0000000000000001-000000000000001e.snap", 9, b"\xee")
    fs.changes_left = 0
    with pytest.raises(WalFailed, match="power failed"):
        snapshots.purge(snapshot(30))
    assert snapshots.newest(at((30, 1))) is None
    with pytest.raises(WalFailed, match="power failed"):
        snapshots.set_damaged_aside()


def test_a_removal_that_is_not_durable_fails(fs: MemoryFileSystem) -> None:
    snapshots = Snapshotter(FOLDER, fs, 0)
    snapshots.save(snapshot(10))
    fs.changes_left = 1
    with pytest.raises(WalFailed, match="power failed"):
        snapshots.forget_after(Index(5), Term(1))


def test_an_unreadable_file_is_not_skipped_like_a_damaged_one(tmp_path: Path) -> None:
    (tmp_path / "0000000000000001-000000000000000a.snap").mkdir()
    with pytest.raises(WalFailed, match=r"000a\.snap"):
        Snapshotter(tmp_path, PosixFileSystem(), 0).newest()
