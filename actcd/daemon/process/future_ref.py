"""Lets a thread outside the actors wait for a message."""

from __future__ import annotations

from concurrent.futures import Future


def unresolved() -> Future[None]:
    """Return a future that cannot be cancelled, so that it can always be resolved."""
    future: Future[None] = Future()
    future.set_running_or_notify_cancel()
    return future


class FutureRef:
    """An address that resolves a future, for a thread that waits outside the actors."""

    def __init__(self, future: Future[None]) -> None:
        self._future = future

    def tell(self, _message: object) -> None:
        """Resolve the future, whatever the message is."""
        self._future.set_result(None)
