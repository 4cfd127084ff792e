"""Parses the command line into a value that describes the action.

Selects the program by the first word, and formats configuration errors.  It neither starts nor prints anything: main.py
does.  Spec: etcd's command line (exit code 2 for invalid flags, 1 for all other errors).
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, NamedTuple

from actcd.cli.names import CHECK_CONFIG, COMMAND_NAMES, TOOL_NAMES, is_named_etcd, replacement_hint
from actcd.config.arguments import Word, split_arguments
from actcd.config.config_warnings import nearest
from actcd.config.errors import EXIT_REFUSED, EXIT_SYNTAX, ConfigError
from actcd.config.flags import (
    CONFIG_FILE_FLAG,
    FLAG_NAMES,
    VERSION_FLAG,
    FlagValues,
    is_switch,
    read_flags,
    variable_of,
)
from actcd.config.load import DataDirChoice, SystemInfo, file_path, load
from actcd.config.value_types import SWITCH
from actcd.core.secret import without_secrets
from actcd.daemon.process.system import THIS_MACHINE
from actcd.inputs.pasted import mistyped_flag

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.config.config_warnings import ConfigWarning
    from actcd.config.schema import Config

PROXIES = frozenset({"gateway", "grpc-proxy"})
HELP = "help"


class RunServer(NamedTuple):
    """Start a member.  *notes* are logged once there is a logger."""

    config: Config
    notes: tuple[ConfigWarning, ...]
    path: str = ""
    """The configuration file, if there is one."""
    data_dir_choice: DataDirChoice = DataDirChoice()


class ShowHelp(NamedTuple):
    """Print *text*, and exit with code 0."""

    text: str


class ShowVersion(NamedTuple):
    """Print the version, and exit with code 0."""


class CheckConfig(NamedTuple):
    """Check whether a member with *flags* and *environ* would start, and exit. *strict* also fails on warnings."""

    flags: FlagValues
    environ: Mapping[str, str] = {}
    strict: bool = False


class RunTool(NamedTuple):
    """Run the tool *name* with *arguments*."""

    name: str
    arguments: tuple[str, ...]


class RunOldProxy(NamedTuple):
    """Start a gRPC proxy for a member's configuration with ``proxy: on`` or ``proxy: readonly``."""

    config: Config
    notes: tuple[ConfigWarning, ...]


class RefuseCommandLine(NamedTuple):
    """Print *lines* on standard error, and exit with *exit_code*."""

    exit_code: int
    lines: tuple[str, ...]


Command = RunServer | ShowHelp | ShowVersion | CheckConfig | RunTool | RunOldProxy | RefuseCommandLine


class Report(NamedTuple):
    """The result of check-config: print *lines*, and exit with *exit_code*."""

    exit_code: int
    lines: tuple[str, ...]


def parse(arguments: Sequence[str], environ: Mapping[str, str], machine: SystemInfo = THIS_MACHINE) -> Command:
    """Return the action for *arguments* (without the program's name) and *environ*.  Never raises for any input."""
    if arguments and arguments[0] == HELP:
        about = [each for each in arguments if each != HELP]
        if about == ["flags"]:
            return ShowHelp(_member_help())
        arguments = [*about, "--help"] if about else ["--help"]
    word = arguments[0] if arguments else ""
    if word == VERSION_FLAG and len(arguments) == 1:
        return ShowVersion()
    if word == CHECK_CONFIG:
        return _check_config_command(arguments[1:], environ, machine)
    if word in PROXIES or word in TOOL_NAMES:
        return RunTool(word, tuple(arguments[1:]))
    if hint := replacement_hint(word):
        return RefuseCommandLine(EXIT_REFUSED, (hint,))
    flags = read_flags(arguments)
    if flags.help_wanted:
        from actcd.cli.serve.overview import OVERVIEW

        lists_flags = is_named_etcd() and not os.isatty(1)  # scripts for etcd search for the supported ones
        return ShowHelp(f"{OVERVIEW}\n\n{_member_help()}" if lists_flags else OVERVIEW)
    if not flags.faults and SWITCH.from_text(flags.by_name.get(VERSION_FLAG, "false")):
        return ShowVersion()
    try:
        loaded = load(flags, environ, machine)
    except ConfigError as refused:
        lines = tuple(str(fault) for fault in refused.faults)
        if word and not word.startswith("-") and word not in COMMAND_NAMES and not mistyped_flag(word):
            lines += (f'there is no command "{word}"',)
        if not word.startswith("-") and (near := nearest(word, {*COMMAND_NAMES, *PROXIES, CHECK_CONFIG}, 0.6)):
            lines += (f"did you mean 'actcd {near}'?",)
        if refused.exit_code == EXIT_SYNTAX:
            lines += ("Usage:", "  actcd [COMMAND] [flags]")
        if refused.exit_code == EXIT_SYNTAX or (word and not word.startswith("-")):
            lines += ("'actcd --help' lists the commands, and 'actcd help flags' the flags",)
        return RefuseCommandLine(refused.exit_code, lines)
    if loaded.config.own.proxy != "off":
        return RunOldProxy(loaded.config, loaded.notes)
    return RunServer(loaded.config, loaded.notes, file_path(flags, environ, machine), loaded.data_dir_choice)


def _member_help() -> str:
    from actcd.cli.help import help_of
    from actcd.cli.serve.declarations import member

    return help_of(member(), "actcd")


def check_config(command: CheckConfig, machine: SystemInfo = THIS_MACHINE) -> Report:
    """Return the findings. Changes no file."""
    from actcd.cli.serve.check_config import findings  # only needed by this command

    found = [
        ("error" if command.strict and level == "warning" else level, text)
        for level, text in findings(command.flags, command.environ, machine)
    ]
    lines = tuple(f"{level}: {without_secrets(text)}" for level, text in found)
    if any(level == "error" for level, _ in found):
        return Report(EXIT_REFUSED, lines)
    path = command.flags.by_name.get(CONFIG_FILE_FLAG) or file_path(command.flags, command.environ, machine)
    return Report(0, (*lines, f"{path or 'flags and variables'}: the configuration is valid"))


def _check_config_command(rest: Sequence[str], environ: Mapping[str, str], machine: SystemInfo) -> Command:
    from actcd.cli.help import help_of
    from actcd.cli.serve.declarations import CHECK, STRICT

    paths: list[str] = []
    strict, arguments = "false", []
    for given in split_arguments(rest, lambda name: name == STRICT.name or is_switch(name)):
        if isinstance(given, Word):
            paths.append(given.text)
        elif given.name == STRICT.name:
            strict = given.text or ""
        else:
            arguments.append(given.argument if given.text is None else f"--{given.name}={given.text}")
    flags = read_flags(arguments)
    if flags.help_wanted:
        return ShowHelp(help_of(CHECK, f"actcd {CHECK_CONFIG}"))
    paths += [flags.by_name[CONFIG_FILE_FLAG]] if CONFIG_FILE_FLAG in flags.by_name else []
    # Without any setting, the argument was probably an unset variable of the shell.
    has_settings = paths or arguments or machine.container or any(variable_of(name) in environ for name in FLAG_NAMES)
    if flags.faults or len(paths) > 1 or "" in paths or not has_settings or strict not in {"true", "false"}:
        usage = "usage: actcd check-config [--strict] [FILE] [flags of the member]"
        return RefuseCommandLine(EXIT_SYNTAX, (*map(str, flags.faults), usage))
    flags = flags._replace(by_name={**flags.by_name, CONFIG_FILE_FLAG: paths[0]}) if paths else flags
    return CheckConfig(flags, environ, strict == "true")
