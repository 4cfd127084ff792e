"""Long waits of the main thread that do not miss a signal.

Python runs a signal's handler on the main thread, between two instructions.  A signal does not interrupt a wait if it
arrives just before the wait blocks, or if the kernel delivers it to another thread.  Its handler then runs only when
the wait ends, which is never if the handler is what should end it.
"""

from __future__ import annotations

import math
from contextlib import suppress
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable
    from threading import Event


SIGNAL_POLL_S: Final = 0.5
"""Longest delay of a signal's handler."""


def wait_interruptibly[T](wait: Callable[..., T], expired: type[Exception]) -> T:
    """Call `wait(timeout=SIGNAL_POLL_S)` again whenever it raises *expired*, and return its result."""
    while True:
        with suppress(expired):
            return wait(timeout=SIGNAL_POLL_S)


def wait_for_event(event: Event, timeout_s: float | None) -> bool:
    """Like `event.wait(timeout_s)`.  It reads no clock, because the tests of a program may have frozen that."""
    left_s = math.inf if timeout_s is None else timeout_s
    while left_s > SIGNAL_POLL_S:
        if event.wait(SIGNAL_POLL_S):
            return True
        left_s -= SIGNAL_POLL_S
    return event.wait(left_s)
