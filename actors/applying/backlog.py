"""Committed entries that are not applied yet.

They are applied in slices. Between two slices, the loop serves its sockets and the other actors, so that neither a
burst of writes nor a follower that catches up delays heartbeats and reads.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.actors.messages.apply import ApplyEntries

SLICE_BYTES: Final = 24 << 10
"""Size of the entries in one slice. Applying them takes 1 ms with usual values, and 10 ms with the smallest."""

SLICE_READ_BYTES: Final = 6 << 20
"""Size of the values that one slice may overwrite, delete or get. Reading them takes 5 ms."""


class Backlog:
    """Belongs to ApplyActor."""

    def __init__(self) -> None:
        self._waiting: deque[ApplyEntries] = deque()
        self._left_bytes = SLICE_BYTES

    @property
    def is_spent(self) -> bool:
        """Whether the current slice has ended."""
        return self._left_bytes <= 0

    @property
    def is_due(self) -> bool:
        """Whether take() has entries to return."""
        return not self.is_spent and bool(self._waiting)

    def add(self, message: ApplyEntries) -> None:
        self._waiting.append(message)

    def take(self) -> ApplyEntries:
        """Return the oldest entries, at most those that end the slice."""
        message = self._waiting.popleft()
        entries = message.entries
        for count, entry in enumerate(entries, 1):
            self._left_bytes -= len(entry.data)
            if self.is_spent and count < len(entries):
                self._waiting.appendleft(message._replace(entries=entries[count:]))
                return message._replace(entries=entries[:count])
        return message

    def count_read(self, size_bytes: int) -> None:
        """Shorten the slice, because its entries have read values of this size."""
        self._left_bytes -= size_bytes // (SLICE_READ_BYTES // SLICE_BYTES)

    def put_back(self, message: ApplyEntries) -> None:
        """Add entries that were taken but not applied."""
        if message.entries:
            self._waiting.appendleft(message)

    def begin_slice(self) -> None:
        self._left_bytes = SLICE_BYTES

    def clear(self) -> None:
        self._waiting.clear()
