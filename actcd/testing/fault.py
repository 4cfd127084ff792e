"""The result of every method that starts a fault."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Self

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import TracebackType


class UnsupportedError(Exception):
    """This kind of node does not support the operation.  The text says why."""


class Fault:
    """A fault that lasts until undo(), or until the end of a ``with`` block."""

    def __init__(self, undo: Callable[[], object]) -> None:
        self._undo: Callable[[], object] | None = undo
        self._process_id = os.getpid()

    def undo(self) -> None:
        """End the fault.  Repeated calls have no effect, and neither have those of a forked child."""
        undo, self._undo = self._undo, None
        if undo is not None and self._process_id == os.getpid():
            undo()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.undo()
