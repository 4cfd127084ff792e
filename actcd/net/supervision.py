"""The boundary around code that works for one call or connection: an exception in it ends only that one.

Such code has an *owner*: a function that ends the call or connection, and lets its service release what it holds.
Engines enter the boundary by `run`.  Code that stores a function for later wraps it by `bound`, which keeps the owner,
so services need no ``try`` of their own.  Code without an owner works for all clients, and its exceptions are fatal.

The owner and the supervisor belong to the thread, like asyncio's running loop.  A thread without a supervisor, as in
unit tests and simulations, contains nothing.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import partial
from typing import Any, Final, cast

Owner = Callable[[], None]
Supervisor = Callable[[Exception], None]
"""Receives each contained exception.  It may still end the process, as for a damaged store."""


class Boundary:
    """The owner and the supervisor of one thread.  Hot loops keep it, and write out `run` to save its arguments."""

    def __init__(self) -> None:
        self.owner: Owner | None = None
        self.supervisor: Supervisor | None = None


_thread: Final = threading.local()


def boundary() -> Boundary:
    """Return the boundary of the running thread."""
    found: Boundary | None = getattr(_thread, "boundary", None)
    if found is None:
        found = _thread.boundary = Boundary()
    return found


def set_supervisor(supervisor: Supervisor | None) -> None:
    boundary().supervisor = supervisor


def owner() -> Owner | None:
    """Return the owner of the running code."""
    return boundary().owner


def report(error: Exception) -> None:
    """Pass *error* to the supervisor; the caller ends the call.  Without a supervisor, raise it again."""
    supervisor = boundary().supervisor
    if supervisor is None:
        raise error
    supervisor(error)


def contain(failed: Owner | None, error: Exception) -> None:
    """Report *error*, and end the call or connection that it belongs to.  Without an owner, raise it again."""
    if failed is None:
        raise error
    report(error)
    failed()


def run(new: Owner | None, work: Callable[..., object], *arguments: Any) -> None:
    """Call *work* for the owner *new*."""
    current = boundary()
    previous, current.owner = current.owner, new
    try:
        work(*arguments)
    except Exception as error:  # noqa: BLE001 - the boundary
        contain(new, error)
    finally:
        current.owner = previous


def bound[F: Callable[..., None]](then: F) -> F:
    """Return a function that calls *then* for the owner of the running code."""
    return cast("F", partial(run, owner(), then))


def drop_tracebacks(error: BaseException | None) -> None:
    """Remove the tracebacks of an expected *error* and its causes.  Their frames often refer to the error."""
    while error is not None:
        error.__traceback__ = None
        error = error.__cause__ or error.__context__
