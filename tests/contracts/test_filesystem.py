"""The contract of every FileSystem that the log uses, run on the real one and on the fake."""

from __future__ import annotations

import errno
import fcntl
import os
import resource
import stat
import sys
from pathlib import Path
from random import Random

import pytest

from actcd.files import datasync, filesystem, preallocation
from actcd.files.errors import DISK_FULL_ERRNOS, FileLocked
from actcd.files.filesystem import SECTOR_SIZE_BYTES, FileSystem, PosixFileSystem, UnsyncedFileSystem
from tests.support.linux import needs_linux
from tests.support.memory_filesystem import MemoryFileSystem


@pytest.fixture(params=[MemoryFileSystem, PosixFileSystem, UnsyncedFileSystem])
def fs(request: pytest.FixtureRequest, monkeypatch) -> FileSystem:
    monkeypatch.setattr("actcd.files.filesystem._LAST_SYNC_S", 0.05)
    made: FileSystem = request.param()
    return made


@pytest.fixture
def folder(fs: FileSystem, tmp_path: Path) -> Path:
    """Return an empty folder two levels below an existing one."""
    made = tmp_path / "data" / "wal"
    fs.make_folder(made)
    return made


def test_a_new_file_is_empty_and_listed(fs: FileSystem, folder: Path) -> None:
    """A new file has its name immediately, and names are sorted."""
    for name in ("b", "a", "c"):
        fs.create(folder / name).close()
    assert fs.list(folder) == ["a", "b", "c"]
    assert fs.exists(folder / "a")
    assert not fs.exists(folder / "d")


def test_creating_a_file_again_empties_it(fs: FileSystem, folder: Path) -> None:
    """A spare segment left by a crash must not show its old bytes."""
    file = fs.create(folder / "a")
    file.write_at(0, b"old")
    file.close()
    file = fs.create(folder / "a")
    assert file.size() == 0
    file.close()


def test_writes_have_positions(fs: FileSystem, folder: Path) -> None:
    """Positions count from the start of the file, and gaps are zeros."""
    file = fs.create(folder / "a")
    file.write_at(4, b"world")
    file.write_at(0, b"he")
    assert file.read_at(0, 100) == b"he\0\0world"
    assert file.read_at(4, 3) == b"wor"
    assert file.read_at(9, 3) == b""
    assert file.size() == 9
    file.close()


def test_another_handle_sees_writes(fs: FileSystem, folder: Path) -> None:
    """A reader need not wait for a sync."""
    writer = fs.create(folder / "a")
    writer.write_at(0, b"text")
    reader = fs.open(folder / "a")
    assert reader.read_at(0, 4) == b"text"
    writer.fdatasync()
    writer.close()
    reader.close()


def test_a_file_is_read_without_the_right_to_write(fs: FileSystem, folder: Path) -> None:
    """A backup may belong to another user."""
    writer = fs.create(folder / "a")
    writer.write_at(0, b"text")
    writer.close()
    if isinstance(fs, PosixFileSystem):
        (folder / "a").chmod(0o400)
    reader = fs.open_to_read(folder / "a")
    assert (reader.size(), reader.read_at(1, 10)) == (4, b"ext")
    reader.close()


def test_preallocation_reads_as_zeros_and_keeps_content(fs: FileSystem, folder: Path) -> None:
    """Readers of a log take zeros for its end, so reserved space must contain zeros."""
    file = fs.create(folder / "a")
    file.write_at(0, b"text")
    assert file.preallocate(2000)
    assert file.size() == 2000
    assert file.read_at(0, 2000) == b"text".ljust(2000, b"\0")
    assert file.preallocate(10)
    assert file.size() == 2000
    file.close()


def test_truncated_bytes_come_back_as_zeros(fs: FileSystem, folder: Path) -> None:
    """Removed bytes must not reappear when the file grows again."""
    file = fs.create(folder / "a")
    file.write_at(0, b"text" * 500)
    file.truncate(2)
    assert file.preallocate(2000)
    assert file.read_at(0, 2000) == b"te".ljust(2000, b"\0")
    file.close()


def test_rename_replaces(fs: FileSystem, folder: Path) -> None:
    """A finished file replaces another one atomically, and open handles stay valid."""
    for name in ("new", "old"):
        file = fs.create(folder / name)
        file.write_at(0, name.encode())
        file.close()
    handle = fs.open(folder / "new")
    fs.rename(folder / "new", folder / "old")
    fs.fsync_folder(folder)
    assert fs.list(folder) == ["old"]
    assert handle.read_at(0, 3) == b"new"
    handle.write_at(0, b"now")
    handle.close()
    file = fs.open(folder / "old")
    assert file.read_at(0, 3) == b"now"
    file.close()


