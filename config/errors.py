"""Faults of a configuration, as values.

This module formats them from key, value and rule.  The rules themselves are in the modules that check them.
"""

from __future__ import annotations

from typing import NamedTuple

from actcd.core.printable import printable, shortened
from actcd.core.secret import without_secrets

EXIT_REFUSED = 1
"""etcd's exit code for an invalid configuration."""
EXIT_SYNTAX = 2
"""etcd's exit code for flags that cannot be parsed."""


MESSAGE_LENGTH_MAX = 1000


def message_line(text: str) -> str:
    """Return a message that contains the user's values as one printable line of limited length."""
    return printable(shortened(without_secrets(text), MESSAGE_LENGTH_MAX))


class BadValue(ValueError):
    """A value that cannot be parsed; the message is the violated rule."""

    def __init__(self, rule: str, inside: tuple[str | int, ...] = ()) -> None:
        """*inside* leads to the wrong part of a list or an object, by keys and by positions from 0."""
        super().__init__(rule)
        self.inside = inside


class Fault(NamedTuple):
    """One fault of a configuration."""

    key: str
    """The flag, variable or file key as the user wrote it; empty if the fault concerns no single key."""
    value: str | None
    """The value as the user wrote it; None if there is none to show."""
    rule: str
    exit_code: int = EXIT_REFUSED
    inside: tuple[str | int, ...] = ()
    """Keys and positions that lead to the wrong part of the value."""
    line: int = 0
    """The line in the file; 0 if there is none."""

    def __str__(self) -> str:
        """Return one line for the user: the rule alone if it contains the key, as many of etcd's do, else both."""
        place = f" (line {self.line})" if self.line else ""
        if self.key.lstrip("-") in self.rule:
            return message_line(self.rule) + place
        given = "" if self.value is None else f"={self.value}"
        return message_line(f"{self.key}{given}: {self.rule}") + place


class ConfigError(Exception):
    """A configuration that actcd rejects, with all faults that were found."""

    def __init__(self, faults: tuple[Fault, ...]) -> None:
        super().__init__("\n".join(map(str, faults)))
        self.faults = faults

    @property
    def exit_code(self) -> int:
        """Exit code of the process.  Flags that cannot be parsed take precedence, as in etcd."""
        return max(fault.exit_code for fault in self.faults)
