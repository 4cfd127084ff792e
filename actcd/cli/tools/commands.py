"""Declarations of commands with their flags and words, the parser, and the generated help.

Each command is declared once, for parsing, help and shell completion.  The syntax of flags is that of etcdctl and
etcdutl: ``--name value``, ``--name=value``, ``-n value``, ``-nvalue``, switches without a value, flags before and
among the words and the names of commands, and ``--`` before words that begin with a dash.  ``-name value`` works, too.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from itertools import groupby
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from actcd.cli.names import completed, first_word_at, has_etcds_name
from actcd.config.arguments import Flag, split_arguments
from actcd.config.arguments import Word as ArgumentWord
from actcd.config.booleans import parse_bool
from actcd.config.durations import parse_duration_s
from actcd.config.errors import BadValue
from actcd.config.whole_numbers import INT64_MAX, parse_number
from actcd.core.secret import without_secrets
from actcd.inputs.kinds import PATHS, BadInput, Input, read_input
from actcd.inputs.pasted import mistyped_flag

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

T = TypeVar("T")
HELP_WIDTH = 100
_HELP = frozenset({"-h", "-help", "--help"})


class BadArguments(Exception):
    """The command line is invalid.  The text says why."""


class BadFlag(BadArguments):
    """An unknown flag, or one with an invalid value."""


class BadChoice(BadFlag):
    """A flag whose value is not one of its choices."""


@dataclass(frozen=True, eq=False)
class Option(Generic[T]):
    """A flag.  ``given[option]`` is its value."""

    name: str
    read: Callable[[str], T]
    """Parses the value.  Raises BadValue."""
    default: T
    meaning: str
    placeholder: str = "TEXT"
    """Placeholder of the value in the help.  The shell completes paths for FILE and DIR."""
    choices: tuple[str, ...] = ()
    short: str = ""
    is_switch: bool = False
    is_needed: bool = False
    adds_up: bool = False
    """Whether the texts of a repeated flag are joined by commas.  Otherwise the last one counts."""
    shown_default: str = ""
    """The default in the help, if it is not the plain value."""
    section: str = "Flags"
    """Heading in the help."""
    has_effect: bool = True
    """Shown in docs/compatibility.md."""
    kind: Input = Input.TEXT
    """Selects the reader that the parsed value goes through."""

    def spelled(self) -> str:
        """Return the flag in the format of the help."""
        value = "" if self.is_switch else f" {'|'.join(self.choices) or self.placeholder}"
        return f"{f'-{self.short}, ' if self.short else ''}--{self.name}{value}"


@dataclass(frozen=True)
class Word:
    """A positional argument."""

    name: str
    meaning: str
    optional: bool = False
    choices: tuple[str, ...] = ()
    repeated: bool = False
    """Whether it can be repeated.  Only for the last word."""
    kind: Input = Input.TEXT


@dataclass(frozen=True)
class Command:
    """A command, or a group of subcommands in *commands*."""

    name: str
    meaning: str
    """The first paragraph is a sentence for lists.  Further paragraphs are shown only in the command's own help."""
    run: Callable[[Invocation], None] | None = None
    words: tuple[Word, ...] = ()
    options: tuple[Option[Any], ...] = ()
    commands: tuple[Command, ...] = ()
    examples: tuple[str, ...] = ()
    shared: tuple[Option[Any], ...] = ()
    """Options that many commands have in common.  The help lists them last."""
    runs_program: str = ""
    """Describes the program that can follow ``--``.  If empty, the arguments after ``--`` are further words."""
    ignored: tuple[Option[Any], ...] = ()
    """Global flags that a command on files accepts, with any value. Help and completion do not list them."""
    is_listing: bool = False
    """Whether it only lists data, so that it has succeeded if its reader leaves early, as ``head`` does."""

    @property
    def all_options(self) -> tuple[Option[Any], ...]:
        """Its own options and the shared ones."""
        return self.options + self.shared

    @property
    def summary(self) -> str:
        """The first paragraph of the meaning."""
        return self.meaning.split("\n\n", 1)[0]

    def command(self, name: str) -> Command:
        """Return the subcommand *name*, which may be abbreviated.  Raises BadArguments if it does not exist."""
        full_name = completed(name, [command.name for command in self.commands])
        for command in self.commands:
            if command.name == full_name:
                return command
        names = ", ".join(command.name for command in self.commands)
        raise BadArguments(f'unknown command "{name}" for "actcd {self.name}": expected one of {names}')


class Invocation:
    """A parsed command line: the words in their order, and the values of the options."""

    def __init__(
        self, words: Sequence[str], values: dict[str, Any], program: Sequence[str] = (), typed: Sequence[str] = ()
    ) -> None:
        """*typed* has the names of the command, and then its flags as `--name=value`."""
        self._typed = typed
        self.words = tuple(words)
        self.program = tuple(program)
        self._values = values

    def __getitem__(self, option: Option[T]) -> T:
        """Return the value of *option*, or its default."""
        value: T = self._values.get(option.name, option.default)
        return value

    def __contains__(self, option: Option[Any]) -> bool:
        """Return whether a flag or a variable has set *option*."""
        return option.name in self._values

    def with_words(self, words: Sequence[str]) -> Invocation:
        """Return the same options with other *words*."""
        return Invocation(words, self._values, self.program, self._typed)

    def with_defaults(self, other: Invocation) -> Invocation:
        """Return the same with the options of *other* that are not given here."""
        return Invocation(self.words, other._values | self._values, self.program, self._typed)

    def command_line(self, *flags: str, without: Sequence[Option[Any]] = ()) -> str:
        """Return this command for a shell, with further *flags*. Passwords are left out."""
        import shlex  # only needed for advice

        omitted = {"--password", "--auth-jwt-token", *(f"--{option.name}" for option in without)}
        kept = [each for each in self._typed if each.partition("=")[0] not in omitted]
        kept = [each.partition(":")[0] if each.startswith("--user=") else each for each in kept]
        if any(word.startswith("-") or mistyped_flag(word) for word in self.words):
            return shlex.join([*kept, *flags, "--", *self.words])
        return shlex.join(sorted([*kept, *flags, *self.words], key=lambda each: each.startswith("-")))

    def word(self, position: int) -> str:
        """Return the word at *position*; empty if it is missing."""
        return self.words[position] if position < len(self.words) else ""


