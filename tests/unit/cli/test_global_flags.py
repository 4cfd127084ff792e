"""Commands on files accept etcdctl's global flags and their variables."""

import pytest

from actcd.cli.client.options import ENDPOINTS, WRITE_OUT, from_variables
from actcd.cli.client.program import load
from actcd.cli.names import command_first, is_for_client
from actcd.cli.parser import BadFlag, read
from actcd.cli.tools.programs import TOOLS

FLAGS = "--endpoints https://a:2379 --cacert=missing.pem --user root --command-timeout 60s -d a.test --debug"
ON_FILES = (
    *("snapshot restore file -data-dir new", "snapshot status file", "hashkv file", "defrag --data-dir=data"),
    *("migrate --data-dir data", "dump-log data", "dump-db hash data", "archive list url", "archive restore url"),
)


def parsed(line, **variables):
    name, *rest = arguments = command_first(line.split())
    return read(load(name) if is_for_client(arguments) else TOOLS[name], rest, from_variables(variables, name))[1]


@pytest.mark.parametrize("line", ON_FILES)
def test_global_flags_change_nothing_wherever_they_stand(line):
    for flagged in (f"{FLAGS} {line}", f"{line} {FLAGS}", line.replace(" ", f" {FLAGS} ", 1)):
        assert parsed(flagged).command_line() == parsed(line).command_line()


def test_variables_for_other_commands_are_ignored():
    given = parsed("archive list url", ETCDCTL_ENDPOINTS="a", ETCDCTL_DIAL_TIMEOUT="?", ETCDCTL_WRITE_OUT="fields")
    assert (ENDPOINTS in given, WRITE_OUT in given) == (False, False)
    assert parsed("archive list url", ETCDCTL_WRITE_OUT="json")[WRITE_OUT] == "json"


@pytest.mark.parametrize("line", ["snapshot restore file --endpoint=a", "cluster restore file --endpoints=a"])
def test_misspelt_flags_and_endpoints_that_would_not_be_restored_are_refused(line):
    with pytest.raises(BadFlag, match="unknown flag"):
        parsed(line)
