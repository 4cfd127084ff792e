"""Notices that a ``with`` statement has ended although its __exit__() has not run to its end.

An exception from a signal handler can strike before the first line of __exit__(), where no ``try`` protects it.  Its
traceback then keeps the context manager alive, in Celery for a long time.  But the statement looks __exit__ up before
it calls __enter__(), and keeps the result only on the interpreter's stack, which no traceback has.  So that object
lives exactly as long as the statement runs.

This does not hold for ``async with``, which drops the object before it awaits the coroutine.
"""

from __future__ import annotations

import threading
import weakref
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

from actcd.client.errors import EtcdError

if TYPE_CHECKING:
    from collections.abc import Callable


_looked_up: Final = threading.local()
"""Its `block` is that of the thread's last lookup of __exit__."""


class Block:
    """One run of a ``with`` statement."""

    def __init__(self, manager: object) -> None:
        self.manager_id = id(manager)
        self.exit: Callable[[], object] = lambda: None
        """Returns the statement's __exit__, or None if there is none any more."""
        self._finalizer: weakref.finalize[[], object] | None = None

    def if_skipped(self, clean_up: Callable[[], object]) -> None:
        """Call *clean_up* as a finalizer if the statement ends without a complete __exit__()."""
        if (exit_method := self.exit()) is not None:
            self._finalizer = weakref.finalize(exit_method, clean_up)
            self._finalizer.atexit = False  # a daemon thread may still be in its block

    def leave(self, method: Callable[..., object], *arguments: object) -> None:
        """Call *method*, the manager's __exit__().  Only an error of its own shows that it has done its work."""
        try:
            method(*arguments)
        except EtcdError:
            self._dismiss()
            raise
        self._dismiss()

    def _dismiss(self) -> None:
        if self._finalizer is not None:
            self._finalizer.detach()


class _WatchedExit:
    def __init__(self, method: Callable[..., object]) -> None:
        self._method = method

    def __get__(self, manager: object, _kind: type | None = None) -> Any:
        if manager is None:  # as ExitStack looks it up
            return self._method
        block = _looked_up.block = Block(manager)
        exit_method = partial(block.leave, self._method, manager)
        block.exit = weakref.ref(exit_method)
        return exit_method


def watched_exit[F: Callable[..., object]](method: F) -> F:
    """Decorate an __exit__() for entering().  An __aexit__() stays as it is."""
    return cast("F", _WatchedExit(method)) if method.__name__ == "__exit__" else method


def entering(manager: object) -> Block:
    """Return the block that calls __enter__() of *manager*.  Without a statement, that block is never skipped."""
    block: Block | None = vars(_looked_up).pop("block", None)
    return block if block is not None and block.manager_id == id(manager) else Block(manager)
