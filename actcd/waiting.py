"""Long waits of the main thread that do not miss a signal.

Python runs a signal's handler on the main thread, between two instructions.  A signal does not interrupt a wait if it
arrives just before the wait blocks, or if the kernel delivers it to another thread.  Its handler then runs only when
the wait ends, which is never if the handler is what should end it.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final, TypeVar

if TYPE_CHECKING:
    from collections.abc import Callable

T = TypeVar("T")

SIGNAL_POLL_S: Final = 0.5
"""Longest delay of a signal's handler."""


def wait_interruptibly(wait: Callable[..., T], expired: type[Exception]) -> T:
    """Call `wait(timeout=SIGNAL_POLL_S)` again whenever it raises *expired*, and return its result."""
    while True:
        with suppress(expired):
            return wait(timeout=SIGNAL_POLL_S)
