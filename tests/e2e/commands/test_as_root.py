"""After root has run a tool on the data of a service, all files belong to the service's user."""

import errno
import os
import shutil

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder, open_objects
from actcd.archive.errors import Denied
from actcd.archive.format.catalog import IDENTITY
from actcd.cli.archive.common import objects_at
from actcd.cli.archive.run import warn_of_other_owner
from actcd.cli.cluster.asking import QUIET
from actcd.cli.data.owners import give_to_owner
from actcd.cli.tools import programs
from actcd.daemon.tls.self_signed import self_signed
from tests.e2e.commands.client_runs import run_client, told
from tests.e2e.harness import Server, actcd, running

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")]

SERVICE = (2379, 2380)


@pytest.fixture(scope="module")
def saved(tmp_path_factory):
    folder = tmp_path_factory.mktemp("saved")
    with running(Server(actcd(), folder)) as server, Client(server.endpoint, timeout=30) as client:
        client.put("key", "value")
        told("snapshot", "save", str(folder / "snapshot"), f"--endpoints={server.endpoint}", "--dial-timeout=30s")
        server.stop()
    return folder


@pytest.mark.parametrize(
    "line",
    [
        "defrag --data-dir data",
        "migrate --data-dir data --target-version 3.6 --force",
        "migrate --data-dir data --to etcd",
        "migrate --data-dir data --to etcd --output-dir new",
        "snapshot save ../rescued --data-dir data",
        "snapshot restore ../snapshot --data-dir empty",
        "snapshot restore ../snapshot --data-dir new/data --wal-dir logs/wal --bump-revision 9 --mark-compacted",
    ],
)
def test_no_file_of_root_is_left(saved, line, tmp_path, monkeypatch):
    shutil.copy(saved / "snapshot", tmp_path)
    home = shutil.copytree(saved / "data", tmp_path / "home/data").parent
    (home / "data/member/lock").unlink()
    (home / "empty").mkdir()
    for path in (home, *home.rglob("*")):
        os.chown(path, *SERVICE)
    monkeypatch.chdir(home)
    name, *rest = line.split()
    assert (run_client(name, *rest).returncode if "save" in rest else programs.run(programs.TOOLS[name], rest)) == 0
    assert [path for path in home.rglob("*") if (path.stat().st_uid, path.stat().st_gid) != SERVICE] == []


def test_a_link_gives_the_service_no_other_file(tmp_path):
    data, other = tmp_path / "data", tmp_path / "other"
    for folder in (data, other):
        folder.mkdir()
    (other / "file").touch()
    (data / "link").symlink_to(other)
    for path in (data, data / "link"):
        os.lchown(path, *SERVICE)
    for made in (data, data / "link", data / "link/file"):
        give_to_owner(data, made)
    assert (other.stat().st_uid, (other / "file").stat().st_uid) == (0, 0)


def restore(saved, *flags):
    assert programs.run(programs.TOOLS["snapshot"], ["restore", str(saved / "snapshot"), *flags]) == 0


def test_the_service_gets_data_in_its_own_folder_behind_its_link_to_a_volume_of_root(saved, tmp_path):
    own, link = tmp_path / "volume/own", tmp_path / "link"
    own.mkdir(parents=True)
    link.symlink_to(own.parent)
    for path in (own, link):
        os.lchown(path, *SERVICE)
    restore(saved, f"--data-dir={link}/own/data")
    assert {path.stat().st_uid for path in own.rglob("*")} == {SERVICE[0]}
    assert own.parent.stat().st_uid == 0


def test_a_volume_keeps_its_own_entries(saved, tmp_path):
    data, wal = tmp_path / "data", tmp_path / "wal"
    data.mkdir()
    os.chown(data, *SERVICE)
    (wal / "lost+found/file").mkdir(parents=True)
    restore(saved, f"--data-dir={data}", f"--wal-dir={wal}")
    assert {path.name for path in (wal, *wal.rglob("*")) if path.stat().st_uid == 0} == {"lost+found", "file"}


def test_the_owner_of_a_folder_for_everybody_gets_no_restored_data(saved, tmp_path):
    os.chown(tmp_path, *SERVICE)
    tmp_path.chmod(0o1777)
    restore(saved, f"--data-dir={tmp_path / 'new'}")
    assert {path.stat().st_uid for path in tmp_path.rglob("*")} == {0}


