"""Resets the objects of clients in the child process after a fork.

The process id decides, because programs such as uWSGI fork without Python's hooks.  So code calls notice_fork() before
it uses a connection, a thread or a lock that may be the parent's.
"""

from __future__ import annotations

import os
import threading
import weakref
from os import getpid
from typing import Final, Protocol


class Forkable(Protocol):
    """An object that a child process has to reset."""

    def after_fork(self) -> None:
        """Reset the state that belongs to the parent process."""


_forkable: Final[weakref.WeakValueDictionary[int, Forkable]] = weakref.WeakValueDictionary()
"""By id(), because caches are mappings, which have no hash."""
_process_id = getpid()
"""The process that they belong to."""
_resets: Final[dict[int, tuple[threading.RLock, list[Forkable]]]] = {}
"""By process id: the lock of its reset, and the objects that are left.  A parent's lock may be held for ever."""


def note_fork(thing: Forkable) -> None:
    """Register *thing*, whose after_fork() is then called in each child process."""
    notice_fork()
    _forkable[id(thing)] = thing


def notice_fork() -> None:
    """Reset all registered objects if they belong to another process.  Other threads wait until that is done."""
    if getpid() != _process_id:
        _reset_all()


def _reset_all() -> None:
    global _process_id  # noqa: PLW0603 - the state of the process
    process_id = getpid()
    lock, left = _resets.setdefault(process_id, (threading.RLock(), _newest_first()))
    with lock:  # a signal handler or finalizer that interrupts this loop completes it
        while left and _process_id != process_id:
            left.pop().after_fork()
        _process_id = process_id
    _resets.clear()


def _newest_first() -> list[Forkable]:
    """Return the registered objects.  The list keeps a connection alive after the reset of its owner has dropped it."""
    return [thing for reference in reversed(_forkable.valuerefs()) if (thing := reference()) is not None]


if hasattr(os, "register_at_fork"):  # Windows has no fork
    os.register_at_fork(after_in_child=notice_fork)  # also closes the sockets in a child that never uses a client
