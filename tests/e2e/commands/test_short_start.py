"""A short command loads no large module that it can do without."""

import os
import subprocess
import sys

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.storage.bbolt.export import export
from tests.e2e.harness import ACTCD, LONG_TIMEOUTS, Program, Server, real_etcd, running

pytestmark = pytest.mark.e2e


def modules_of(*words):
    command = [sys.executable, "-X", "importtime", "-m", "actcd", *words]
    done = subprocess.run(command, env=os.environ | LONG_TIMEOUTS, capture_output=True, text=True, check=True)
    return {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}


@pytest.mark.parametrize("program", [lambda: Program("actcd", ACTCD), real_etcd], ids=["actcd", "etcd"])
def test_a_successful_put_needs_no_decoder_of_headers(program, tmp_path):
    """The client knows the usual headers of these two servers, but not those of `engine: grpcio`."""
    with running(Server(program(), tmp_path)) as server:
        loaded = modules_of("put", "a", "b", "--endpoints", server.endpoint)
    assert "actcd.client.headers" in loaded
    assert not loaded & {"dataclasses", "google.protobuf.text_format", "hpack", "logging", "pathlib"}


def test_a_command_works_without_the_c_code_of_protobuf(tmp_path, monkeypatch):
    with running(Server(Program("actcd", ACTCD), tmp_path)) as server:
        monkeypatch.setenv("PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION", "python")
        assert "google.protobuf.text_format" in modules_of("put", "a", "b", "--endpoints", server.endpoint)


def test_saving_and_checking_a_snapshot_need_no_store(tmp_path):
    with running(Server(Program("actcd", ACTCD), tmp_path / "member")) as server:
        saving = modules_of("snapshot", "save", tmp_path / "snapshot.db", "--endpoints", server.endpoint)
    checking = modules_of("snapshot", "status", tmp_path / "snapshot.db")
    assert "actcd.storage.bbolt.status" in checking - saving
    assert not (saving | checking) & {"actcd.core.apply.applier", "actcd.storage.leveldb"}


def test_the_trial_start_of_a_restore_needs_no_network_and_no_logger(tmp_path):
    export(Store.open(MemoryBackend()).view(), tmp_path / "snapshot.db", with_hash=True)
    loaded = modules_of("snapshot", "restore", tmp_path / "snapshot.db", "--data-dir", tmp_path / "new")
    assert "actcd.daemon.bootstrap.storage" in loaded
    assert not loaded & {"asyncio", "ssl", "structlog"}
