"""The writes that wait before they are proposed (core/apply/backlog.py).

Connections take turns, so a light client does not wait for a heavy one. Their queued writes keep their order,
but a write that is not queued passes them: as in etcd, concurrent calls have no order.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.types import RequestId
    from actcd.services.interceptors.request_duration import Waited


class QueuedWrites:
    def __init__(self) -> None:
        self.count = 0
        self.size_bytes = 0
        self._by_peer: dict[str, deque[tuple[RequestId, Waited]]] = {}

    def add(self, request_id: RequestId, waited: Waited) -> None:
        self._by_peer.setdefault(waited[0].peer, deque()).append((request_id, waited))
        self.count += 1
        self.size_bytes += len(waited[3])

    @property
    def next_bytes(self) -> int:
        """The size of the write that `take` returns."""
        return len(next(iter(self._by_peer.values()))[0][1][3])

    def count_before(self, peer: str) -> int:
        """Estimate how many writes would be taken before a new one of *peer*; 0 if it has none here."""
        return min(len(self._by_peer.get(peer, ())) * len(self._by_peer), self.count)

    def take(self) -> tuple[RequestId, Waited]:
        """Remove and return the oldest write of the connection whose turn it is."""
        peer = next(iter(self._by_peer))
        self._by_peer[peer] = self._by_peer.pop(peer)
        return self._take_from(peer)

    def take_while(self, is_chosen: Callable[[Waited], bool]) -> list[Waited]:
        """Remove and return the oldest writes of each connection, up to the first one that is not chosen."""
        taken: list[Waited] = []
        for peer, writes in list(self._by_peer.items()):
            while writes and is_chosen(writes[0][1]):
                taken.append(self._take_from(peer)[1])
        return taken

    def all(self) -> list[Waited]:
        return [waited for writes in self._by_peer.values() for _, waited in writes]

    def _take_from(self, peer: str) -> tuple[RequestId, Waited]:
        writes = self._by_peer[peer]
        request_id, waited = writes.popleft()
        if not writes:
            del self._by_peer[peer]
        self.count -= 1
        self.size_bytes -= len(waited[3])
        return request_id, waited
