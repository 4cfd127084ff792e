"""`actcd cluster restore`: wrong folders, and the command that undoes it."""

import shlex

import pytest

from actcd.cli.cluster.backups import check_archive_folder
from actcd.cli.cluster.repair import REPAIRS, _undoing
from actcd.cli.data.errors import NotUsable
from actcd.cli.parser import read


@pytest.fixture
def folders(tmp_path):
    for name in ("backups/etcd/0001", "backups/etcd/drill.etcd/member", "data/member", "data/aside/TIME/member"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "backups/etcd/archive.json").touch()
    return tmp_path


@pytest.mark.parametrize(
    ("given", "meant"),
    [
        ("backups", "backups/etcd"),
        ("backups/etcd/0001", "backups/etcd"),
        ("data/aside", "data/aside/TIME"),
        ("data/aside/TIME/member", "data/aside/TIME"),
    ],
)
def test_a_folder_next_to_a_backup_is_refused_with_its_path(folders, given, meant):
    with pytest.raises(NotUsable) as refusal:
        check_archive_folder(folders / given)
    assert str(refusal.value).endswith(f" {folders / meant}")


def test_a_data_directory_does_not_hide_the_archive_that_contains_it(folders):
    archive = folders / "backups/etcd"
    check_archive_folder(archive)
    (archive / "archive.json").unlink()
    check_archive_folder(archive)
    (archive / "0001").rmdir()
    with pytest.raises(NotUsable, match="drill"):
        check_archive_folder(archive)


def test_the_undoing_command_works_in_another_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    _, given = read(REPAIRS[0], ["archive", "--at=now", "--yes", "--config-file", "my file.yaml"])
    command = shlex.split(_undoing(given, tmp_path / "TIME", "").splitlines()[-1])
    assert command[-3:] == ["restore", str(tmp_path / "TIME"), f"--config-file={tmp_path / 'my file.yaml'}"]
