"""Faults of a configuration, as values.

This module formats them from key, value and rule.  The rules themselves are in the modules that check them.
"""

from __future__ import annotations

from typing import NamedTuple

from actcd.core.printable import printable, shortened

EXIT_REFUSED = 1
"""etcd's exit code for an invalid configuration."""
EXIT_SYNTAX = 2
"""etcd's exit code for flags that cannot be parsed."""


MESSAGE_LENGTH_MAX = 1000


def message_line(text: str) -> str:
    """Return a message that contains the user's values as one printable line of limited length."""
    return printable(shortened(text, MESSAGE_LENGTH_MAX))


class BadValue(ValueError):
    """A value that cannot be parsed; the message is the violated rule."""


class Fault(NamedTuple):
    """One fault of a configuration."""

    key: str
    """The flag, variable or file key as the user wrote it; empty if the fault concerns no single key."""
    value: str | None
    """The value as the user wrote it; None if there is none to show."""
    rule: str
    exit_code: int = EXIT_REFUSED

    def __str__(self) -> str:
        """Return one line for the user: the rule alone if it contains the key, as many of etcd's do, else both."""
        if self.key.lstrip("-") in self.rule:
            return message_line(self.rule)
        given = "" if self.value is None else f"={self.value}"
        return message_line(f"{self.key}{given}: {self.rule}")


class ConfigError(Exception):
    """A configuration that actcd rejects, with all faults that were found."""

    def __init__(self, faults: tuple[Fault, ...]) -> None:
        super().__init__("\n".join(map(str, faults)))
        self.faults = faults

    @property
    def exit_code(self) -> int:
        """Exit code of the process.  Flags that cannot be parsed take precedence, as in etcd."""
        return max(fault.exit_code for fault in self.faults)
