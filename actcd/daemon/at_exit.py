"""Runs a function when the program that embeds nodes exits, after its threads and child processes have ended."""

from __future__ import annotations

import atexit
import os
import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable


class AtExit:
    """Create it at an import, so that the program's later `atexit` functions run before *function*."""

    def __init__(self, function: Callable[[], None]) -> None:
        self._function = function
        self._child_id = 0
        atexit.register(self._after_children)

    def cover_this_process(self) -> None:
        """Also run in a child that multiprocessing has forked, which does not call its parent's `atexit` functions."""
        library = sys.modules.get("multiprocessing")
        is_forked = library is not None and library.parent_process() and library.get_start_method() != "spawn"
        if is_forked and self._child_id != os.getpid():
            self._child_id = os.getpid()
            self._after_children()

    def _after_children(self) -> None:
        util = sys.modules.get("multiprocessing.util")
        if util is None or util.is_exiting():
            self._function()
        else:  # with a negative priority, it is called once the children are joined
            util.Finalize(None, self._function, exitpriority=-1)
