"""Arguments and output of the client commands, without a server."""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module
from io import BytesIO
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.cli.client import program
from actcd.cli.client.errors import CommandError
from actcd.cli.client.options import CONNECTION, ENDPOINTS, GLOBAL, USER, WRITE_OUT, client_of, from_variables
from actcd.cli.client.program import commands, split_command
from actcd.cli.client.quoting import QuotingError, quote, split, unquote
from actcd.cli.client.txn import parse_compare, parse_request, read_transaction
from actcd.cli.command import BadArguments, Invocation
from actcd.cli.names import ALSO_OF_MEMBERS, GLOBAL_FLAGS, GLOBAL_SWITCHES, MODULES, TOOL_NAMES, is_for_client
from actcd.cli.parser import HelpWanted, read
from actcd.config.flags import FLAG_NAMES
from actcd.proto.rpc_pb2 import Compare, PutRequest, RequestOp
from tests.unit.cli.command_tree import walk

COMMANDS = commands()


def given_by(arguments: list[str], **environ: str) -> Invocation:
    command, rest = split_command(arguments)
    asked = read(command, rest, from_variables(environ, command.name))
    assert not isinstance(asked, HelpWanted)
    return asked[1]


def test_the_names_are_known_before_anything_is_loaded() -> None:
    """A start decides by these names which modules to load, of the client or of the server."""
    modules = {"actcd.cli.archive" if name == "archive" else f"actcd.cli.client.{name}" for name in MODULES.values()}
    offered = {each.name for module in modules for each in import_module(module).COMMANDS}
    assert offered == COMMANDS.keys() == MODULES.keys() - {"compact"}
    assert {name for option in GLOBAL for name in (option.name, option.short) if name} == GLOBAL_FLAGS
    assert MODULES.keys() & TOOL_NAMES == {"defrag"}
    assert {option.name for option in GLOBAL if option.is_switch} == GLOBAL_SWITCHES
    assert GLOBAL_FLAGS & FLAG_NAMES == ALSO_OF_MEMBERS


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["get", "a"], True),
        (["--endpoints=x", "get", "a"], True),
        (["-w", "json", "get", "a"], True),
        (["help", "get"], True),
        (["help"], False),
        (["help", "hashkv"], False),
        ([], False),
        (["--name=a"], False),
        (["--discovery-srv", "example.org", "--name=a"], False),
        (["--discovery-srv", "example.org", "del", "a"], True),
        (["--enable-pprof", "--name", "status"], False),
        (["-data-dir", "status", "-discovery-user", "user", "-name", "get"], False),
        (["--limit", "1", "-wjson", "get", "a"], True),
        (["snapshot", "status", "save"], False),
        (["hashkv"], False),
        (["snapshot", "save", "a"], True),
        (["--endpoints", "x", "snapshot", "save", "a"], True),
        (["snapshot", "status", "a"], False),
        (["defrag", "--cluster"], True),
        (["defrag", "--data-dir=a"], False),
        (["defrag", "--timeout", "1s", "--data-dir", "a"], False),
    ],
)
def test_client_commands_are_recognized(arguments: list[str], expected: bool) -> None:
    """Flags of the server and names of tools do not start the client."""
    assert is_for_client(arguments) == expected