def test_a_folder_is_renamed_with_all_in_it(fs: FileSystem, folder: Path) -> None:
    """A new log appears in this way."""
    fs.make_folder(folder / "wal.tmp")
    fs.create(folder / "wal.tmp" / "a").close()
    fs.rename(folder / "wal.tmp", folder / "wal")
    assert fs.list(folder / "wal") == ["a"]
    assert fs.list(folder) == ["wal"]


@pytest.mark.parametrize("way", ["remove", "remove_in_pieces"])
def test_removed_files_are_gone(fs: FileSystem, folder: Path, way: str) -> None:
    """Old segments release their space."""
    remove = getattr(fs, way)
    fs.create(folder / "a").close()
    remove(folder / "a")
    assert not fs.exists(folder / "a")
    with pytest.raises(FileNotFoundError):
        remove(folder / "a")


def test_a_missing_file_cannot_be_opened(fs: FileSystem, folder: Path) -> None:
    """A missing file is an error, not an empty file."""
    with pytest.raises(FileNotFoundError):
        fs.open(folder / "a")
    with pytest.raises(FileNotFoundError):
        fs.list(folder / "b")
    with pytest.raises(FileNotFoundError):
        fs.create(folder / "b" / "a")


def test_a_file_is_locked_once(fs: FileSystem, folder: Path) -> None:
    """Not even the same process gets a second lock. Closing the file releases it."""
    first = fs.create(folder / "a")
    first.lock()
    first.lock()
    second = fs.open(folder / "a")
    with pytest.raises(FileLocked, match="fileutil: file already locked"):
        second.lock()
    first.close()
    second.lock()
    second.close()


def test_a_lock_survives_a_rename(fs: FileSystem, folder: Path) -> None:
    """A spare segment is locked before it gets its final name."""
    first = fs.create(folder / "a")
    first.lock()
    fs.rename(folder / "a", folder / "b")
    second = fs.open(folder / "b")
    with pytest.raises(FileLocked):
        second.lock()
    first.close()
    second.close()


def test_a_closed_file_cannot_be_written(fs: FileSystem, folder: Path) -> None:
    """A write to a closed file is a programming error and must not pass unnoticed."""
    file = fs.create(folder / "a")
    file.close()
    with pytest.raises(OSError, match=os.strerror(errno.EBADF)):
        file.write_at(0, b"x")


def test_posix_modes_are_private(tmp_path: Path) -> None:
    """The log contains all keys and values, so no other user may read it."""
    fs = PosixFileSystem()
    fs.make_folder(tmp_path / "a" / "b")
    fs.create(tmp_path / "a" / "b" / "c").close()
    modes = [stat.S_IMODE((tmp_path / path).stat().st_mode) for path in ("a", "a/b", "a/b/c")]
    assert modes == [0o700, 0o700, 0o600]


@needs_linux
def test_posix_reports_a_full_disk() -> None:
    """The log recognizes a full disk by the operating system's errno."""
    file = PosixFileSystem().open(Path("/dev/full"))
    with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
        file.write_at(0, b"x")
    with pytest.raises(OSError, match=os.strerror(errno.ENODEV)):
        file.preallocate(10)
    file.close()


def test_posix_reports_a_failed_preallocation(tmp_path: Path) -> None:
    """Some file systems reject every preallocation with EINVAL. All of them reject an empty one in this way."""
    file = PosixFileSystem().create(tmp_path / "a")
    assert not file.preallocate(0)
    file.close()


def test_posix_continues_after_a_partial_write(tmp_path: Path) -> None:
    """The operating system may write only a part. The rest is retried, and its error is raised."""
    file = PosixFileSystem().create(tmp_path / "a")
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1000, limits[1]))
    try:
        with pytest.raises(OSError, match=os.strerror(errno.EFBIG)):
            file.write_at(0, b"x" * 1500)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert file.read_at(0, 2000) == b"x" * 1000
    file.close()


