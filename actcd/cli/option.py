"""Declarations of flags, and shorthands for the common types of values."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from actcd.config.booleans import parse_bool
from actcd.config.durations import parse_duration_s
from actcd.config.errors import BadValue
from actcd.config.whole_numbers import INT64_MAX, parse_number
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from collections.abc import Callable


class Option[T](NamedTuple):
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


def duration_option[T](name: str, meaning: str, default: T) -> Option[float | T]:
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


def without_effect[T](option: Option[T]) -> Option[T]:
    """Return *option* for a command that only accepts it, because a program of etcd does."""
    return option._replace(meaning="Accepted for compatibility with etcd's programs; has no effect", has_effect=False)


def write_out(*formats: str) -> Option[str]:
    """Return the option ``-w``, which selects the output format."""
    return choice_option("write-out", "Output format", formats, short="w")
