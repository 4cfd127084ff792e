"""The command lines of the image's programs."""

import pytest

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
        ("etcdctl --user user put version 1", "--user user put version 1"),
        ("etcdctl --password version get a", "--password version get a"),
        ("etcdctl --data-dir d snapshot restore f", "snapshot restore f --data-dir d"),
        ("etcdutl -w json hashkv f", "hashkv f -w json"),
        ("etcdutl --data-dir=d defrag", "defrag --data-dir=d"),
    ],
)
def test_a_command_line_is_translated(given, meant):
    assert actcd_arguments(given.split()) == meant.split()


@pytest.mark.parametrize("given", ["etcdctl --debug", "etcdutl --data-dir d", "etcdutl defrag", "etcdutl put a b"])
def test_a_wrong_command_of_a_tool_neither_starts_nor_calls_a_member(given):
    with pytest.raises(SystemExit, match="Error: "):
        actcd_arguments(given.split())


@pytest.mark.parametrize("given", ["etcdctl version --endpoints a:1", "etcdctl --endpoints a:1 version"])
def test_version_accepts_flags_on_either_side(given, capsys):
    with pytest.raises(SystemExit, match=r"^0$"):
        actcd_arguments(given.split())
    assert capsys.readouterr().out.startswith("etcdctl version: ")
