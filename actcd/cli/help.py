"""Formats the help of a command from its declaration."""

from __future__ import annotations

from itertools import groupby
from operator import attrgetter
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from actcd.cli.command import Command
    from actcd.cli.option import Option

HELP_WIDTH = 100


def help_of(command: Command, path: str) -> str:
    """Return the help of *command*.  *path* is its full name."""
    return "\n".join(_help_lines(command, path))


def _help_lines(command: Command, path: str) -> Iterator[str]:
    words = "".join(f" {word.spelled()}" for word in command.words)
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
        yield "\nOther global flags of etcdctl, such as --debug, are accepted and have no effect."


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
