"""The counterpart of aio_shield.py.  Threads are not cancelled, so the work runs within its call."""

from __future__ import annotations

from typing import TYPE_CHECKING, Generic, TypeVar

if TYPE_CHECKING:
    from collections.abc import Callable

T = TypeVar("T")


class Shielded(Generic[T]):
    """Work that runs when its result() is called."""

    is_abandoned = False

    def __init__(self, work: Callable[[], T]) -> None:
        self.result = work


class Shield:
    """Has no work in the background."""

    def check_loop(self) -> None:
        """Accept any thread."""

    def start(
        self,
        work: Callable[[], T],
        undo: Callable[[T], object] | None = None,  # noqa: ARG002 - as in aio_shield.py
        *,
        must_finish: bool = False,  # noqa: ARG002
    ) -> Shielded[T]:
        """Return *work*, whose result() has to be called next."""
        return Shielded(work)

    def settle(self, timeout_s: float) -> None:
        """Return at once."""

    def close(self) -> None:
        """Return at once."""
