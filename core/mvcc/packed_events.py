"""The events of a large deletion in memory.

As objects, a million of them would stop the loop for a tenth of a second at each garbage collection and at their end.
"""

from __future__ import annotations

import marshal
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.event import Event, EventType, ManyEvents
from actcd.core.mvcc.key_encoding import FROM_KEY
from actcd.core.tuples import make_tuple
from actcd.override import override

if TYPE_CHECKING:
    from collections.abc import Iterator

_TYPES: Final = tuple(EventType)


class PackedEvents(ManyEvents):
    """Keeps each piece as one string of bytes."""

    def __init__(self) -> None:
        self._packed: list[bytes] = []
        self.key_min = self.key_max = b""
        self.puts: list[Event] = []
        """The events that are no deletions. The size of a request limits them."""

    def add(self, events: list[Event]) -> None:
        """Append a piece, which is not empty."""
        keys = [event.key for event in events]
        if self._packed:
            keys += (self.key_min, self.key_max)
        self.key_min, self.key_max = min(keys), max(keys)
        self.puts += [event for event in events if event.type is EventType.PUT]
        self._packed.append(marshal.dumps([(int(event.type), event.key, event.kv, event.prev_kv) for event in events]))

    @override
    def pieces(self) -> Iterator[list[Event]]:
        for packed in self._packed:
            plain = marshal.loads(packed)  # noqa: S302 - written by add()
            yield [make_tuple(Event, (_TYPES[kind], key, kv, prev_kv)) for kind, key, kv, prev_kv in plain]

    @override
    def may_concern(self, key: bytes, range_end: bytes) -> bool:
        if key > self.key_max:
            return False
        return range_end == FROM_KEY or (range_end > self.key_min if range_end else key >= self.key_min)
