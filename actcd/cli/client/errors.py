"""Errors of client commands, with etcdctl's exit codes."""

from __future__ import annotations

import sys
from typing import Final

from actcd.cli.tools.output import put_message

EXIT_FAILED: Final = 1
EXIT_BAD_CONNECTION: Final = 2
EXIT_INVALID_INPUT: Final = 3
EXIT_BAD_FEATURE: Final = 4
EXIT_INTERRUPTED: Final = 5
EXIT_BAD_ARGUMENTS: Final = 128


class CommandError(Exception):
    """The command failed.  The text is for the user."""

    def __init__(self, text: str, exit_code: int = EXIT_FAILED) -> None:
        super().__init__(text)
        self.exit_code = exit_code


class CallError(CommandError):
    """A member rejected a call, or none responded."""

    def __init__(
        self, text: str, exit_code: int = EXIT_FAILED, *, may_pass: bool = False, is_too_large: bool = False
    ) -> None:
        """Set *may_pass* if no endpoint could be reached, but a later attempt may succeed.

        Set *is_too_large* if a message has exceeded a limit of the server or the command, so a smaller one may succeed.
        """
        super().__init__(text, exit_code)
        self.may_pass = may_pass
        self.is_too_large = is_too_large


def report(text: str) -> None:
    """Write a line to standard error, while the command goes on."""
    put_message(text)
    sys.stderr.flush()
