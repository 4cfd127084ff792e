"""Resets the objects of clients in the child process after a fork."""

from __future__ import annotations

import os
import weakref
from typing import Final, Protocol


class Forkable(Protocol):
    """An object that a child process has to reset."""

    def after_fork(self) -> None:
        """Reset the state that belongs to the parent process."""


_forkable: Final[weakref.WeakValueDictionary[int, Forkable]] = weakref.WeakValueDictionary()
"""By id(), because caches are mappings, which have no hash."""


def note_fork(thing: Forkable) -> None:
    """Register *thing*, whose after_fork() is then called in each child process."""
    _forkable[id(thing)] = thing


def _after_fork() -> None:
    for thing in list(_forkable.values()):
        thing.after_fork()


if hasattr(os, "register_at_fork"):  # Windows has no fork
    os.register_at_fork(after_in_child=_after_fork)
