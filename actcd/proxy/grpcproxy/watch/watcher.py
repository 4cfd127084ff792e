"""One client's watcher, and the encoding of its messages.  Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.wire import tags
from actcd.core.wire.varint import varint
from actcd.proto.kv_pb2 import Event
from actcd.proto.rpc_pb2 import WatchCreateRequest, WatchResponse

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.proxy.grpcproxy.watch.broadcast import WatchBroadcast

FRAGMENT_BYTES: Final = 1_572_864 + 512 * 1024
"""A larger response is sent in fragments if the client allows it.  This is a member's limit with default settings."""

KeyRange = tuple[bytes, bytes]
"""A key and the end of its range, as stored at the members."""


class Watcher:
    """A client's watcher, and its position."""

    __slots__ = (
        "broadcast",
        "drops",
        "fragment",
        "id",
        "keys",
        "next_revision",
        "prev_kv",
        "progress_notify",
        "start_revision",
        "stream",
    )

    def __init__(self, stream: int, request: WatchCreateRequest) -> None:
        self.stream: Final = stream
        self.id = request.watch_id
        self.keys: Final[KeyRange] = (request.key, request.range_end)
        self.start_revision: Final = request.start_revision
        self.progress_notify: Final = request.progress_notify
        self.prev_kv: Final = request.prev_kv
        self.fragment: Final = request.fragment
        self.drops: Final[frozenset[int]] = frozenset(request.filters)
        """Types of events to leave out.  A filter has the same number as the type that it removes."""
        self.next_revision = 0
        """Its position when it last joined or left a broadcast; 0 until its creation is confirmed."""
        self.broadcast: WatchBroadcast | None = None
        """None while it skips events, because its client is blocked."""

    @property
    def position(self) -> int:
        """It was sent all its events below this revision, and no others."""
        return self.next_revision if self.broadcast is None else max(self.next_revision, self.broadcast.next_revision)

    def is_at(self, revision: int) -> bool:
        """Whether a member would report its progress to *revision*."""
        return self.position == revision + 1 and self.start_revision <= revision

    def frame(self, body: bytes) -> bytes:
        """Add this watcher's id to *body*, an encoded WatchResponse without one."""
        return body + tags.WATCH_RESPONSE_WATCH_ID + varint(self.id)


class Batch:
    """The events of one response, encoded once for each combination of the watchers' options."""

    def __init__(self, response: WatchResponse, prefix: bytes) -> None:
        """*prefix* is removed from the keys."""
        events = response.events
        if prefix:
            for event in events:
                event.kv.key = event.kv.key[len(prefix) :]
                if event.HasField("prev_kv"):
                    event.prev_kv.key = event.kv.key
        self._header_bytes: Final = WatchResponse(header=response.header).SerializeToString()
        self._events: Final = events
        self._first_revision: Final = events[0].kv.mod_revision
        self.last_revision: Final = events[-1].kv.mod_revision
        self._bodies: dict[tuple[int, frozenset[int], bool, bool], list[bytes]] = {}

    def frames_for(self, watcher: Watcher) -> list[bytes]:
        """Return the messages with the events from the position of *watcher* on."""
        form = (max(watcher.position, self._first_revision), watcher.drops, watcher.prev_kv, watcher.fragment)
        bodies = self._bodies.get(form)
        if bodies is None:
            bodies = self._bodies[form] = self._encode_for(watcher)
        return [watcher.frame(body) for body in bodies] if watcher.id else bodies

    def events_for(self, watcher: Watcher) -> list[Event]:
        position = watcher.position
        return [each for each in self._events if each.kv.mod_revision >= position and each.type not in watcher.drops]

    def _encode_for(self, watcher: Watcher) -> list[bytes]:
        pieces = encode(self.events_for(watcher), prev_kv=watcher.prev_kv)
        if not pieces:
            return []
        return self._fragments(pieces) if watcher.fragment else [b"".join((self._header_bytes, *pieces))]

    def _fragments(self, pieces: Sequence[bytes]) -> list[bytes]:
        fragments: list[bytes] = []
        part: list[bytes] = []
        size = 0
        for piece in pieces:
            if part and size + len(piece) > FRAGMENT_BYTES:
                fragments.append(b"".join((self._header_bytes, *part, tags.WATCH_RESPONSE_FRAGMENT, b"\x01")))
                part, size = [], 0
            part.append(piece)
            size += len(piece)
        fragments.append(b"".join((self._header_bytes, *part)))
        return fragments


def encode(events: Sequence[Event], *, prev_kv: bool) -> list[bytes]:
    """Return *events* as encoded fields of a WatchResponse."""
    pieces = []
    for event in events:
        shown = event
        if not prev_kv and event.HasField("prev_kv"):
            shown = Event(type=event.type, kv=event.kv)
        body = shown.SerializeToString()
        pieces.append(tags.WATCH_RESPONSE_EVENTS + varint(len(body)) + body)
    return pieces
