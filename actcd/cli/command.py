"""Declarations of commands, and the parsed command line that a command is run with.

Each command is declared once, for parsing, help and shell completion.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from actcd.cli.names import completed
from actcd.inputs.kinds import Input
from actcd.inputs.pasted import mistyped_flag

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.cli.option import Option


class BadArguments(Exception):
    """The command line is invalid.  The text says why."""


class Word(NamedTuple):
    """A positional argument."""

    name: str
    meaning: str
    optional: bool = False
    choices: tuple[str, ...] = ()
    repeated: bool = False
    """Whether it can be repeated.  Only for the last word."""
    kind: Input = Input.TEXT

    def spelled(self) -> str:
        """Return the word in the format of the help."""
        return f"[{self.name}]" if self.optional else self.name


class Command(NamedTuple):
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
    """Global flags that a tool accepts, with any value. Help and completion do not list them."""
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

    def __getitem__[T](self, option: Option[T]) -> T:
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

    def for_command(self, name: str, words: Sequence[str], kept: Sequence[Option[Any]]) -> Invocation:
        """Return an invocation of the command *name*, with *words*, and those of the options *kept* that are given."""
        flags = {f"--{option.name}" for option in kept}
        values = {option.name: self[option] for option in kept if option in self}
        typed = [each for each in self._typed if each.partition("=")[0] in flags]
        return Invocation(words, values, typed=[*name.split(), *typed])

    def command_line(self, *flags: str, without: Sequence[Option[Any]] = ()) -> str:
        """Return this command for a shell, with further *flags*. Passwords are left out."""
        import shlex  # only needed for advice

        omitted = {"--password", "--auth-jwt-token", *(f"--{option.name}" for option in without)}
        kept = [each for each in self._typed if each.partition("=")[0] not in omitted]
        kept = [each.partition(":")[0] if each.startswith("--user=") else each for each in kept]
        if any(_is_flag(word) or mistyped_flag(word) for word in self.words):
            return shlex.join([*kept, *flags, "--", *self.words])
        return shlex.join(sorted([*kept, *flags, *self.words], key=_is_flag))

    def word(self, position: int) -> str:
        """Return the word at *position*; empty if it is missing."""
        return self.words[position] if position < len(self.words) else ""


def _is_flag(argument: str) -> bool:
    return argument.startswith("-") and argument != "-"
