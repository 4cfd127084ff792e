"""Commands on files accept etcdctl's global flags and their variables."""

import pytest

from actcd.cli.client.options import ENDPOINTS, WRITE_OUT, client_of, from_variables
from actcd.cli.client.program import load
from actcd.cli.names import command_first, is_for_client
from actcd.cli.parser import BadFlag, read
from actcd.cli.serve.arguments import parse
from actcd.cli.tools.programs import TOOLS

FLAGS = "--endpoints https://a:2379 --cacert=missing.pem --user root --command-timeout 60s -d a.test --debug"
WITHOUT_MEMBER = (
    *("snapshot restore file -data-dir new", "snapshot status file", "hashkv file", "defrag --data-dir=data"),
    *("migrate --data-dir data", "dump-log data", "dump-db hash data", "archive list url", "archive restore url"),
    *("completion bash", "dev"),
)


def parsed(line, **variables):
    name, *rest = arguments = command_first(line.split())
    return read(load(name) if is_for_client(arguments) else TOOLS[name], rest, from_variables(variables, name))[1]


@pytest.mark.parametrize("line", WITHOUT_MEMBER)
def test_global_flags_change_nothing_wherever_they_stand(line):
    for flagged in (f"{FLAGS} {line}", f"{line} {FLAGS}", line.replace(" ", f" {FLAGS} ", 1)):
        assert parsed(flagged).command_line() == parsed(line).command_line()


def test_variables_for_other_commands_are_ignored():
    given = parsed("archive list url", ETCDCTL_ENDPOINTS="a", ETCDCTL_DIAL_TIMEOUT="?", ETCDCTL_WRITE_OUT="fields")
    assert (ENDPOINTS in given, WRITE_OUT in given) == (False, False)
    assert parsed("archive list url", ETCDCTL_WRITE_OUT="json")[WRITE_OUT] == "json"


def test_export_ignores_a_format_of_other_commands_unless_it_is_a_flag():
    assert WRITE_OUT not in parsed("export /a/", ETCDCTL_WRITE_OUT="table")
    assert parsed("export /a/", ETCDCTL_WRITE_OUT="json")[WRITE_OUT] == "json"
    for line, variable in (("export /a/ -w table", ""), ("get a", "jsno")):
        with pytest.raises(BadFlag, match="write-out"):
            parsed(line, ETCDCTL_WRITE_OUT=variable)


@pytest.mark.parametrize(
    "line", ["snapshot restore file --endpoint=a", "cluster restore file --endpoints=a", "-d a cluster status"]
)
def test_misspelt_flags_and_endpoints_that_would_not_be_restored_are_refused(line):
    with pytest.raises(BadFlag, match=r"unknown .*flag"):
        parsed(line)


@pytest.mark.parametrize("line", ["version", "help", "--help", "help snapshot"])
@pytest.mark.parametrize("flags", [FLAGS, "-wjson", "--hex=true -w json", "--user version"])
def test_the_version_and_the_help_accept_global_flags(line, flags):
    for flagged in (f"{flags} {line}", f"{line} {flags}"):
        assert not is_for_client(flagged.split())
        assert parse(command_first(flagged.split()), {}) == parse(line.split(), {})


def test_a_member_keeps_its_flags_and_the_version_refuses_others():
    assert command_first(["--debug", "--discovery-srv", "a"]) == ["--debug", "--discovery-srv", "a"]
    assert command_first(["--endpoint=a", "version"]) == ["version", "--endpoint=a"]


@pytest.mark.parametrize(
    ("name", "line", "variables", "endpoint"),
    [
        ("actcd", "get a", {}, "test:1"),
        ("actcd", "get a --endpoints=127.0.0.1:2379", {}, "127.0.0.1:2379"),
        ("actcd", "get a", {"ETCDCTL_ENDPOINTS": "own:1"}, "own:1"),
        ("etcdctl", "get a", {}, "127.0.0.1:2379"),
    ],
)
def test_commands_find_the_store_of_a_test_as_programs_do(monkeypatch, name, line, variables, endpoint):
    monkeypatch.setattr("sys.argv", [name])
    monkeypatch.setenv("ETCD_ENDPOINTS", "test:1")
    assert client_of(parsed(line, **variables)).endpoints == [endpoint]
