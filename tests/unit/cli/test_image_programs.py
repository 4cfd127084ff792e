"""The command lines of the image's programs."""

import socket
import sys

import pytest

from actcd.cli.image import health
from actcd.cli.image.programs import actcd_arguments


@pytest.mark.parametrize(
    ("given", "meant"),
    [
        ("/usr/local/bin/etcd --name a", "--name a"),
        ("actcd-entrypoint", ""),
        ("actcd-entrypoint --data-dir=/bin/sh", "--data-dir=/bin/sh"),
        ("actcd-entrypoint du /", "du /"),
        ("actcd ls", "ls"),
        ("etcdctl", "help"),
        ("etcdctl --user user put version 1", "put --user user version 1"),
        ("etcdctl --password version get a", "get --password version a"),
        ("etcdctl --data-dir d snapshot restore f", "snapshot --data-dir d restore f"),
        ("etcdutl -w json hashkv f", "hashkv -w json f"),
        ("etcdctl -wtable endp --cluster stat", "endpoint -wtable --cluster stat"),
        ("etcdctl s save f", "snapshot save f"),
        ("etcdctl --endpoints a:1 completion bash", "completion bash"),
        ("etcdutl --data-dir=d defrag", "defrag --data-dir=d"),
    ],
)
def test_a_command_line_is_translated(given, meant):
    assert actcd_arguments(given.split()) == meant.split()


def test_ls_as_the_command_of_a_container_lists_files(monkeypatch):
    monkeypatch.setattr("signal.signal", lambda *_: None)
    monkeypatch.setattr("os.execvp", lambda _, arguments: sys.exit(" ".join(arguments)))
    with pytest.raises(SystemExit, match=r"^ls -l /data$"):
        actcd_arguments(["actcd-entrypoint", "ls", "-l", "/data"])


@pytest.mark.parametrize("given", ["etcdctl --debug", "etcdutl --data-dir d", "etcdutl defrag", "etcdutl put a b"])
def test_a_wrong_command_of_a_tool_neither_starts_nor_calls_a_member(given):
    with pytest.raises(SystemExit, match="Error: "):
        actcd_arguments(given.split())


@pytest.mark.parametrize("given", ["etcdctl version --endpoints a:1", "etcdctl --endpoints a:1 version"])
def test_version_accepts_flags_on_either_side(given, capsys):
    with pytest.raises(SystemExit, match=r"^0$"):
        actcd_arguments(given.split())
    assert capsys.readouterr().out.startswith("etcdctl version: ")


@pytest.fixture
def in_image(tmp_path, monkeypatch):
    monkeypatch.setenv("ACTCD_IMAGE", "1")
    monkeypatch.setattr(health, "_RECORD", tmp_path / "record")


@pytest.mark.usefixtures("in_image")
def test_a_gateway_is_healthy_while_it_listens():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        health.record_gateway(f"0.0.0.0:{listener.getsockname()[1]}")
        with pytest.raises(SystemExit, match=r"^0$"):
            health.check_arguments({})
    with pytest.raises(SystemExit, match="is unhealthy"):
        health.check_arguments({})


@pytest.mark.usefixtures("in_image")
def test_a_grpc_proxy_is_checked_at_its_own_listener():
    health.record_url("https://:23790", "proxy.pem", "proxy.key")
    assert {"--endpoints=https://127.0.0.1:23790", "--cert=proxy.pem"} <= set(health.check_arguments({}))


def test_the_checks_of_etcdctl_are_refused_by_name():
    with pytest.raises(SystemExit, match='"check perf"'):
        actcd_arguments(["etcdctl", "check", "perf"])
