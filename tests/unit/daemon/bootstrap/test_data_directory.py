"""Data directories: their valid contents, their creation and their lock."""

from __future__ import annotations

import errno
import os
import re
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from actcd.daemon.bootstrap.datadir import Content, DataDirectory, DataDirectoryError, identify, take
from actcd.files.unfinished import Unfinished
from tests.support.linux import needs_linux

ROOT = Path(__file__).resolve().parents[4]
WORK = ".actcd-work-01234567-0123456789abcdef.part"
RESTORE = WORK.replace("work", "restore")


class Warnings:
    """A logger that records warnings."""

    def __init__(self) -> None:
        self.lines: list[tuple[str, dict[str, object]]] = []

    def warning(self, event: str, **fields: object) -> None:
        self.lines.append((event, fields))


def taken(root: Path, log: Warnings | None = None) -> DataDirectory:
    return take(root, root / "member" / "wal", log or Warnings())


@pytest.mark.parametrize(
    ("names", "content", "unknown"),
    [
        ([], Content.EMPTY, ()),
        (["member"], Content.MEMBER, ()),
        (["fixtures", "member"], Content.MEMBER, ()),
        (["proxy"], Content.PROXY, ()),
        (["lost+found", "x"], Content.OTHER, ("x",)),
        (["lost+found"], Content.EMPTY, ()),
        (["member", "x"], Content.MEMBER, ("x",)),
        (["Member", "member.bak"], Content.OTHER, ("Member", "member.bak")),
        ([WORK], Content.EMPTY, ()),
        ([f"{WORK}.bak"], Content.OTHER, (f"{WORK}.bak",)),
    ],
)
def test_identify(tmp_path: Path, names: list[str], content: Content, unknown: tuple[str, ...]) -> None:
    """The names at the top level decide, as in etcd."""
    for name in names:
        (tmp_path / name).mkdir()
    found = identify(tmp_path)
    assert (found.content, found.unknown) == (content, unknown)


def test_a_missing_directory_is_an_empty_one(tmp_path: Path) -> None:
    """identify() creates nothing."""
    assert identify(tmp_path / "none").content is Content.EMPTY
    assert not (tmp_path / "none").exists()


def test_member_and_proxy_together_are_refused(tmp_path: Path) -> None:
    """Such a directory is ambiguous."""
    (tmp_path / "member").mkdir()
    (tmp_path / "proxy").mkdir()
    with pytest.raises(DataDirectoryError, match="invalid datadir; both member and proxy directories exist"):
        identify(tmp_path)


def test_a_proxys_directory_is_refused(tmp_path: Path) -> None:
    """A member must not share a directory with the cache of a v2 proxy."""
    (tmp_path / "proxy").mkdir()
    with pytest.raises(DataDirectoryError, match="v2 http proxy has already been deprecated"):
        taken(tmp_path)
    assert not (tmp_path / "member").exists()


@pytest.mark.parametrize(
    ("noted", "endpoints"),
    [
        (
            b'{"PeerURLs":["http://10.0.0.1:2380","http://10.0.0.1:7001","http://[::1]:2380"]}',
            "10.0.0.1:2379,[::1]:2379",
        ),
        (b'{"PeerURLs":["http://[::1"]}', "HOST:2379"),
        (b'{"PeerURLs":[4]}', "HOST:2379"),
        (b"[", "HOST:2379"),
    ],
)
def test_the_error_for_an_old_proxys_directory_names_the_new_command(
    tmp_path: Path, noted: bytes, endpoints: str
) -> None:
    """The proxy's directory names the members, so the error shows the complete command."""
    (tmp_path / "proxy").mkdir()
    (tmp_path / "proxy" / "cluster").write_bytes(noted)
    with pytest.raises(DataDirectoryError, match=rf"grpc-proxy start --endpoints={re.escape(endpoints)}`"):
        taken(tmp_path)


