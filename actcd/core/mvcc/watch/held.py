"""New messages for watchers that have to wait a moment: for a blocked stream, or for a large revision to be encoded.

Such a watcher needs no history, so a compaction does not cancel it. The limits are in core/mvcc/watch/budget.py.
"""

from __future__ import annotations

from bisect import bisect_left
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.watch import budget

if TYPE_CHECKING:
    from actcd.core.mvcc.watch.frames import Body
    from actcd.core.mvcc.watch.streams import StreamId, Watcher

_OVERHEAD_BYTES: Final = 400
"""Memory of a held message without its events."""


class HeldMessage:
    """A message that *is_owed* is outside the budget. Otherwise a slow stream might never get a large revision."""

    __slots__ = ("body", "header", "is_owed")

    def __init__(self, header: bytes, body: Body, is_owed: bool) -> None:
        self.header = header
        self.body = body
        self.is_owed = is_owed


class HeldMessages:
    """The messages of each watcher, oldest first."""

    def __init__(self) -> None:
        self.of: dict[Watcher, list[HeldMessage]] = {}
        self._stream_bytes: dict[StreamId, int] = {}
        self._size_bytes = 0

    def add(self, watcher: Watcher, message: HeldMessage) -> None:
        self.of.setdefault(watcher, []).append(message)
        self._charge(watcher, message, 1)

    def insert(self, watcher: Watcher, message: HeldMessage) -> None:
        """Add the message of a large revision before those of later ones. Only a watcher's first one can be owed."""
        messages = self.of.setdefault(watcher, [])
        at = bisect_left([each.body.first_revision for each in messages], message.body.first_revision)
        message.is_owed = message.is_owed and at == 0
        messages.insert(at, message)
        self._charge(watcher, message, 1)

    def trim(self, watcher: Watcher) -> int:
        """Above a limit, drop all messages but an owed one. Return the first revision dropped, or 0."""
        messages = self.of.get(watcher)
        if messages is None or (
            len(messages) <= budget.HELD_PER_WATCHER_MAX
            and self._stream_bytes.get(watcher.stream, 0) <= budget.HELD_PER_STREAM_BYTES_MAX
            and self._size_bytes <= budget.HELD_BYTES_MAX
        ):
            return 0
        revision = 0
        while messages and not messages[-1].is_owed:
            revision = self._pop(watcher, -1).body.first_revision
        return revision

    def take(self, watcher: Watcher, revision: int) -> list[HeldMessage]:
        """Remove and return the messages before *revision*, or all if that is 0."""
        messages = self.of.get(watcher)
        taken: list[HeldMessage] = []
        while messages and (not revision or messages[0].body.first_revision < revision):
            taken.append(self._pop(watcher, 0))
        return taken

    def drop(self, watcher: Watcher, revision: int = 0) -> None:
        """Drop the messages from *revision* on."""
        messages = self.of.get(watcher)
        while messages and messages[-1].body.first_revision >= revision:
            self._pop(watcher, -1)

    def _pop(self, watcher: Watcher, at: int) -> HeldMessage:
        messages = self.of[watcher]
        message = messages.pop(at)
        if not messages:
            del self.of[watcher]
        self._charge(watcher, message, -1)
        return message

    def _charge(self, watcher: Watcher, message: HeldMessage, sign: int) -> None:
        if not message.is_owed:
            change_bytes = sign * (message.body.size_bytes + _OVERHEAD_BYTES)
            self._size_bytes += change_bytes
            stream_bytes = self._stream_bytes.pop(watcher.stream, 0) + change_bytes
            if stream_bytes:
                self._stream_bytes[watcher.stream] = stream_bytes
