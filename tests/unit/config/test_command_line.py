"""Parsing the command line: servers, tools, help, version, check-config."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from actcd.cli.client.program import split_command
from actcd.cli.command import BadArguments
from actcd.cli.serve.arguments import (
    RefuseCommandLine,
    RunOldProxy,
    RunServer,
    RunTool,
    ShowHelp,
    ShowVersion,
    check_config,
    parse,
)
from actcd.cli.serve.overview import GROUPS
from actcd.cli.tools.programs import program
from actcd.config.file import REPEATED_KEY
from actcd.config.load import SystemInfo
from actcd.config.schema import DECLARED
from actcd.daemon.process.system import THIS_MACHINE, resolve
from tests.support.pki import Authority
from tests.unit.config.refusals import checked

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.cli.serve.arguments import Report

MACHINE = SystemInfo(read_bytes=lambda _path: b"", default_host=lambda: None)


def test_no_words_start_a_server_with_the_defaults() -> None:
    """``actcd`` without arguments starts a server, as etcd does."""
    command = parse([], {}, MACHINE)
    assert isinstance(command, RunServer)
    assert command.config.member.data_dir == "default.etcd"
    assert len(command.notes) == 2


@pytest.mark.parametrize("arguments", [["--version"], ["-version"], ["--version=true"], ["--version", "--name=a"]])
def test_version(arguments: list[str]) -> None:
    """The version is printed even if there are other flags."""
    assert parse(arguments, {}, MACHINE) == ShowVersion()


def test_version_needs_a_valid_command_line() -> None:
    """As in etcd, invalid flags are reported first, and --version=false starts the server."""
    assert isinstance(parse(["--version", "--nope"], {}, MACHINE), RefuseCommandLine)
    assert isinstance(parse(["--version=false"], {}, MACHINE), RunServer)


@pytest.mark.parametrize("arguments", [["-h"], ["--help"], ["--name=a", "-help"]])
def test_help_names_every_flag_under_the_name_etcd(arguments: list[str], monkeypatch) -> None:
    """Help is generated from the schema, and shows each flag with its default."""
    monkeypatch.setattr("sys.argv", ["/usr/bin/etcd"])
    monkeypatch.setattr("os.isatty", lambda _: False)
    command = parse(arguments, {}, MACHINE)
    assert isinstance(command, ShowHelp)
    entries = {entry.split()[0]: " ".join(entry.split()) for entry in command.text.split("\n  --")[1:]}
    for setting in (each.setting for each in DECLARED if each.setting.flag):
        default = f" (default {setting.default_text})" if setting.default_text else ""
        assert setting.meaning + default in entries[setting.name]
    assert re.findall(r"^(\w[^\n]*):$", command.text, re.MULTILINE) == [
        "Member",
        "Clustering",
        "Security",
        "Auth",
        "Profiling and Monitoring",
        "Logging",
        "Distributed tracing",
        "Features",
        "Unsafe feature",
        "Beyond etcd",
        "A cluster that runs itself",
        "Other",
    ]


def test_help_is_one_screen_that_has_each_command_once():
    (screen,) = parse(["--help"], {}, MACHINE)
    assert all(each in screen for each in ("manual", "Extensions", "actcd help flags"))
    assert "--listen-client-urls" in parse(["help", "flags"], {}, MACHINE).text
    assert len(screen.splitlines()) < 24
    assert max(map(len, screen.splitlines())) < 80
    assert sorted(" ".join(GROUPS.values()).split()) == sorted({each.name for each in program().commands})


def test_the_grpc_proxy_reads_its_own_flags() -> None:
    """The member's rules do not apply to the flags of the proxy."""
    assert parse(["grpc-proxy", "start", "--listen-addr", "x"], {}, MACHINE) == RunTool(
        "grpc-proxy", ("start", "--listen-addr", "x")
    )


@pytest.mark.parametrize(
    ("text", "proxy"), [("proxy: on", "on"), ("proxy: 'on'", "on"), ("proxy: readonly", "readonly"), ("proxy: off", "")]
)
def test_old_proxies_are_led_to_the_grpc_proxy(text: str, proxy: str) -> None:
    """Old files say on and off, which YAML reads as booleans. A proxy must not start as a member."""
    machine = SystemInfo(read_bytes=lambda _path: text.encode(), default_host=lambda: None)
    command = parse(["--config-file=f"], {}, machine)
    if proxy:
        assert isinstance(command, RunOldProxy)
        assert command.config.own.proxy == proxy
        assert any("the gRPC proxy runs in its place" in note.text for note in command.notes)
    else:
        assert isinstance(command, RunServer)