def test_posix_waits_for_a_lock_that_is_about_to_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A process that was killed during a sync keeps its locks until the kernel has finished the sync."""
    fs = PosixFileSystem()
    first, second = fs.create(tmp_path / "a"), fs.open(tmp_path / "a")
    first.lock()
    monkeypatch.setattr("actcd.files.filesystem.time.sleep", lambda _seconds: first.close())
    second.lock()
    second.close()


def test_posix_locking_tells_other_errors_apart(tmp_path: Path) -> None:
    """FileLocked means that another process holds the lock."""
    file = PosixFileSystem().create(tmp_path / "a")
    file.close()
    with pytest.raises(OSError, match=os.strerror(errno.EBADF)):
        file.lock()


def memory_file(content: bytes) -> tuple[MemoryFileSystem, Path]:
    """Return a simulated disk with one durable file."""
    fs = MemoryFileSystem()
    fs.make_folder(Path("/d"))
    path = Path("/d/a")
    file = fs.create(path)
    file.write_at(0, content)
    file.fdatasync()
    fs.fsync_folder(Path("/d"))
    file.close()
    return fs, path


def content_of(fs: MemoryFileSystem, path: Path) -> bytes:
    """Return all bytes of a file."""
    file = fs.open(path)
    return file.read_at(0, file.size())


def test_a_crash_loses_what_was_not_synced() -> None:
    """The fake must lose as much as a disk does, or the tests that use it prove nothing."""
    fs, path = memory_file(b"synced")
    file = fs.open(path)
    file.write_at(0, b"changed and longer")
    fs.create(Path("/d/b"))
    fs.crash()
    assert content_of(fs, path) == b"synced"
    assert fs.list(Path("/d")) == ["a"]
    with pytest.raises(OSError, match=os.strerror(errno.EBADF)):
        file.read_at(0, 1)


def test_a_crash_undoes_an_unsynced_truncation() -> None:
    """Truncating a file is no more durable than writing to it."""
    fs, path = memory_file(b"synced" * 300)
    fs.open(path).truncate(3)
    fs.crash()
    assert content_of(fs, path) == b"synced" * 300


def test_a_crash_tears_at_sectors() -> None:
    """Any set of whole sectors of an unsynced write may survive."""
    seen = set()
    for seed in range(40):
        fs, path = memory_file(b"o" * 3 * SECTOR_SIZE_BYTES)
        fs.open(path).write_at(0, b"n" * 3 * SECTOR_SIZE_BYTES)
        fs.crash(Random(seed))
        content = content_of(fs, path)
        sectors = [content[at : at + SECTOR_SIZE_BYTES] for at in range(0, len(content), SECTOR_SIZE_BYTES)]
        assert all(len(set(sector)) == 1 for sector in sectors)
        seen.add(tuple(chr(sector[0]) for sector in sectors))
    assert len(seen) == 8


def test_a_failed_sync_is_not_repaired_by_the_next() -> None:
    """Linux drops pages that it could not write, and marks them as clean. The next sync then succeeds."""
    fs, path = memory_file(b"synced")
    file = fs.open(path)
    file.write_at(0, b"wrote!")
    fs.next_sync_error = errno.EIO
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        file.fdatasync()
    file.fdatasync()
    assert content_of(fs, path) == b"wrote!"
    fs.crash()
    assert content_of(fs, path) == b"synced"


def test_a_full_disk_writes_what_fits() -> None:
    """ENOSPC leaves a partial write, as on a real file system."""
    fs, path = memory_file(b"12345")
    fs.capacity_bytes = 8
    file = fs.open(path)
    with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
        file.write_at(4, b"abcdefgh")
    assert content_of(fs, path) == b"1234abcd"
    with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
        file.preallocate(9)
    file.truncate(2)
    assert file.preallocate(8)


def test_a_disk_reports_its_free_space(fs: FileSystem, folder: Path) -> None:
    """The limits for writes are computed from the free space."""
    assert fs.free_bytes(folder) > 1 << 20
    with pytest.raises(FileNotFoundError):
        fs.free_bytes(folder / "none")


def test_a_disk_in_memory_fills_up() -> None:
    """Space used by files is not free. A disk that was made smaller has no free space."""
    fs, path = memory_file(b"12345")
    fs.capacity_bytes = 8
    assert fs.free_bytes(path.parent) == 3
    fs.capacity_bytes = 4
    assert fs.free_bytes(path.parent) == 0


def test_a_failed_preallocation_uses_no_space(tmp_path: Path) -> None:
    """A failed preallocation must not fill the disk. Ext4 keeps the blocks that it has found before the error."""
    file = PosixFileSystem().create(tmp_path / "a")
    file.write_at(0, b"12345")
    with pytest.raises(OSError, match=r"No space left|File too large"):
        file.preallocate(1 << 60)
    assert file.size() == 5
    file.close()


def test_a_disk_without_preallocation_reports_it() -> None:
    """The log then continues without reserved space."""
    fs, path = memory_file(b"")
    fs.preallocates = False
    assert not fs.open(path).preallocate(100)
    assert content_of(fs, path) == b""


def test_files_and_folders_are_not_interchangeable(tmp_path: Path) -> None:
    """Both implementations reject a file in place of a folder."""
    for fs in (MemoryFileSystem(), PosixFileSystem()):
        fs.make_folder(tmp_path)
        fs.create(tmp_path / "file").close()
        with pytest.raises(NotADirectoryError):
            fs.list(tmp_path / "file")
        with pytest.raises(IsADirectoryError):
            fs.open(tmp_path)
        with pytest.raises(FileExistsError):
            fs.make_folder(tmp_path / "file")


class FakeFallocate:
    """A fake of fallocate(2) for file systems that a test machine lacks. It fails with these errors, then succeeds."""

    def __init__(self, *errors: int) -> None:
        self.errors = list(errors)

    def __call__(self, _descriptor: int, _size: int) -> None:
        if self.errors:
            number = self.errors.pop(0)
            raise OSError(number, os.strerror(number))


@pytest.mark.parametrize("number", [errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL])
def test_without_preallocation_nothing_is_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int) -> None:
    """Glibc's posix_fallocate would write to every block instead, which takes 200 ms per segment."""
    monkeypatch.setattr(preallocation, "_system_call", lambda: FakeFallocate(number))
    file = PosixFileSystem().create(tmp_path / "a")
    assert not file.preallocate(1 << 20)
    assert file.size() == (tmp_path / "a").stat().st_blocks == 0
    file.close()


