"""Stops all extensions with their member: one by one in reverse order, but a slow one does not delay the others."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.actors.messages.extension_supervisor import StopNext

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.extensions.instances import Extension
    from actcd.actors.runtime.address import AnyDelivery


class Shutdown:
    """Belongs to InstanceKeeper."""

    def __init__(
        self,
        extensions: Sequence[Extension],
        stop: Callable[[Extension], None],
        remind: Callable[[float, StopNext], None],
        after: AnyDelivery,
    ) -> None:
        """*remind* sends a message to the supervisor after a delay. *after* is sent when all instances have ended."""
        self._extensions = extensions
        self._stop = stop
        self._remind = remind
        self._after: AnyDelivery | None = after
        self._remaining = list(extensions)
        self._share_s = 0.0
        self._awaited_instance = 0

    def begin(self, timeout_s: float) -> None:
        """Stop the last extension. All get their request to stop in the first half of *timeout_s*."""
        self._share_s = timeout_s / 2 / max(len(self._extensions), 1)
        self._stop_next()

    def note_delay(self, instance: int) -> None:
        """Go on without *instance*, which has used its share of the time."""
        if instance == self._awaited_instance:
            self._stop_next()

    def note_end(self, instance: int) -> None:
        if instance == self._awaited_instance or not self._remaining:
            self._stop_next()

    def _stop_next(self) -> None:
        while self._remaining:
            extension = self._remaining.pop()
            self._stop(extension)
            if extension.instance is not None:
                self._awaited_instance = extension.instance.number
                self._remind(self._share_s, StopNext(self._awaited_instance))
                return
        if self._after is not None and all(extension.instance is None for extension in self._extensions):
            after, self._after = self._after, None
            after.send()