def test_unreadable_flags_get_the_usage() -> None:
    """Invalid flags have exit code 2, and the usage follows, as in Go programs. Other errors have no usage."""
    unreadable, senseless = parse(["--nope"], {}, MACHINE), parse(["--logger=x"], {}, MACHINE)
    assert isinstance(unreadable, RefuseCommandLine)
    assert isinstance(senseless, RefuseCommandLine)
    assert (unreadable.exit_code, unreadable.lines[:2]) == (2, ("flag provided but not defined: -nope", "Usage:"))
    assert (senseless.exit_code, senseless.lines) == (1, ('unknown logger option "x"',))


def test_help_and_version_are_commands_too() -> None:
    """Other programs have `help` and `version` as commands. A mistyped command leads to the list of commands."""
    assert parse(["help"], {}, MACHINE) == parse(["--help"], {}, MACHINE)
    assert parse(["version"], {}, MACHINE) == ShowVersion()
    assert parse(["help", "hashkv"], {}, MACHINE) == RunTool("hashkv", ("--help",))
    assert parse(["help", "gateway"], {}, MACHINE) == RunTool("gateway", ("--help",))
    assert isinstance(parse(["help", "check-config"], {}, MACHINE), ShowHelp)
    assert isinstance(parse(["help"] * 10_000, {}, MACHINE), ShowHelp)
    mistyped = parse(["hashkw"], {}, MACHINE)
    assert isinstance(mistyped, RefuseCommandLine)
    assert mistyped.lines == (
        '"hashkw" is not a valid flag',
        'there is no command "hashkw"',
        "did you mean 'actcd hashkv'?",
        "'actcd --help' lists the commands, and 'actcd help flags' the flags",
    )


@pytest.mark.parametrize(
    "rest", [[], [""], ["--strict"], ["a", "b"], ["--config-file"], ["a", "--config-file=b"], ["a", "--nope"]]
)
def test_check_config_wants_one_file(rest: list[str]) -> None:
    """Anything else is a usage error."""
    command = parse(["check-config", *rest], {}, MACHINE)
    assert (command.exit_code, command.lines[-1]) == (
        2,
        "usage: actcd check-config [--strict] [FILE] [flags of the member]",
    )


@pytest.mark.parametrize(("rest", "path"), [([], "variable"), (["a"], "a"), (["--config-file", "a"], "a")])
def test_check_config_prefers_its_arguments_to_the_variable(rest, path):
    assert checked(*rest, ETCD_CONFIG_FILE="variable").lines == (
        f"error: --config-file={path}: open {path}: no such file or directory",
    )


def test_check_config_takes_the_flags_and_variables_of_a_member(tmp_path):
    flags = ("--name", "a", f"--data-dir={tmp_path}")
    assert checked(*flags, "--strict") == (0, ("flags and variables: the configuration is valid",))
    assert checked(ETCD_NAME="a", ETCD_DATA_DIR=str(tmp_path)).exit_code == 0
    assert "would check no client" in checked(*flags, "--client-cert-auth").lines[0]
    assert "would check no peer" in checked(*flags, ETCD_PEER_CLIENT_CERT_AUTH="true").lines[0]


@pytest.mark.parametrize(("old", "new"), [("set", "put"), ("rm", "del")])
def test_a_command_of_the_v2_api_names_its_replacement(old, new):
    exit_code, [line] = parse([old, "/a"], {}, MACHINE)
    assert (exit_code, f"use 'actcd {new}" in line) == (1, True)
    with pytest.raises(BadArguments, match=line):
        split_command(["--endpoints", "a:1", old, "--recursive", "/a"])


def check(tmp_path: Path, text: str) -> tuple[int, list[str]]:
    file = tmp_path / "actcd.yaml"
    file.write_text(text.replace("HERE", str(tmp_path / "data")), encoding="utf-8")
    report = checked(file)
    return report.exit_code, [line.replace(str(tmp_path), "TMP") for line in report.lines]


