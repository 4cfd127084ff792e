"""Files are written with the least permissions that allow creating them, and replace only regular files."""

import os
import socket
import stat
from hashlib import sha256
from pathlib import Path

import pytest

from actcd.client.snapshot_file import SnapshotFile
from actcd.files.owners import as_owner, make_folder
from actcd.files.replace import replacing


@pytest.fixture
def home(tmp_path):
    """A folder of an ordinary user, because permissions do not restrict root."""
    if os.geteuid() == 0:
        os.chown(tmp_path, 2379, 2379)
    return tmp_path


@pytest.mark.parametrize("umask", [0o077, 0o277, 0o377, 0o777], ids=oct)
def test_files_are_written_under_any_umask_and_obey_it(home, umask):
    previous = os.umask(umask)
    try:
        with as_owner(home, home) as folder:
            with replacing(folder / "file") as file:
                file.write(b"data")
            snapshot = SnapshotFile(folder / "snapshot")
            snapshot.write(b"data" + sha256(b"data").digest())
            snapshot.commit()
    finally:
        os.umask(previous)
    modes = {path.name: stat.S_IMODE(path.stat().st_mode) for path in home.iterdir()}
    assert modes == dict.fromkeys(("file", "snapshot"), 0o600 & ~umask)


def test_a_folder_is_made_in_one_that_cannot_be_listed(home):
    home.chmod(0o300)
    with as_owner(home, home) as folder:
        make_folder(folder / "new", None)
    home.chmod(0o700)
    assert (home / "new").is_dir()


def bind_socket(path):
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))


OTHER_THINGS = {
    "a pipe": os.mkfifo,
    "a folder": os.mkdir,
    "a socket": bind_socket,
    "a link": lambda path: path.symlink_to("regular"),
    "a link, dangling": lambda path: path.symlink_to("missing"),
}


@pytest.mark.parametrize("kind", OTHER_THINGS)
def test_only_a_regular_file_is_replaced(tmp_path, monkeypatch, kind):
    monkeypatch.chdir(tmp_path)  # the path of a socket must be short
    path, refusal = Path("output"), f"is {kind.partition(',')[0]}, and only a regular file"
    Path("regular").write_text("old")
    begun_before = SnapshotFile(path)
    begun_before.write(b"data" + sha256(b"data").digest())
    OTHER_THINGS[kind](path)
    before = path.lstat().st_ino
    with pytest.raises(FileExistsError, match=refusal):
        begun_before.commit()
    begun_before.discard()
    with pytest.raises(FileExistsError, match=refusal):
        SnapshotFile(path)
    with pytest.raises(FileExistsError, match=refusal), replacing(path) as file:
        file.write(b"new")
    assert (path.lstat().st_ino, Path("regular").read_text()) == (before, "old")
    assert {each.name for each in tmp_path.iterdir()} == {"output", "regular"}