@dataclass(frozen=True)
class HelpWanted:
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
        usage = " ".join(_shown_word(word) for word in command.words)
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
    """Return False if a variable gives a command on files an output format that only other commands have."""
    return not (command.ignored and option.choices) or text in option.choices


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


def help_of(command: Command, path: str) -> str:
    """Return the help of *command*.  *path* is its full name."""
    return "\n".join(_help_lines(command, path))


def _help_lines(command: Command, path: str) -> Iterator[str]:
    words = "".join(f" {_shown_word(word)}" for word in command.words)
    tail = (" COMMAND" if command.name else " [COMMAND]") if command.commands else words
    tail += " [flags]" if command.all_options or command.commands else ""
    yield f"Usage: {path}{tail}{' [-- PROGRAM ...]' if command.runs_program else ''}"
    for paragraph in command.meaning.split("\n\n"):
        yield ""
        yield from _wrapped(paragraph)
    if command.commands:
        yield "\nCommands:"
        for each in command.commands:
            yield from _entry(each.name, each.summary)
        yield f"\nMore about a command: {path} COMMAND --help"
    if command.words:
        yield ""
        for word in command.words:
            yield from _entry(word.name, word.meaning)
    if command.runs_program:
        yield from _entry("PROGRAM ...", command.runs_program)
    for section, options in groupby(command.options, attrgetter("section")):
        yield from option_lines(section, tuple(options))
    if command.examples:
        yield "\nExamples:"
        yield from (f"  {example}" for example in command.examples)
    yield from option_lines("Common flags", command.shared)
    if command.ignored:
        yield "\nOther global flags of etcdctl, such as --endpoints, are accepted and have no effect."


def option_lines(title: str, options: Sequence[Option[Any]]) -> Iterator[str]:
    """Yield a section of the help."""
    if options:
        yield f"\n{title}:"
    for option in options:
        default = _default(option)
        note = " (required)" if option.is_needed else f" (default {default})" if default else ""
        yield from _entry(option.spelled(), option.meaning + note)


def _default(option: Option[Any]) -> str:
    if option.shown_default or option.is_switch or not option.default:
        return option.shown_default
    return f"{option.default:g}s" if option.placeholder == "DURATION" else str(option.default)


def _entry(name: str, meaning: str) -> Iterator[str]:
    yield f"  {name}"
    yield from _wrapped(meaning, "      ")


def _wrapped(text: str, indent: str = "") -> list[str]:
    from textwrap import wrap  # only needed for help

    return wrap(
        text,
        HELP_WIDTH,
        initial_indent=indent,
        subsequent_indent=indent,
        break_on_hyphens=False,
        break_long_words=False,
    )


def _shown_word(word: Word) -> str:
    return f"[{word.name}]" if word.optional else word.name


def text_option(
    name: str,
    meaning: str,
    default: str = "",
    placeholder: str = "TEXT",
    *,
    is_needed: bool = False,
    kind: Input = Input.TEXT,
) -> Option[str]:
    """Return an option with any text as its value."""
    return Option(name, str, default, meaning, placeholder, is_needed=is_needed, kind=kind)


def switch(name: str, meaning: str, default: bool = False) -> Option[bool]:
    """Return a boolean option."""

    def read_switch(text: str) -> bool:
        try:
            return parse_bool(text)
        except BadValue as error:
            raise BadValue("expected true or false") from error

    return Option(name, read_switch, default, meaning, is_switch=True)


def number_option(name: str, meaning: str, default: int = 0, *, most: float = INT64_MAX) -> Option[int]:
    """Return an option whose value is an integer from 0 to *most*."""
    return Option(name, partial(parse_number, most=most), default, meaning, "NUMBER", kind=Input.NUMBER)


def duration_option(name: str, meaning: str, default: T) -> Option[float | T]:
    """Return an option whose value is a duration such as 5s, in seconds."""
    return Option(name, parse_duration_s, default, meaning, "DURATION", kind=Input.DURATION)


def choice_option(
    name: str, meaning: str, choices: tuple[str, ...], default: str | None = None, short: str = ""
) -> Option[str]:
    """Return an option with one of *choices* as its value.  The first one is the default, unless *default* is set."""

    def read_choice(text: str) -> str:
        if text not in choices:
            raise BadValue(f"expected one of {', '.join(choices)}")
        return text

    return Option(name, read_choice, choices[0] if default is None else default, meaning, "", choices, short)


def without_effect(option: Option[T]) -> Option[T]:
    """Return *option* for a command that only accepts it, because a program of etcd does."""
    return replace(option, meaning="Accepted for compatibility with etcd's programs; has no effect", has_effect=False)


def write_out(*formats: str) -> Option[str]:
    """Return the option ``-w``, which selects the output format."""
    return choice_option("write-out", "Output format", formats, short="w")
