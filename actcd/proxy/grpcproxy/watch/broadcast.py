"""One watcher at a member, and the clients' watchers that it feeds.  Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.proto.rpc_pb2 import WatchCreateRequest, WatchRequest

if TYPE_CHECKING:
    from actcd.proxy.grpcproxy.watch.watcher import KeyRange, Watcher


class WatchBroadcast:
    """Feeds all *receivers* from one watcher of *keys* at a member."""

    __slots__ = ("created_revision", "earlier_requests_count", "id", "keys", "next_revision", "receivers")

    def __init__(self, keys: KeyRange, next_revision: int) -> None:
        self.id = 0
        """Watch id at the member; 0 until its creation is requested."""
        self.keys: Final = keys
        self.next_revision = next_revision
        """All events below this revision were received.  0: it starts at its creation, which is not confirmed yet."""
        self.created_revision = 0
        """Revision of the store at the creation.  Events after it are live, the others are history."""
        self.earlier_requests_count = 0
        """Progress requests on the stream before its creation."""
        self.receivers: Final[dict[Watcher, None]] = {}

    def take(self, watcher: Watcher) -> None:
        self.receivers[watcher] = None
        watcher.broadcast = self

    def request(self, known_revision: int) -> WatchRequest:
        """Return the request that creates the watcher at a member that has reached *known_revision*.

        It starts no later than that, because a member answers no progress request of a stream while any of its watchers
        starts in the future.  The receivers skip repeated events.
        """
        key, end = self.keys
        create = WatchCreateRequest(
            key=key,
            range_end=end,
            start_revision=min(self.next_revision, known_revision),
            progress_notify=True,
            prev_kv=True,
            watch_id=self.id,
        )
        return WatchRequest(create_request=create)