@pytest.mark.parametrize("name", list(COMMANDS))
def test_help(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    """Help lists a command's arguments and flags, its own before the global ones, and shows an example."""
    for command, words in walk(COMMANDS[name], name):
        assert program.run([*words, "--help"], {}) == 0
        text = capsys.readouterr().out
        assert text.startswith(f"Usage: actcd {' '.join(words)}")
        assert all(option.spelled() in text for option in command.all_options)
        assert command.commands or "Examples:" in text


@pytest.mark.parametrize(
    "arguments",
    [
        ["--endpoints", "a:1,b:2", "--insecure-skip-tls-verify", "lease", "grant", "60"],
        ["lease", "grant", "--endpoints=a:1,b:2", "--insecure-skip-tls-verify", "60"],
        ["lease", "grant", "60", "--insecure-skip-tls-verify=true", "--endpoints", "a:1, b:2"],
    ],
)
def test_flags_for_all_commands_stand_anywhere(arguments: list[str]) -> None:
    """Half of all examples for etcdctl have global flags before the command."""
    read_ = given_by(arguments, ETCDCTL_ENDPOINTS="c:3", ETCDCTL_USER="ann:secret", ETCDCTL_API="3", ETCDCTL_CERT="")
    client = client_of(read_)
    assert read_.words == ("60",)
    assert (client.endpoints, client.settings.verify) == (["a:1", "b:2"], False)
    assert (client.settings.user, client.settings.password, client.settings.cert) == ("ann", "secret", None)


def test_repeated_endpoints_add_up_and_replace_the_variable() -> None:
    arguments = ["--endpoints=a:1", "endpoint", "--cluster", "--endpoints", "b:2", "health"]
    assert client_of(given_by(arguments, ETCDCTL_ENDPOINTS="c:3")).endpoints == ["a:1", "b:2"]


def test_short_flags_are_split_but_values_are_not() -> None:
    given = given_by(["watch", "-iwjson", "--user", "-wx:y", "--", "-dx"])
    assert (given[WRITE_OUT], given[USER], given.program) == ("json", "-wx:y", ("-dx",))


def test_every_command_that_connects_has_all_flags_that_select_a_cluster_or_a_user() -> None:
    """Otherwise it would ignore their variables."""
    for name in (*COMMANDS, "snapshot"):
        for command, words in walk(program.load(name), name):
            names = {option.name for option in command.all_options}
            assert ENDPOINTS.name not in names or names >= {option.name for option in CONNECTION}, words


def test_variables_count_where_no_flag_is_given() -> None:
    """As with etcdctl, ETCDCTL_ENDPOINTS can be set once for a session."""
    assert given_by(["get", "a"], ETCDCTL_ENDPOINTS="c:3")[ENDPOINTS] == "c:3"


@pytest.mark.parametrize(
    ("arguments", "exit_code", "text"),
    [
        (["get", "--nope", "a"], 1, "unknown flag: --nope"),
        (["--endpoints=a", "--nope", "get", "a"], 1, "unknown flag: --nope"),
        (["--endpoints=a"], 128, "one of put, get"),
        (["get", "a", "--limit=many"], 1, 'invalid argument "many" for "--limit" flag'),
        (["get", "a", "-w", "xml"], 4, "expected one of simple, json, fields, table, protobuf"),
        (["get", "a", "b", "--prefix"], 128, "too many arguments"),
        (["get", "a", "--endpoints="], 128, "at least one Endpoint is required"),
        (["get", "a", "--endpoints=ftp://a"], 1, "the scheme of the endpoint ftp://a"),
        (["get", "a", "--cacert=/none/ca.pem"], 128, "open /none/ca.pem: no such file or directory"),
        (["lease", "grant", "long"], 128, "bad TTL"),
        (["lease", "revoke", "8000000000000000"], 128, "bad lease ID arg"),
        (["compaction", "new"], 1, "expected a whole number"),
        (["member", "remove", "infra1"], 128, "bad member ID arg"),
        (["member", "remove", "10000000000000000"], 128, "expecting ID in Hex"),
        (["member", "add", "infra4"], 128, '"peer-urls" not set'),
        (["downgrade", "enable"], 128, "needs VERSION"),
        (["user", "delete", "\udcff"], 1, "a name or password is not UTF-8"),
        (["user", "add", ":secret"], 128, "empty user name is not allowed"),
        (["role", "grant-permission", "r", "delete", "k"], 128, "invalid permission type: delete"),
        (["role", "grant-permission", "r", "read", "k", "l", "--prefix"], 128, "too many arguments"),
        (["role", "revoke-permission", "r", "k", "--prefix", "--from-key"], 128, "choose one"),
        (["del"], 128, "KEY or --all-keys is needed"),
        (["del", "", "--all-keys"], 128, "--all-keys excludes KEY"),
        (["archive", "restore-keys", "a", "--revision=2", "--prefix="], 128, "write --all-keys"),
        (["archive", "restore-keys", "a", "--revision=2", "--prefix=", "--all-keys"], 128, "excludes --prefix"),
        (["elect", "office"], 128, "no proposal argument but -l not set"),
        (["elect", "-l", "office", "me"], 128, "proposal given but -l is set"),
        (["make-mirror", "a:1", "--dest-prefix=a", "--no-dest-prefix"], 128, "choose one"),
    ],
)
def test_refusals(arguments: list[str], exit_code: int, text: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The error is one line with etcdctl's exit code, and no request is sent."""
    assert program.run(arguments, {}) == exit_code
    said = capsys.readouterr().err
    assert said.startswith("Error: ")
    assert text in said


@given(st.binary(max_size=40))
def test_quotes_lose_nothing(value: bytes) -> None:
    """Keys and values may be any bytes. Output of `-w fields` can be pasted into a transaction."""
    assert unquote(quote(value)) == value


def test_quoting_has_the_escapes_of_go():
    value = "\a\b\f\n\r\t\v\0\x7f\x80\x9f\xa0\xad\u2028\U000e0001é'\"\\x07\\'".encode() + b"\x80\xff"
    assert (
        quote(value) == r""""\a\b\f\n\r\t\v\x00\x7f\u0080\u009f\u00a0\u00ad\u2028\U000e0001é'\"\\x07\\'\x80\xff""" + '"'
    )
    assert quote(b"'") == '"\'"'


@pytest.mark.parametrize("text", ['"', '"a', "a", '"\\q"', '"\\x1"', '"\\UFFFFFFFF"', '"a"b"', '"\\777"'])
def test_bad_quotes(text: str) -> None:
    """A malformed value must not be written."""
    with pytest.raises(QuotingError):
        unquote(text)


def test_lines_are_cut_into_words_as_etcdctl_cuts_them() -> None:
    """Single quotes have no escapes, double quotes do."""
    assert split(r"""put 'a b\n' "c \"d\"\x41"  e""") == ["put", r"a b\n", 'c "d"A', "e"]


@pytest.mark.parametrize(
    ("line", "compare"),
    [
        ('value("a b") = "c"', Compare(result="EQUAL", target="VALUE", key=b"a b", value=b"c")),
        ('mod("a") > "0"', Compare(result="GREATER", target="MOD", key=b"a", mod_revision=0)),
        ('c("a") != "7"', Compare(result="NOT_EQUAL", target="CREATE", key=b"a", create_revision=7)),
        ('lease("a") < "1f"', Compare(result="LESS", target="LEASE", key=b"a", lease=31)),
    ],
)
def test_compares(line: str, compare: Compare) -> None:
    """The names are etcdctl's. Lease ids are hexadecimal."""
    assert parse_compare(line) == compare


@pytest.mark.parametrize(
    "line", ["", 'value("a")', 'value(a) = "b"', 'size("a") = "1"', 'mod("a") = "x"', 'mod("a") ~ "1"']
)
def test_bad_compares(line: str) -> None:
    """A condition that cannot be parsed must not count as true."""
    with pytest.raises(CommandError) as refused:
        parse_compare(line)
    assert refused.value.exit_code == 3


def test_requests_of_a_transaction() -> None:
    """Requests have the flags of the commands. Surplus arguments are rejected, where etcdctl ignores them."""
    put = PutRequest(key=b"a", value=b"b c", lease=16, prev_kv=True)
    assert parse_request('put a "b c" --lease=10 --prev-kv') == RequestOp(request_put=put)
    for line in ("put a b c", "put a", "watch a", "get a --endpoints=b", "get --help", 'put a "\\q"'):
        with pytest.raises(CommandError, match=r"invalid txn request|put command needs"):
            parse_request(line)


@pytest.mark.parametrize(
    ("text", "counts"),
    [
        ("\nput a 1\n\nget a\n\n", (1, 1)),
        ("\nput a 1\n\nget a\n", (1, 1)),
        ("\nput a 1\n\n", (1, 0)),
        *((text, None) for text in ("\nput a 1\n\nput a 2", "\nput a 1\n", 'mod("a") > "0"\n', "\n", "")),
    ],
)
@pytest.mark.parametrize("is_terminal", [False, True])
def test_a_transaction_needs_whole_lines_but_not_its_last_empty_one(monkeypatch, text, counts, is_terminal) -> None:
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(buffer=BytesIO(text.encode()), isatty=lambda: is_terminal))
    if counts is None or (is_terminal and not text.endswith("get a\n\n")):
        with pytest.raises(CommandError, match="the input ends within"):
            read_transaction(interactive=False)
    else:
        request = read_transaction(interactive=False)
        assert (len(request.success), len(request.failure)) == counts


@pytest.mark.parametrize("how", ["piped", "terminal", "interactive", "etcdctl"])
@pytest.mark.parametrize("rest", ["\n \n", "\nput b 1\n"])
def test_a_piped_transaction_is_refused_if_requests_are_left_over(monkeypatch, how, rest) -> None:
    typed = BytesIO(f'mod("a") > "0"\n\n\nput a 1\n\n{rest}'.encode())
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(buffer=typed, isatty=lambda: how == "terminal"))
    monkeypatch.setattr(sys, "argv", [how])
    if how == "piped" and rest.strip():
        with pytest.raises(CommandError, match="goes on after its third part"):
            read_transaction(interactive=False)
    else:
        assert len(read_transaction(interactive=how == "interactive").failure) == 1
        assert typed.read().decode() == ("" if how == "piped" else rest)