@pytest.mark.parametrize("number", [errno.EPERM, errno.EINVAL])
def test_commands_succeed_if_root_may_not_give_files_away(number, saved, tmp_path, monkeypatch, capfd):
    """That is so in a container without capabilities, and in a user namespace."""

    def refuse(path, *_owner, **_options):
        raise OSError(number, os.strerror(number), str(path))

    os.chown(tmp_path, *SERVICE)
    monkeypatch.setattr(os, "chown", refuse)
    monkeypatch.setattr(os, "seteuid", refuse)
    restore(saved, f"--data-dir={tmp_path}")
    assert (tmp_path / "member/db").is_dir()
    assert "the files still belong to root" in "".join(capfd.readouterr())
    assert programs.run(programs.TOOLS["migrate"], [f"--data-dir={tmp_path}", "--to=etcd"]) == 0
    Folder(tmp_path, for_service=True).put("0001/base", b"")


def test_the_files_of_an_archive_belong_to_its_creator_also_in_a_folder_of_root(tmp_path):
    archive = Folder(tmp_path, for_service=True)
    archive.put(IDENTITY, b"old")
    os.chown(tmp_path / IDENTITY, *SERVICE)
    os.chown(tmp_path, 0, SERVICE[1])
    tmp_path.chmod(0o770)
    archive.put(IDENTITY, b"new")
    archive.put_new("0002/base/first", b"")
    assert {(path.stat().st_uid, path.stat().st_gid) for path in tmp_path.rglob("*")} == {SERVICE}


def owners(folder):
    return {path.stat().st_uid for path in folder.rglob("*")}


def test_a_writer_that_runs_as_root_keeps_its_archive(tmp_path):
    os.chown(tmp_path, *SERVICE)
    open_objects(str(tmp_path)).put("0001/base/first", b"")
    assert owners(tmp_path) == {0}


@pytest.mark.parametrize("umask", [0o022, 0o177, 0o277])
def test_a_command_writes_into_a_read_only_folder_of_the_service_under_any_umask(tmp_path, umask):
    os.chown(tmp_path, *SERVICE)
    tmp_path.chmod(0o550)
    before = os.umask(umask)
    try:
        objects_at(str(tmp_path)).put("0001/base/first", b"")
    finally:
        os.umask(before)
    assert owners(tmp_path) == {SERVICE[0]}
    assert tmp_path.stat().st_mode & 0o777 == 0o550


@pytest.mark.parametrize("path", ["link/file", "link/folder/file"])
def test_a_command_writes_only_where_the_owner_of_the_archive_may(tmp_path, path):
    archive, private = tmp_path / "archive", tmp_path / "private"
    for folder in (archive, private):
        folder.mkdir(0o755)
    os.chown(archive, *SERVICE)
    (archive / "link").symlink_to(private)
    before = (os.geteuid(), os.getegid(), os.getgroups(), tmp_path.cwd())
    with pytest.raises(Denied, match="for the user 2379"):
        objects_at(str(archive)).put(path, b"")
    assert list(private.iterdir()) == []
    assert (os.geteuid(), os.getegid(), os.getgroups(), tmp_path.cwd()) == before


@pytest.mark.parametrize(("link", "target", "expected"), [(2379, 0, 0), (2379, 2379, 2379), (0, 0, 2379)])
def test_a_log_behind_a_link_is_given_unless_the_service_points_at_roots_folder(
    saved, tmp_path, link, target, expected
):
    for name in ("data", "volume"):
        (tmp_path / name).mkdir()
    (tmp_path / "wal").symlink_to("volume")
    for name, user in (("data", 2379), ("volume", target), ("wal", link)):
        os.lchown(tmp_path / name, user, user)
    restore(saved, f"--data-dir={tmp_path}/data", f"--wal-dir={tmp_path}/wal")
    assert owners(tmp_path / "volume") == {expected}


def test_the_converted_data_of_roots_member_stays_roots_in_a_folder_of_another_user(saved, tmp_path):
    os.chown(data := shutil.copytree(saved / "data", tmp_path / "data"), *SERVICE)
    assert programs.run(programs.TOOLS["migrate"], [f"--data-dir={data}", "--to=etcd"]) == 0
    assert owners(data) == {0}


@pytest.mark.parametrize("is_command", [False, True])
def test_only_a_command_generates_certificates_for_the_owner_of_the_data_directory(tmp_path, is_command):
    os.chown(tmp_path, *SERVICE)
    self_signed(tmp_path / "fixtures/peer", ["localhost"], 1, QUIET, tmp_path if is_command else None)
    assert owners(tmp_path) == {2379 if is_command else 0}


@pytest.mark.parametrize("owner", [0, 2379])
def test_roots_writer_warns_of_the_archive_of_a_service(tmp_path, owner, capsys):
    (tmp_path / IDENTITY).touch()
    os.chown(tmp_path / IDENTITY, owner, owner)
    warn_of_other_owner(str(tmp_path))
    assert ("run the command as that user" in capsys.readouterr().err) == bool(owner)
