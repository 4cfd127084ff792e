"""Parses a command line by the declaration of its command.

The syntax of flags is that of etcdctl and etcdutl: ``--name value``, ``--name=value``, ``-n value``, ``-nvalue``,
switches without a value, flags before and among the words and the names of commands, and ``--`` before words that begin
with a dash.  ``-name value`` works, too.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from actcd.cli.command import BadArguments, Command, Invocation
from actcd.cli.help import help_of
from actcd.cli.names import first_word_at, has_etcds_name
from actcd.config.arguments import Flag, split_arguments
from actcd.config.arguments import Word as ArgumentWord
from actcd.config.errors import BadValue
from actcd.core.secret import without_secrets
from actcd.inputs.kinds import PATHS, BadInput, Input, read_input
from actcd.inputs.pasted import mistyped_flag

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from actcd.cli.option import Option

_HELP = frozenset({"-h", "-help", "--help"})


class BadFlag(BadArguments):
    """An unknown flag, or one with an invalid value."""


class BadChoice(BadFlag):
    """A flag whose value is not one of its choices."""


class HelpWanted(NamedTuple):
    """The command line asks for help."""

    text: str


def read(
    root: Command, arguments: Sequence[str], defaults: Mapping[str, str] | None = None
) -> tuple[Command, Invocation] | HelpWanted:
    """Return the command and its parsed *arguments*.  Raises BadArguments.

    *defaults* are texts by the names of flags, for those that the command has and the arguments lack.
    """
    command, path, rest = root, f"actcd {root.name}", list(arguments)
    while command.commands:
        at = first_word_at(rest, set(_switches(command)))
        if at is None:
            if _HELP.intersection(rest):
                return HelpWanted(help_of(command, path))
            names = " and ".join(", ".join(each.name for each in command.commands).rsplit(", ", 1))
            raise BadArguments(f"one of {names} is needed; see '{path} --help'")
        command = command.command(rest.pop(at))
        path += f" {command.name}"
    words: list[str] = []
    program: list[str] = []
    values: dict[str, Any] = {}
    typed: dict[str, str] = {}
    accepted = command.ignored + command.all_options
    options = {name: option for option in accepted for name in (option.name, option.short) if name}

    def take(option: Option[Any], text: str) -> None:
        if option in command.ignored:
            return
        typed[option.name] = f"--{option.name}" if option.is_switch and text == "true" else f"--{option.name}={text}"
        try:
            values[option.name] = option.read(text)
        except BadValue as error:
            kind = BadChoice if option.choices else BadFlag
            raise kind(f'invalid argument "{text}" for "--{option.name}" flag: {error}') from error

    for given in _split(rest, options):
        if isinstance(given, ArgumentWord):
            (program if given.follows_dashes and command.runs_program else words).append(given.text)
            if not given.follows_dashes and (fault := _long_dash(given.text, options)):
                raise BadFlag(f"{fault}, or put -- before it if it is no flag")
            continue
        argument, name, text = given
        if argument in _HELP:
            return HelpWanted(help_of(command, path))
        option = options.get(name)
        if option is None and len(argument) == 2:
            raise BadFlag(f"unknown shorthand flag: '{name}' in {argument}; see '{path} --help'")
        if option is None:
            raise BadFlag(f"unknown flag: {argument.partition('=')[0]}; see '{path} --help'")
        if text is None:
            raise BadFlag(f"flag needs an argument: --{option.name}")
        take(option, f"{values[option.name]},{text}" if option.adds_up and option.name in values else text)
    for name, text in (defaults or {}).items():
        if name in options and name not in values and _takes_default(command, options[name], text):
            take(options[name], text)
    _check_complete(command, path, words, values)
    _read_inputs(command, words, values)
    return command, Invocation(words, values, program, [*path.split(), *typed.values()])


def _check_complete(command: Command, path: str, words: Sequence[str], values: Mapping[str, Any]) -> None:
    """Raise BadArguments unless the command has its required flags, and the words that it takes."""
    missing = [f'"{option.name}"' for option in command.all_options if option.is_needed and option.name not in values]
    if missing:
        raise BadArguments(f"required flag(s) {', '.join(missing)} not set; see '{path} --help'")
    needed = [word.name for word in command.words if not word.optional]
    repeats = command.words and command.words[-1].repeated
    if not len(needed) <= len(words) <= (len(words) if repeats else len(command.words)):
        usage = " ".join(word.spelled() for word in command.words)
        raise BadArguments(f"'{path}' needs {usage or 'no words'}, {len(words)} given; see '{path} --help'")
    for word, text in zip(command.words, words, strict=False):
        if word.choices and text not in word.choices:
            raise BadArguments(f'invalid argument "{text}" for {word.name}: expected one of {", ".join(word.choices)}')


def _read_inputs(command: Command, words: list[str], values: dict[str, Any]) -> None:
    """Replace *words* and *values* by what they mean according to their kinds. Raises BadArguments."""

    def meant(name: str, kind: Input, value: Any) -> Any:
        try:
            return read_input(kind, value)
        except BadInput as error:
            if has_etcds_name():
                return value  # scripts for etcd rely on any path and prefix
            shown = f" {without_secrets(value)}" if kind in PATHS else ""
            raise BadArguments(f"{name}{shown}: {error}") from None

    for option in command.all_options:
        if option.name in values:
            values[option.name] = meant(f"--{option.name}", option.kind, values[option.name])
    for position, word in enumerate(command.words[: len(words)]):
        words[position] = meant(word.name, word.kind, words[position])


def _long_dash(word: str, options: Mapping[str, Option[Any]]) -> str:
    """Return a message if *word* is a flag whose hyphens a word processor has replaced; otherwise an empty text."""
    flag = mistyped_flag(word)
    is_known = flag and flag.lstrip("-") in {*options, "help"}
    return f"the flag {flag} has a long dash or an invisible character: type it again" if is_known else ""


def _takes_default(command: Command, option: Option[Any], text: str) -> bool:
    """Return False if a variable gives a command with output formats of its own one that only others have."""
    has_own_choices = option.choices and (command.ignored or option in command.options)
    return not has_own_choices or text in option.choices


def _switches(command: Command) -> Iterator[str]:
    """Yield the names of the switches of *command* and of all commands below it."""
    for option in command.all_options + command.ignored:
        if option.is_switch:
            yield from (option.name, option.short)
    for each in command.commands:
        yield from _switches(each)


def _split(arguments: Sequence[str], options: Mapping[str, Option[Any]]) -> Iterator[Flag | ArgumentWord]:
    """Yield the flags and words, also of joined short flags: ``-wtable``, ``-iw json``."""
    rest = list(arguments)
    at = 0
    while at < len(rest) and (argument := rest[at]) != "--":
        name, has_value, _ = argument.lstrip("-").partition("=")
        if argument.startswith("-") and name in options:
            at += not (has_value or options[name].is_switch)  # its value is no flag
        elif argument.startswith("-") and (short := options.get(argument[1:2])):
            joined = argument[2:]
            rest[at : at + 1] = [argument[:2], f"-{joined}"] if short.is_switch else [f"{argument[:2]}={joined}"]
        at += 1
    return split_arguments(rest, lambda name: options[name].is_switch if name in options else None)