def test_etcds_own_directory_is_refused_with_the_command_that_moves_it(tmp_path: Path) -> None:
    """Its data is in bbolt. An empty store beside it would look like lost data."""
    root = tmp_path / "my data"
    (root / "member" / "snap").mkdir(parents=True)
    (root / "member" / "snap" / "db").write_bytes(b"bbolt")
    command = f"`actcd migrate --data-dir '{root}' --to actcd`"
    with pytest.raises(DataDirectoryError, match=re.escape(command)):
        taken(root)
    with pytest.raises(DataDirectoryError, match=re.escape("--wal-dir /log --to actcd`")):
        take(root, "/log", Warnings())
    with pytest.raises(DataDirectoryError, match=re.escape(command)):
        identify(root)
    assert sorted(path.name for path in (root / "member").iterdir()) == ["snap"]


def test_a_folder_with_the_name_of_etcds_store_is_not_refused(tmp_path: Path) -> None:
    (tmp_path / "member" / "snap" / "db").mkdir(parents=True)
    assert identify(tmp_path).content is Content.MEMBER


@pytest.mark.parametrize("place", [".", "member"])
def test_an_interrupted_restore_is_refused_until_its_store_is_in_place(tmp_path, place):
    """The member would start empty, or with a log but no store."""
    (tmp_path / place / RESTORE).mkdir(parents=True)
    with pytest.raises(DataDirectoryError, match="restore"):
        taken(tmp_path)
    (tmp_path / "member" / "db").mkdir(parents=True)
    taken(tmp_path).close()
    assert not (tmp_path / place / RESTORE).exists()


def test_a_start_removes_only_the_work_of_killed_commands(tmp_path):
    member = tmp_path / "member"
    kept = [member / "db", member / f"{WORK}.bak", member / WORK.upper(), member / WORK[1:]]
    abandoned = [member / WORK.replace("ef.", "00."), member / WORK.replace("ef.", "11.")]
    for folder in (*kept, *abandoned):
        folder.mkdir(parents=True)
    with Unfinished(member, tidies=False) as running:
        running.mkdir()
        taken(tmp_path).close()
        assert all(folder.exists() for folder in (*kept, running))
    assert not any(folder.exists() for folder in abandoned)


def test_a_name_that_the_locale_cannot_encode_is_refused(tmp_path: Path) -> None:
    with pytest.raises(DataDirectoryError, match="LC_ALL"):
        identify(tmp_path / "\ud800")


def test_a_file_is_no_data_directory(tmp_path: Path) -> None:
    """The error names the path and the reason."""
    path = tmp_path / "file"
    path.touch()
    with pytest.raises(DataDirectoryError, match=r"cannot read the data directory .*file: Not a directory"):
        taken(path)


@pytest.mark.parametrize("name", ["member", "member/snap", "member/wal"])
def test_a_file_where_a_directory_belongs_is_refused(tmp_path: Path, name: str) -> None:
    """This includes subdirectories."""
    (tmp_path / name).parent.mkdir(exist_ok=True)
    (tmp_path / name).touch()
    with pytest.raises(DataDirectoryError, match=name):
        taken(tmp_path)


def test_a_directory_that_cannot_be_made_is_refused(tmp_path: Path) -> None:
    """The error has the system's reason."""
    (tmp_path / "file").touch()
    with pytest.raises(DataDirectoryError, match="cannot create the directory"):
        take(tmp_path / "data", tmp_path / "file" / "wal", Warnings())


def test_directories_are_private(tmp_path: Path) -> None:
    """The store holds password hashes and users' secrets, so only its owner may read it."""
    log = Warnings()
    directory = taken(tmp_path / "a" / "data", log)
    for path in (directory.path, directory.member, directory.snap, directory.wal):
        assert stat.S_IMODE(path.stat().st_mode) == 0o700
    assert stat.S_IMODE((directory.member / "lock").stat().st_mode) == 0o600
    assert not directory.db.exists()
    assert (directory.content, log.lines) == (Content.EMPTY, [])
    directory.close()


