"""One client's watch stream: its watchers, its queued requests, and the limits of its memory.  Pure."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.core.errors import Compacted
from actcd.core.mvcc.key_encoding import FROM_KEY

if TYPE_CHECKING:
    from actcd.proto.rpc_pb2 import WatchCreateRequest
    from actcd.proxy.grpcproxy.watch.watcher import Watcher

EMPTY_RANGE: Final = "mvcc: watcher range is empty"
DUPLICATE_ID: Final = "mvcc: duplicate watch ID provided on the WatchStream"

BLOCKED_BYTES_MAX: Final = 1 << 20
"""Events that a blocked stream still gets.  Its watchers have equal shares, so a busy one delays no quiet one."""

QUEUED_BYTES_MAX: Final = 16 << 20
"""Memory of the queued requests: enough for 100,000 creations."""
REQUEST_OVERHEAD_BYTES: Final = 64


class ClientWatchStream:
    def __init__(self, number: int) -> None:
        self.number: Final = number
        self.watchers: Final[dict[int, Watcher]] = {}
        """The confirmed watchers."""
        self.compacted_ids: Final[set[int]] = set()
        """As at a member, these ids stay in use until the client cancels them."""
        self.creating: Watcher | None = None
        """The unconfirmed watcher.  Later requests wait, because responses keep the order of requests."""
        self.is_blocked = False
        self._blocked_bytes: dict[int, int] = {}
        self._requests: deque[bytes] = deque()
        self._queued_bytes = 0
        self._next_id = 0

    @property
    def all_watchers(self) -> list[Watcher]:
        """The watchers, including the unconfirmed one."""
        return [*self.watchers.values(), *([self.creating] if self.creating else [])]

    def enqueue(self, request: bytes) -> bool:
        """Queue *request*; return False if the queue is full."""
        self._requests.append(request)
        self._queued_bytes += len(request) + REQUEST_OVERHEAD_BYTES
        return self._queued_bytes <= QUEUED_BYTES_MAX

    def next_request(self) -> bytes | None:
        """Return the request to handle now, if any."""
        if not self._requests or self.is_blocked or self.creating is not None:
            return None
        self._queued_bytes -= len(self._requests[0]) + REQUEST_OVERHEAD_BYTES
        return self._requests.popleft()

    def refusal_of(self, create: WatchCreateRequest) -> str:
        """Return why *create* is invalid; empty if it is valid."""
        if create.start_revision < 0:
            return Compacted.text
        if create.range_end not in {b"", FROM_KEY} and create.range_end <= create.key:
            return EMPTY_RANGE
        return DUPLICATE_ID if create.watch_id and self.uses(create.watch_id) else ""

    def uses(self, watch_id: int) -> bool:
        return watch_id in self.watchers or watch_id in self.compacted_ids

    def confirm(self, watcher: Watcher, revision: int) -> None:
        """Give the new *watcher* its id and its position, now that the member has created it at *revision*."""
        if not watcher.id:
            while self.uses(self._next_id):
                self._next_id += 1
            watcher.id = self._next_id
            self._next_id += 1
        watcher.next_revision = watcher.start_revision or revision + 1
        self.watchers[watcher.id] = watcher
        self.creating = None

    def set_blocked(self, *, is_blocked: bool) -> None:
        self.is_blocked = is_blocked
        self._blocked_bytes.clear()

    def charge(self, watcher: Watcher, size_bytes: int) -> bool:
        """Count events for *watcher* while the stream is blocked; return whether they are within its share."""
        used_bytes = self._blocked_bytes[watcher.id] = self._blocked_bytes.get(watcher.id, 0) + size_bytes
        return used_bytes * len(self.watchers) <= BLOCKED_BYTES_MAX

    def is_at(self, revision: int) -> bool:
        """Whether a member would report the progress of this stream to *revision*."""
        return bool(self.watchers) and all(watcher.is_at(revision) for watcher in self.watchers.values())