def test_check_config_accepts(tmp_path: Path) -> None:
    """A valid file is confirmed. Unknown keys are listed, and no directory is created."""
    assert check(tmp_path, "name: a\ndata-dir: HERE\nmax-walz: 3\n") == (
        0,
        [
            "warning: ignored an unknown key in the file (key=max-walz, nearest=max-wals)",
            "TMP/actcd.yaml: the configuration is valid",
        ],
    )
    assert not (tmp_path / "data").exists()


@pytest.mark.parametrize(
    ("line", "fault"),
    [
        ("max-walz: 3", "error: ignored an unknown key in the file (key=max-walz, nearest=max-wals)"),
        (
            "name: b",
            f"error: {REPEATED_KEY} (key=name, line=3)",
        ),
        ("force-new-cluster: true", ""),
        ("proxy-failure-wait: 5000", ""),
        ("heartbeat-interval: 100", ""),
    ],
)
def test_a_strict_check_fails_on_keys_that_do_nothing(tmp_path: Path, line: str, fault: str) -> None:
    """With --strict, a misspelt key can stop a rollout."""
    file = tmp_path / "actcd.yaml"
    file.write_text(f"name: a\ndata-dir: {tmp_path}/data\n{line}\n")
    for arguments in (["--strict", str(file)], [str(file), "--strict"]):
        assert checked(*arguments).exit_code == bool(fault)
    report = checked(file, "--strict")
    assert report.exit_code == bool(fault)
    assert (fault in report.lines) == bool(fault)
    assert ("the configuration is valid" in report.lines[-1]) != bool(fault)


def test_check_config_lists_every_fault(tmp_path: Path) -> None:
    """Each fault has its own line, and the exit code is 1."""
    assert check(tmp_path, "name: a\ndata-dir: HERE\nheartbeat-interval: 0\nlog-level: loud\n") == (
        1,
        [
            "error: --heartbeat-interval must be >0 (set to 0ms) (line 3)",
            'error: log-level=loud: unrecognized level: "loud" (line 4)',
        ],
    )


@pytest.mark.parametrize(
    ("line", "cause", "starts"),
    [
        ("initial-root-password-file: HERE", "cannot be read", False),
        ("initial-root-password-file: /dev/null", "is empty", False),
        ("initial-root-pasword-file: p", "authentication would stay off", False),
        ("root_password_file: p", "authentication would stay off", False),
        ("peer-transport-security: {initial-root-password-file: p}", "without indentation", False),
        ("members: b=http://127.0.0.1:1234", "is not in members", False),
        ("auth-token: jwt,priv-key=HERE,sign-method=RS256", "priv-key", False),
        ("log-outputs: [HERE/log]", "does not exist", False),
        ("extensions: [{actor: 'actcd.extensions.archive:ArchiveActor', options: {to: 'gcs://b'}}]", "gs://", False),
        ("limits: [{prefix: /tenants/*/, keys: 1}]", "no wildcards", False),
        ("limits: [{prefix: '/${TEAM}/', keys: 1}]", "variable", False),
        ("initial-root-password-file:", "authentication is off", False),
        ("wal-dir: s3://bucket/wal", "local folder", False),
        ("pin-actors: true", "no effect", True),
    ],
)
def test_check_config_finds_what_prevents_a_start_or_is_misread(tmp_path, line, cause, starts):
    code, lines = check(tmp_path, f"name: a\ndata-dir: HERE\n{line}\n")
    assert (code, len(lines)) == ((0, 2) if starts else (1, 1))
    assert cause in lines[0]
    assert checked(tmp_path / "actcd.yaml", "--strict").exit_code == 1


def test_check_config_refuses_an_archive_on_a_python_without_zstd(tmp_path, monkeypatch):
    text = "name: a\ndata-dir: HERE\n"
    archive = "extensions: [{actor: 'actcd.extensions.archive:ArchiveActor', options: {to: HERE-archive}}]"
    assert check(tmp_path, text + archive)[0] == 0
    monkeypatch.delattr("compression.zstd")
    monkeypatch.setitem(sys.modules, "compression.zstd", None)
    code, (line,) = check(tmp_path, text + archive)
    assert code == 1
    assert "compression.zstd, which this Python lacks" in line
    assert check(tmp_path, text)[0] == 0


