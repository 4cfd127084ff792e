"""Flags of ``actcd gateway start`` and ``actcd grpc-proxy start``.

A program's flags are the fields of a dataclass, from which parser, help and completion are made.  They are parsed like
etcd's, with the rules of pflag: a value follows its flag or an equals sign; a boolean takes one only after an equals
sign.  Flags may precede the word `start`.  Further words are ignored.
"""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING, Any, TypeVar

from actcd.config.arguments import Word, split_arguments
from actcd.config.errors import BadValue, message_line
from actcd.config.value_types import SWITCH, ValueType

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

T = TypeVar("T")


class FlagError(Exception):
    """The command line is invalid; the message is for the user."""

    def __init__(self, text: str) -> None:
        super().__init__(message_line(text))


class HelpWanted(Exception):
    """The user asked for help."""


def flag(meaning: str, kind: ValueType[T], default: T, *, adds_up: bool = False) -> T:
    """Declare a dataclass field as a flag.

    The flag has the field's name, with dashes.  With *adds_up* it can be repeated, and its values are joined by commas.
    """
    metadata = {"kind": kind, "meaning": meaning, "adds_up": adds_up}
    field: T = dataclasses.field(default=default, metadata=metadata)
    return field


def read_start(flags: Callable[..., T], program: str, arguments: Sequence[str]) -> T:
    """Parse the arguments after the word *program* into *flags*.  Raises FlagError and HelpWanted."""
    fields = fields_of(flags)
    pairs, words = _split(fields, program, arguments)
    if not words and pairs:
        raise FlagError(f"unknown flag: --{pairs[0][0]} without a command; see 'actcd {program} --help'")
    if not words:
        raise HelpWanted
    if words[0] != "start":
        raise FlagError(f'unknown command "{words[0]}" for "actcd {program}"; see \'actcd {program} --help\'')
    texts: dict[str, str] = {}
    for name, text in pairs:
        adds_up = name in texts and fields[name].metadata["adds_up"]
        texts[name] = f"{texts[name]},{text}" if adds_up else text
    values: dict[str, Any] = {}
    for name, text in texts.items():
        kind: ValueType[Any] = fields[name].metadata["kind"]
        try:
            values[fields[name].name] = kind.from_text(text)
        except BadValue as error:
            raise FlagError(f'invalid argument "{text}" for "--{name}" flag: {error}') from error
    return flags(**values)


def usage(flags: Callable[..., Any], program: str, meaning: str) -> str:
    """Return the text of ``--help``."""
    lines = [f"Usage: actcd {program} start [flags]\n\n{meaning}\n\nFlags:\n"]
    for name, field in fields_of(flags).items():
        kind: ValueType[Any] = field.metadata["kind"]
        lines.append(f"  --{name} '{kind.to_text(field.default)}'\n      {field.metadata['meaning']}\n")
    return "".join(lines) + "  -h | --help\n      Print this text and exit.\n"


def fields_of(flags: Any) -> dict[str, dataclasses.Field[Any]]:  # a dataclass
    """Return the fields of *flags* by the names of their flags."""
    return {field.name.replace("_", "-"): field for field in dataclasses.fields(flags)}


def _split(
    fields: dict[str, dataclasses.Field[Any]], program: str, arguments: Sequence[str]
) -> tuple[list[tuple[str, str]], list[str]]:
    """Return the flags as pairs of name and text, and the other words.  Raises FlagError and HelpWanted."""
    pairs: list[tuple[str, str]] = []
    words: list[str] = []
    for given in split_arguments(
        arguments, lambda name: fields[name].metadata["kind"] is SWITCH if name in fields else None
    ):
        if isinstance(given, Word):
            if given.follows_dashes:
                break
            words.append(given.text)
            continue
        argument, name, text = given
        if argument in {"-h", "--help"}:
            raise HelpWanted
        if not argument.startswith("--"):
            raise FlagError(f"unknown shorthand flag: '{argument[1]}' in {argument}")
        if name not in fields:
            raise FlagError(f"unknown flag: --{name}; see 'actcd {program} --help'")
        if text is None:
            raise FlagError(f"flag needs an argument: --{name}")
        pairs.append((name, text))
    return pairs, words
