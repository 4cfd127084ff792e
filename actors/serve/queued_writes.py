"""The writes of one listener that wait before they are proposed.

They leave in their order of arrival, except those that an overload holds (core/apply/overload.py). Hopeless writes
wait apart, so that they block no other. Paced writes leave round-robin by connection, so that a light client does not
wait for a heavy one. Within a connection the newest is first, because it has the most time left. As in etcd, concurrent
calls have no order.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import TYPE_CHECKING

from actcd.core.apply.overload import Hold

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.services.pending_write import PendingWrite


class QueuedWrites:
    def __init__(self) -> None:
        self.count = 0
        self.size_bytes = 0
        self._lanes: OrderedDict[str | None, deque[PendingWrite]] = OrderedDict()
        """Paced writes by their client's address, and the others under None. The last lane is served next."""
        self._hopeless: list[PendingWrite] = []

    def add(self, write: PendingWrite, hold: Hold) -> None:
        if hold is Hold.HOPELESS:
            self._hopeless.append(write)
        else:
            self._lanes.setdefault(write.call.peer if hold is Hold.PACED else None, deque()).append(write)
        self.count += 1
        self.size_bytes += len(write.data)

    def take_next(self, may_leave: Callable[[PendingWrite], bool]) -> PendingWrite | None:
        """Remove and return the write that is next or, if that must wait, the oldest one that is not paced."""
        for lane in (next(reversed(self._lanes), None), None):
            writes = self._lanes.get(lane)
            if writes and may_leave(writes[0 if lane is None else -1]):
                write = writes.popleft() if lane is None else writes.pop()
                self.count -= 1
                self.size_bytes -= len(write.data)
                self._lanes.move_to_end(lane, last=False)
                if not writes:
                    del self._lanes[lane]
                return write
        return None

    def take_all(self) -> list[PendingWrite]:
        """Remove and return all writes. Adding them again in this order keeps the order of the lanes."""
        writes = self.all()
        self._lanes, self._hopeless, self.count, self.size_bytes = OrderedDict(), [], 0, 0
        return writes

    def all(self) -> list[PendingWrite]:
        return self._hopeless + [write for writes in self._lanes.values() for write in writes]
