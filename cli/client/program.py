"""Runs the client commands: finds them by name, combines flags and variables, and determines the exit code."""

from __future__ import annotations

import os
import sys
from importlib import import_module
from typing import TYPE_CHECKING, Final, NoReturn

from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, EXIT_BAD_FEATURE, EXIT_FAILED, CommandError
from actcd.cli.client.options import GLOBAL, from_variables
from actcd.cli.names import GLOBAL_FLAGS, MODULES, SNAPSHOT, flag_name
from actcd.cli.tools.commands import BadArguments, BadChoice, BadFlag, HelpWanted, read
from actcd.cli.tools.output import put_line
from actcd.core.secret import without_secrets

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.cli.tools.commands import Command

_ALSO: Final = {"compact": "compaction"}
_SWITCHES: Final = frozenset(option.name for option in GLOBAL if option.is_switch)


def commands() -> dict[str, Command]:
    """Return all commands by name."""
    return {name: load(name) for name in MODULES if name not in _ALSO}


def load(name: str) -> Command:
    """Return the command *name*, which must exist."""
    if name == SNAPSHOT:
        return import_module("actcd.cli.tools.snapshot").SNAPSHOT  # type: ignore[no-any-return]  # by its name
    module = import_module("actcd.cli.archive" if name == "archive" else f"actcd.cli.client.{MODULES[name]}")
    found: Command = next(each for each in module.COMMANDS if each.name == _ALSO.get(name, name))
    return found


def main() -> NoReturn:
    """Run the command line, and exit."""
    sys.exit(run(sys.argv[1:], os.environ))


def run(arguments: Sequence[str], environ: Mapping[str, str]) -> int:
    """Run the command in *arguments* (without the program's name), and return the exit code."""
    try:
        command, rest = split_command(arguments, from_variables(environ))
        asked = read(command, rest)
        if isinstance(asked, HelpWanted):
            put_line(asked.text)
            return 0
        chosen, given = asked
        assert chosen.run is not None, chosen.name
        chosen.run(given)
    except BadArguments as error:
        kinds = ((BadChoice, EXIT_BAD_FEATURE), (BadFlag, EXIT_FAILED), (BadArguments, EXIT_BAD_ARGUMENTS))
        return _failed(str(error), next(code for kind, code in kinds if isinstance(error, kind)))
    except CommandError as error:
        return _failed(str(error), error.exit_code)
    except UnicodeEncodeError as error:  # keys and values can be any bytes, but names of users and members cannot
        return _failed(f"{os.fsencode(error.object)!r} is not UTF-8", EXIT_FAILED)
    return 0


def _failed(text: str, exit_code: int) -> int:
    if text:  # otherwise the error was printed before
        sys.stderr.write(f"Error: {without_secrets(text)}\n")
    return exit_code


def split_command(arguments: Sequence[str], defaults: Sequence[str]) -> tuple[Command, list[str]]:
    """Return the command and its arguments, with all flags after the names of the subcommands.

    *defaults* are flags from variables, which are used if the command supports them.  Raises BadArguments.
    """
    rest, before = list(arguments), list[str]()
    if rest[:1] == ["help"]:
        rest = [*rest[1:], "--help"]
    while rest and rest[0].startswith("-"):
        if flag_name(rest[0]) not in GLOBAL_FLAGS:
            raise BadFlag(f"unknown flag: {rest[0].partition('=')[0]}; see 'actcd --help'")
        before.append(rest.pop(0))
        if "=" not in before[-1] and flag_name(before[-1]) not in _SWITCHES and rest:
            before.append(rest.pop(0))
    name = rest.pop(0) if rest else ""
    if name not in {*MODULES, SNAPSHOT}:
        raise BadArguments(f'one of {", ".join(MODULES)} is needed after these flags, not "{name}"')
    command = leaf = load(name)
    path = []
    while leaf.commands and rest and any(each.name == rest[0] for each in leaf.commands):
        leaf = leaf.command(rest[0])
        path.append(rest.pop(0))
    known = {option.name for option in leaf.all_options}
    meant = [each for each in defaults if flag_name(each) in known]
    return command, [*path, *([*meant, *before] if leaf.run else ()), *rest]
