"""After root has run a tool on the data of a service, all files belong to the service's user."""

import os
import shutil

import pytest

from actcd import Client
from actcd.cli.data.owners import give_to_owner
from actcd.cli.tools import programs
from tests.e2e.commands.test_client import run_client, told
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
    os.chown(data, *SERVICE)
    for made in (data, data / "link"):
        give_to_owner(data, made)
    assert (other.stat().st_uid, (other / "file").stat().st_uid) == (0, 0)