@needs_linux
def test_a_users_quota_is_a_full_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The file keeps its size and uses no space."""
    file = PosixFileSystem().create(tmp_path / "a")
    file.write_at(0, b"12345")

    def exceeds_quota(descriptor: int, size: int) -> None:
        os.ftruncate(descriptor, size)
        raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))

    monkeypatch.setattr(preallocation, "_system_call", lambda: exceeds_quota)
    with pytest.raises(OSError, match=os.strerror(errno.EDQUOT)) as raised:
        file.preallocate(1 << 20)
    assert raised.value.errno in DISK_FULL_ERRNOS
    assert file.size() == 5
    file.close()


@needs_linux
def test_space_is_reserved_without_ctypes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Some builds of Python lack ctypes."""
    monkeypatch.setitem(sys.modules, "ctypes", None)
    preallocation._system_call.cache_clear()
    try:
        assert preallocation._system_call() is None
        file = PosixFileSystem().create(tmp_path / "a")
        assert file.preallocate(1 << 16)
        assert file.size() == 1 << 16
        file.close()
    finally:
        preallocation._system_call.cache_clear()


def test_macos_empties_the_disks_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """On macOS, fsync returns earlier. If a file system lacks the full sync, fsync is the best alternative."""
    synced, errors = [], [errno.ENOTSUP, errno.EIO]

    def fcntl_call(_descriptor: int, command: int) -> None:
        synced.append(command)
        if len(synced) > 2:
            number = errors.pop(0)
            raise OSError(number, os.strerror(number))

    monkeypatch.setattr(datasync.sys, "platform", "darwin")
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", fcntl_call)
    monkeypatch.setattr(datasync.os, "fsync", lambda _descriptor: synced.append("fsync"))
    fs = PosixFileSystem()
    file = fs.create(tmp_path / "a")
    file.fdatasync()
    fs.fsync_folder(tmp_path)
    assert synced == [51, 51]
    datasync.sync_path(tmp_path / "a")
    assert synced == [51, 51, 51, "fsync"]
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        datasync.sync_path(tmp_path / "a")
    file.close()


def test_a_quota_counts_as_the_end_of_the_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The disk itself has plenty of space, so the member would go on to accept writes until its store fails."""
    disk_free_bytes, now_s, full = [1000], [0.0], [False]
    write = os.pwrite

    def write_within_quota(descriptor: int, data: bytes, offset: int) -> int:
        if full[0]:
            raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))
        return write(descriptor, data, offset)

    monkeypatch.setattr(filesystem, "free_bytes", lambda _folder: disk_free_bytes[0])
    monkeypatch.setattr(filesystem.time, "monotonic", lambda: now_s[0])
    monkeypatch.setattr(filesystem.os, "pwrite", write_within_quota)
    fs = PosixFileSystem()
    file = fs.create(tmp_path / "a")
    file.write_at(0, b"x")
    assert fs.free_bytes(tmp_path) == 1000
    full[0] = True
    with pytest.raises(OSError, match=os.strerror(errno.EDQUOT)):
        file.write_at(1, b"x")
    assert fs.free_bytes(tmp_path) == 0
    disk_free_bytes[0] += 30
    assert fs.free_bytes(tmp_path) == 30, "what was deleted since"
    now_s[0] += 61.0
    assert fs.free_bytes(tmp_path) == 1030, "the quota may have been raised"
    file.close()
