"""Lets signals end the program also as process 1 of a container, where the kernel drops those without a handler."""

from __future__ import annotations

import os
import signal
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator


def end_on(number: int) -> None:
    """Let the signal *number* end the process at once.  Process 1 exits with the code that a shell would report."""
    signal.signal(number, _exit if os.getpid() == 1 else signal.SIG_DFL)


@contextmanager
def interruptible() -> Iterator[None]:
    """Let SIGINT and SIGTERM raise KeyboardInterrupt, for a command that has to clean up."""
    before = {number: signal.signal(number, signal.default_int_handler) for number in (signal.SIGINT, signal.SIGTERM)}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def _exit(number: int, _frame: object) -> None:
    os._exit(128 + number)