@needs_linux
def test_the_names_of_directories_are_durable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A synced log is lost if the name of a directory above it is.

    The directory may be from a process that died early.
    """
    synced: list[Path] = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(Path(f"/proc/self/fd/{descriptor}").readlink()))
    for _ in range(2):
        synced.clear()
        take(tmp_path / "a/b/data", tmp_path / "c/d/wal", Warnings()).close()
        names = ("", "a", "a/b", "a/b/data", "a/b/data/member", "c", "c/d")
        assert set(synced) - set(tmp_path.parents) == {tmp_path / name for name in names}


def test_a_distant_folder_that_cannot_be_synced_does_not_prevent_the_start(tmp_path, monkeypatch):
    def fsync(descriptor):
        if os.path.samestat(os.fstat(descriptor), tmp_path.stat()):
            raise OSError(errno.EROFS, os.strerror(errno.EROFS))

    monkeypatch.setattr(os, "fsync", fsync)
    directory = taken(tmp_path / "a/b/data", Warnings())
    assert directory.member.is_dir()
    directory.close()


def test_other_modes_only_warn(tmp_path: Path) -> None:
    """Operators may have reasons, so there is only a warning, as in etcd."""
    tmp_path.chmod(0o755)
    log = Warnings()
    taken(tmp_path, log).close()
    assert log.lines == [("directory does not have the recommended mode", {"path": str(tmp_path), "mode": "755"})]


def test_unknown_content_only_warns(tmp_path: Path) -> None:
    """The lost+found of a mounted disk is expected."""
    tmp_path.chmod(0o700)
    (tmp_path / "lost+found").mkdir()
    (tmp_path / "notes").touch()
    log = Warnings()
    directory = taken(tmp_path, log)
    assert directory.content is Content.OTHER
    assert [fields["filename"] for _, fields in log.lines] == ["notes"]
    directory.close()


def test_a_second_taker_is_refused(tmp_path: Path) -> None:
    """Two servers on one WAL would destroy it. Closing the directory releases the lock."""
    first = taken(tmp_path)
    with pytest.raises(DataDirectoryError, match=f"the data directory {tmp_path} is in use by another process"):
        taken(tmp_path)
    first.close()
    first.close()
    second = taken(tmp_path)
    assert second.content is Content.MEMBER
    second.close()


def test_each_descriptor_of_a_lock_is_closed_once(tmp_path, monkeypatch):
    """A seat takes its directory again and again, and another file may have the number of a closed one."""
    first, close, are_locks = taken(tmp_path), os.close, []
    lock = (first.member / "lock").stat()

    def close_unless_standard(descriptor):
        assert descriptor > 2
        are_locks.append(os.path.samestat(os.fstat(descriptor), lock))
        close(descriptor)

    monkeypatch.setattr(os, "close", close_unless_standard)
    with pytest.raises(DataDirectoryError):
        taken(tmp_path)
    first.close()
    first.close()
    assert sum(are_locks) == 2


def test_a_file_system_without_locks_is_not_reported_as_another_process(tmp_path, monkeypatch):
    def flock(*_):
        raise OSError(errno.ENOLCK, os.strerror(errno.ENOLCK))

    monkeypatch.setattr("fcntl.flock", flock)
    with pytest.raises(DataDirectoryError, match=os.strerror(errno.ENOLCK)):
        taken(tmp_path)


def test_the_lock_ends_with_the_process(tmp_path: Path) -> None:
    """After kill -9 the next start must not find a stale lock."""
    code = "import os, sys, structlog; from actcd.daemon.bootstrap.datadir import take; "
    code += "take(sys.argv[1], sys.argv[1] + '/member/wal', structlog.get_logger()); os.kill(os.getpid(), 9)"
    child = subprocess.run([sys.executable, "-c", code, str(tmp_path)], cwd=ROOT, check=False)
    assert child.returncode == -9
    directory = taken(tmp_path)
    assert directory.content is Content.MEMBER
    directory.close()


def test_the_wal_may_lie_elsewhere(tmp_path: Path) -> None:
    """--wal-dir puts it on a separate disk."""
    directory = take(tmp_path / "data", tmp_path / "fast" / "wal", Warnings())
    assert directory.wal == tmp_path / "fast" / "wal"
    assert directory.wal.is_dir()
    assert not (directory.member / "wal").exists()
    directory.close()


@pytest.mark.parametrize(("name", "text"), [("snap/db", "read the data directory"), ("lock", "open the lock file")])
def test_a_file_that_cannot_be_examined_does_not_count_as_missing(tmp_path, name, text):
    (tmp_path / "member" / "snap").mkdir(parents=True)
    (path := tmp_path / "member" / name).symlink_to(path)
    with pytest.raises(DataDirectoryError, match=f"cannot {text} .*{name}: Too many levels"):
        taken(tmp_path)
