"""Lets signals end the program also as process 1 of a container, where the kernel drops those without a handler."""

from __future__ import annotations

import os
import signal


def end_on(number: int) -> None:
    """Let the signal *number* end the process at once.  Process 1 exits with the code that a shell would report."""
    signal.signal(number, _exit if os.getpid() == 1 else signal.SIG_DFL)


def _exit(number: int, _frame: object) -> None:
    os._exit(128 + number)
