"""The writes of one listener that wait before they are proposed.

They leave in their order of arrival, except in an overload. Connections then take turns, so that a light client does
not wait for a heavy one, and the newest write is first, because it has the most time left. As in etcd, concurrent calls
have no order.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.services.pending_write import PendingWrite


class QueuedWrites:
    def __init__(self) -> None:
        self.count = 0
        self.size_bytes = 0
        self._lanes: OrderedDict[str, deque[PendingWrite]] = OrderedDict()
        """Writes that arrived in an overload by their client's address, and the others under "". The last is next."""

    def add(self, write: PendingWrite, *, is_overloaded: bool) -> None:
        self._lanes.setdefault(write.call.peer if is_overloaded else "", deque()).append(write)
        self.count += 1
        self.size_bytes += len(write.data)

    def peek(self, *, is_overloaded: bool) -> PendingWrite:
        """Give the turn to the next lane, and return its next write."""
        lane = next(reversed(self._lanes))
        self._lanes.move_to_end(lane, last=False)
        return self._lanes[lane][-1 if is_overloaded else 0]

    def remove_peeked(self, *, is_overloaded: bool) -> None:
        lane, writes = next(iter(self._lanes.items()))
        self.count -= 1
        self.size_bytes -= len((writes.pop() if is_overloaded else writes.popleft()).data)
        if not writes:
            del self._lanes[lane]

    def take_all(self, is_chosen: Callable[[PendingWrite], bool]) -> list[PendingWrite]:
        """Remove and return the chosen writes."""
        taken: list[PendingWrite] = []
        for lane, writes in list(self._lanes.items()):
            for _ in range(len(writes)):
                write = writes.popleft()
                if is_chosen(write):
                    taken.append(write)
                else:
                    writes.append(write)
            if not writes:
                del self._lanes[lane]
        self.count -= len(taken)
        self.size_bytes -= sum([len(write.data) for write in taken])
        return taken

    def all(self) -> list[PendingWrite]:
        return [write for writes in self._lanes.values() for write in writes]