def test_a_listed_member_without_data_may_learn_from_its_cluster_that_authentication_is_on(tmp_path):
    text = "name: a\ndata-dir: HERE\ninitial-root-password-file:\nmembers: a=http://a:1,b=http://b:1,c=http://c:1"
    assert check(tmp_path, text)[0] == 0
    (tmp_path / "data/member/db").mkdir(parents=True)  # a store that cannot be read, which the member would replace
    assert check(tmp_path, text)[0] == 0


def test_the_file_of_all_members_can_be_checked_on_another_machine(tmp_path):
    assert check(tmp_path, "data-dir: HERE\nmembers: seat-a=http://127.0.0.1:1234")[0] == 0
    for flags, code in (("--strict", 1), ("--strict --name seat-a", 0), ("--name seat-b", 1)):
        assert check_config(parse(["check-config", *flags.split(), f"{tmp_path}/actcd.yaml"], {})).exit_code == code


def test_a_member_does_not_start_if_it_would_ignore_the_root_password():
    machine = SystemInfo(read_bytes=lambda _path: b"name: a", default_host=lambda: None)
    assert "authentication" in parse([], {"ETCD_INITIAL_ROOT_PASSWORD": "p"}, machine).lines[0]
    assert "authentication" in parse(["--config-file=f", "--initial-root-password-file=p"], {}, machine).lines[0]
    assert isinstance(parse([], {"ETCD_ROOT_PASSWORD_FILE": "p"}, machine), RunServer)


def test_check_config_looks_at_the_data_directory(tmp_path: Path) -> None:
    """The initial cluster matters only without data. A directory of another kind is always an error."""
    text = "name: a\ndata-dir: HERE\ninitial-cluster: b=http://localhost:2380\n"
    fault = 'error: couldn\'t find local name "a" in the initial cluster configuration'
    assert check(tmp_path, text) == (1, [fault])
    (tmp_path / "data" / "member").mkdir(parents=True)
    assert check(tmp_path, text)[0] == 0
    (tmp_path / "data" / "proxy").mkdir()
    assert check(tmp_path, text) == (
        1,
        ["error: invalid datadir; both member and proxy directories exist: TMP/data"],
    )


def test_check_config_opens_the_certificates(tmp_path: Path) -> None:
    """A certificate that does not match its key is found before the restart that would need it."""
    authority = Authority(tmp_path)
    server, other = authority.issue("server"), authority.issue("other")
    config = tmp_path / "config.yaml"

    def report(key: Path, scheme: str = "https") -> Report:
        section = f"{{cert-file: {server.pem}, key-file: {key}}}"
        urls = "".join(f"{kind}-client-urls: {scheme}://localhost:2379\n" for kind in ("listen", "advertise"))
        config.write_text(f"data-dir: {tmp_path}/new\nname: a\nclient-transport-security: {section}\n{urls}")
        return checked(config)

    assert report(server.key).exit_code == 0
    assert report(other.key, "http").exit_code == 0, "a start would not use them"
    refused = report(other.key)
    assert refused.exit_code == 1
    assert f"cannot use the certificate {server.pem} with the key {other.key}" in refused.lines[0]


def test_check_config_of_a_missing_file(tmp_path: Path) -> None:
    """The error names the file and the reason."""
    report = checked(tmp_path / "none")
    assert report.exit_code == 1
    assert report.lines[0].endswith(f"open {tmp_path / 'none'}: no such file or directory")


@pytest.mark.parametrize(("data_dir", "exit_code"), [("a", 0), ("jos\u00e9", 1)])
def test_accented_names_under_an_ascii_locale(tmp_path: Path, data_dir: str, exit_code: int) -> None:
    """They are printed with escapes. A directory that the locale cannot name is refused with the remedy."""
    file = tmp_path / "etcd.yaml"
    file.write_text(f"jos\u00e9: 1\ndata-dir: {tmp_path / data_dir}\n", "utf-8")
    ascii_only = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    command = [sys.executable, "-m", "actcd", "check-config", str(file)]
    done = subprocess.run(command, env={**os.environ, **ascii_only}, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (exit_code, "")
    assert ("set LC_ALL=C.UTF-8" if exit_code else "key=jos\\xe9") in done.stdout


def test_this_machine() -> None:
    """The real machine resolves localhost. Its default host, if it has one, is not a loopback address."""
    assert resolve("127.0.0.1") == "127.0.0.1"
    assert not (THIS_MACHINE.default_host() or "").startswith("127.")