def test_a_start_loads_only_the_client() -> None:
    """Users wait for each start, so it does not import the server, its store, its configuration or other commands."""
    code = "import sys; from actcd.cli.client import connection, program; program.load('put'); print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    heavy = (
        *("yaml", "structlog", "plyvel", "cryptography", "pykka", "actcd.config.schema", "actcd.core", "actcd.net"),
        *("actcd.services", "actcd.cli.client.lease", "actcd.client.blocking.connections"),
        *("dataclasses", "inspect", "ipaddress", "json", "logging", "pathlib", "urllib"),
    )
    light = {
        "actcd.core.secret",
        "actcd.net.keep_alive",
        "actcd.net.undelivered",
        "actcd.core",
        "actcd.core.membership",
        "actcd.core.membership.succession",
        "actcd.core.prefixes",
        "actcd.core.printable",
        "actcd.core.sizes",
        "actcd.net",
        "actcd.net.dialing",
        "actcd.net.dns_query",
        "actcd.net.gunzip",
        "actcd.net.http_proxy",
        "actcd.net.lookups",
    }
    assert not [name for name in loaded if name.startswith(heavy) and name not in light]


def test_an_unknown_command_is_rejected() -> None:
    """The error lists all commands."""
    with pytest.raises(BadArguments, match="compaction"):
        split_command(["-w", "json", "nope"])
