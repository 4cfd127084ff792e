"""The body of an HTTP request that is served while the client still sends it.

The engine appends to it, and the service takes whole messages from it.  The engine reads on only while the service
waits for more, so the body holds little more than one message.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable


class OpenBody:
    def __init__(self, bytes_max: int, on_wanted: Callable[[], None]) -> None:
        self.data = bytearray()
        """The bytes that the service has not removed yet."""
        self.bytes_max = bytes_max
        """The service must not wait for more while `data` is larger."""
        self.is_complete = False
        self._on_wanted: Callable[[], None] | None = on_wanted
        self._then: Callable[[], None] | None = None

    def wait(self, then: Callable[[], None]) -> None:
        """Call *then* once, when more has arrived or the body is complete."""
        if self._on_wanted is not None:
            self._then = then
            self._on_wanted()

    # -- for the engine ------------------------------------------------------------------------------------------------

    @property
    def is_wanted(self) -> bool:
        return self._then is not None

    def add(self, piece: bytes, is_last: bool) -> None:
        self.data += piece
        self.is_complete = is_last
        then, self._then = self._then, None
        if then is not None:
            then()

    def close(self) -> None:
        """Forget the data and the callbacks, because the response has ended."""
        self.data.clear()
        self._on_wanted = self._then = None
