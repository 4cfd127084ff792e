"""The watchers on one stream to a member, and the clients' watchers that each of them feeds.  Pure.

Watchers share a broadcast in two cases only: they need the same request, which has not been sent yet, or their own
broadcast has caught up with the shared one of its range.  So the member judges each new watcher after its client has
asked for it: the permission, the present revision, and whether its history is compacted.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import TYPE_CHECKING, Final

from actcd.proto.rpc_pb2 import WatchCancelRequest, WatchProgressRequest, WatchRequest
from actcd.proxy.grpcproxy.watch.broadcast import WatchBroadcast

if TYPE_CHECKING:
    from actcd.proxy.grpcproxy.watch.watcher import KeyRange, Watcher

CREATING_MAX: Final = 64
"""Creations in flight.  Further ones wait and are combined, so a crowd of clients costs the member few watchers."""

OVERTAKEN_MAX: Final = 128
"""Responses that a confirmation can overtake: the length of etcd's queue for the events and progress of a stream."""


class WatchBroadcasts:
    """Lasts as long as its stream."""

    def __init__(self) -> None:
        self._unsent: OrderedDict[tuple[KeyRange, int], WatchBroadcast] = OrderedDict()
        self.creating: Final[deque[WatchBroadcast]] = deque()
        """In the order of the requests, because a rejection has no id.  Cancelled ones have no receivers."""
        self.confirmed: Final[dict[int, WatchBroadcast]] = {}
        self._shared: dict[KeyRange, WatchBroadcast] = {}
        self._requests: list[WatchRequest] = []
        self._last_id = 0
        self._progress_requests_count = 0
        self._settled_count = 0
        """At least this many progress requests were answered or dropped.  A member drops them without notice."""

    def add(self, watcher: Watcher, next_revision: int) -> None:
        """Feed *watcher* from a new watcher at the member, which starts at *next_revision*; 0: at its creation."""
        place = (watcher.keys, next_revision)
        if place not in self._unsent:
            self._unsent[place] = WatchBroadcast(*place)
        self._unsent[place].take(watcher)

    def remove(self, watcher: Watcher) -> None:
        """Stop feeding *watcher*, which keeps its position.  A broadcast ends with its last receiver."""
        broadcast = watcher.broadcast
        if broadcast is None:
            return
        watcher.next_revision, watcher.broadcast = watcher.position, None
        del broadcast.receivers[watcher]
        if broadcast.receivers:
            return
        if not broadcast.id:
            del self._unsent[broadcast.keys, broadcast.next_revision]
            return
        self.confirmed.pop(broadcast.id, None)
        if self._shared.get(broadcast.keys) is broadcast:
            del self._shared[broadcast.keys]
        self._requests.append(WatchRequest(cancel_request=WatchCancelRequest(watch_id=broadcast.id)))

    def take_requests(self, known_revision: int) -> list[bytes]:
        """Return the requests to send now to a member that has reached *known_revision*."""
        requests, self._requests = self._requests, []
        while self._unsent and len(self.creating) < CREATING_MAX:
            _, broadcast = self._unsent.popitem(last=False)
            broadcast.id = self._last_id = self._last_id + 1
            broadcast.earlier_requests_count = self._progress_requests_count
            self.creating.append(broadcast)
            requests.append(broadcast.request(known_revision))
        return [each.SerializeToString() for each in requests]

    def confirm(self, broadcast: WatchBroadcast, revision: int) -> None:
        """Record that the member has created *broadcast* at *revision*."""
        self._settled_count = max(self._settled_count, broadcast.earlier_requests_count - OVERTAKEN_MAX)
        if broadcast.receivers:
            broadcast.created_revision = revision
            self.confirmed[broadcast.id] = broadcast
            self.advance(broadcast, broadcast.next_revision or revision + 1, is_live=not broadcast.next_revision)

    def advance(self, broadcast: WatchBroadcast, next_revision: int, *, is_live: bool = True) -> None:
        """Record that the receivers have all events below *next_revision*, and share them if they have caught up.

        *is_live*: the member no longer reads history for *broadcast*.  Until then, no other watcher joins it, because a
        compaction could cancel it.
        """
        broadcast.next_revision = max(broadcast.next_revision, next_revision)
        if not broadcast.receivers or broadcast.next_revision <= broadcast.created_revision:
            return
        shared = self._shared.get(broadcast.keys, broadcast)
        if is_live:
            self._shared[broadcast.keys] = shared
        if shared is not broadcast and shared.next_revision <= broadcast.next_revision:
            for watcher in list(broadcast.receivers):
                self.remove(watcher)
                shared.take(watcher)

    def request_progress(self) -> None:
        self._progress_requests_count += 1
        self._requests.append(WatchRequest(progress_request=WatchProgressRequest()))

    def take_progress(self, revision: int) -> bool:
        """Advance the broadcasts by the response to a progress request; return whether all are at *revision* now.

        The response says nothing about a broadcast that was created after the request, and whose confirmation has
        overtaken it.  That is ruled out by a later revision, or by the number of responses.
        """
        self._settled_count += 1
        is_complete = True
        for broadcast in list(self.confirmed.values()):
            if revision > broadcast.created_revision:
                self._settled_count = max(self._settled_count, broadcast.earlier_requests_count + 1)
            if self._settled_count > broadcast.earlier_requests_count:
                self.advance(broadcast, revision + 1)
            is_complete &= broadcast.next_revision > revision
        return is_complete
