"""Data directories that have lost a file or a part of one, and copies of whole ones."""

import errno
import os
import shutil
import subprocess
from contextlib import ExitStack
from functools import partial
from random import Random

import pytest
import structlog

from actcd.config.schema import Config
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import finish
from actcd.daemon.bootstrap.datadir import take
from actcd.daemon.bootstrap.storage import BootstrapEnv, bootstrap_storage
from actcd.daemon.server import REFUSALS
from actcd.files.filesystem import UnsyncedFileSystem
from actcd.proto import rpc_pb2 as pb
from actcd.storage.leveldb import open_leveldb
from tests.e2e.client import connect
from tests.e2e.harness import Server, actcd, running

pytestmark = pytest.mark.e2e

WITHOUT_DATA = {"lock", "reserve", "LOCK", "LOG", "LOG.old", "second-names"}


@pytest.fixture(scope="module")
def killed(tmp_path_factory):
    """Return the directory of a killed member with files of every kind, and its records."""
    settings = {"snapshot-count": 30}
    with running(Server(actcd(), tmp_path_factory.mktemp("member"), settings)) as server:
        for start in range(3):
            with connect(server.endpoint) as client:
                for number in range(40):
                    client.kv.Put(pb.PutRequest(key=b"%d" % (number + 20 * start), value=b"%d" % start * 300))
                if start == 1:
                    client.maintenance.Defragment(pb.DefragmentRequest())
                client.kv.Put(pb.PutRequest(key=b"last"))
            server.kill()
            if start < 2:
                server.start()
    (server.data_dir / "member" / "reserve").unlink(missing_ok=True)
    for path in server.data_dir.glob("member/wal/*"):  # without the preallocated zeros, which take long to copy
        os.truncate(path, len(path.read_bytes()[: 1 << 20].rstrip(b"\0")) + 8)
    copy = shutil.copytree(server.data_dir, tmp_path_factory.mktemp("copy") / "data")
    return server.data_dir, records_after_start(copy)


def records_after_start(root):
    """Start as a member does, apply the log, and return the store's records."""
    logger = structlog.wrap_logger(structlog.ReturnLogger())
    opener = partial(open_leveldb, durable=False, on_trial=True)
    with ExitStack() as opened:
        directory = take(root, root / "member" / "wal", logger, durable=False)
        opened.callback(directory.close)
        env = BootstrapEnv(UnsyncedFileSystem(), opener, Random(1), segment_size_bytes=1 << 16)
        booted = bootstrap_storage(Config(), directory, env, logger)
        opened.callback(booted.wal.close)
        opened.callback(booted.applier.close)
        log = booted.raft.log
        booted.applier.apply(log.entries(log.first, log.last + 1), log.last_term)
        assert finish(check_integrity_steps(booted.applier.store.view())) == ""
        return list(booted.applier.store.view().revisions())


def contents(root):
    paths = [path for path in root.rglob("*") if WITHOUT_DATA.isdisjoint(path.parts)]
    return {path.relative_to(root): path.is_file() and path.read_bytes() for path in paths}


DAMAGES = {
    "missing": lambda path: path.unlink() if path.is_file() else shutil.rmtree(path),
    "empty": lambda path: os.truncate(path, 0),
    "half": lambda path: os.truncate(path, path.stat().st_size // 2),
    "without its last bytes": lambda path: os.truncate(path, max(0, path.stat().st_size - 3)),
}


def refuse_links(*_paths):
    raise OSError(errno.EPERM, os.strerror(errno.EPERM))


@pytest.mark.parametrize("has_links", [True, False])
def test_a_start_with_a_damaged_file_has_all_data_or_changes_nothing(killed, tmp_path, monkeypatch, has_links):
    """Only the end of the raft log can be lost unnoticed, because a crash may tear it, too."""
    source, records = killed
    if not has_links:
        monkeypatch.setattr(os, "link", refuse_links)
    refused = set()
    for name, content in contents(source).items():
        for how, damage in DAMAGES.items():
            if name.name == "member" or (content is False and how != "missing"):
                continue
            root = shutil.copytree(source, tmp_path / "data")
            damage(root / name)
            before = {**contents(root), name: None}
            try:
                found = records_after_start(root)
            except REFUSALS:
                assert {**contents(root), name: None} == before, (name, how)
                refused.add(name.suffix or name.name.partition("-")[0])
            else:
                assert found == (records[: len(found)] if name.suffix == ".wal" else records), (name, how)
            shutil.rmtree(root)
    assert refused >= {"CURRENT", "MANIFEST", ".ldb", ".records", ".wal", "records", "wal"}
    assert refused.isdisjoint({".log", "db"}), "the raft log has all entries"


@pytest.mark.parametrize(
    "command",
    [
        'cp -r "$0"/. "$1"',
        'cp -a "$0"/. "$1"',
        pytest.param('rsync -r "$0"/ "$1"', marks=pytest.mark.extended),
        pytest.param('rsync -aHS "$0"/ "$1"', marks=pytest.mark.extended),
        'tar -C "$0" -cf - . | tar -C "$1" -xf -',
    ],
)
def test_a_copy_has_all_data_and_shares_nothing_with_the_original(killed, tmp_path, command):
    source, records = killed
    if not shutil.which(command.split()[0]):
        pytest.skip("the program is not installed")
    before = contents(source)
    subprocess.run(["sh", "-c", command, source, tmp_path], check=True)
    assert records_after_start(tmp_path) == records_after_start(tmp_path) == records
    assert contents(source) == before
