"""One client's watcher, and the encoding of its messages.  Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.wire import tags
from actcd.core.wire.varint import varint
from actcd.proto.kv_pb2 import Event
from actcd.proto.rpc_pb2 import ResponseHeader, WatchCreateRequest, WatchResponse

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.proxy.grpcproxy.watch.broadcast import WatchBroadcast

FRAGMENT_BYTES: Final = 1_572_864 + 512 * 1024
"""A larger response is sent in fragments if the client allows it.  This is a member's limit with default settings."""


class Watcher:
    """A client's watcher, and its progress."""

    __slots__ = (
        "announced",
        "broadcast",
        "drops",
        "end",
        "fragment",
        "id",
        "key",
        "next_revision",
        "prev_kv",
        "progress",
        "start_now",
        "stream",
    )

    def __init__(self, stream: int, watch_id: int, request: WatchCreateRequest, start: int, now: int) -> None:
        """Watch the range of *request*, as stored at the members, from revision *start*; from *now* on if that is 0.

        *now* is the first revision that the client cannot have seen.
        """
        self.stream: Final = stream
        self.id: Final = watch_id
        self.key: Final = request.key
        self.end: Final = request.range_end
        self.progress: Final = request.progress_notify
        self.prev_kv: Final = request.prev_kv
        self.fragment: Final = request.fragment
        self.drops: Final = frozenset(request.filters)
        """Types of events to leave out.  A filter has the same number as the type that it removes."""
        self.start_now: Final = not start
        self.next_revision = start or now
        """Lowest revision whose events it has not been sent."""
        self.announced = False
        """Whether the client got the confirmation of its creation."""
        self.broadcast: WatchBroadcast | None = None

    def created(self, header: ResponseHeader) -> bytes:
        """Return the message that confirms its creation."""
        own_header = ResponseHeader()
        own_header.CopyFrom(header)
        if self.start_now:
            own_header.revision = self.next_revision - 1
        return self.frame(WatchResponse(header=own_header, created=True).SerializeToString())

    def canceled(self, header: ResponseHeader, reason: str = "", compacted: int = 0) -> bytes:
        """Return the message that reports its end."""
        answer = WatchResponse(header=header, canceled=True, cancel_reason=reason, compact_revision=compacted)
        return self.frame(answer.SerializeToString())

    def frame(self, body: bytes) -> bytes:
        """Add this watcher's id to *body*, an encoded WatchResponse without one."""
        return body + tags.WATCH_RESPONSE_WATCH_ID + varint(self.id) if self.id else body


class Batch:
    """The events of one response, encoded once for each combination of the watchers' options."""

    def __init__(self, header: ResponseHeader, events: Sequence[Event]) -> None:
        self.header: Final = header
        self._header_bytes: Final = WatchResponse(header=header).SerializeToString()
        self._events: Final = events
        self.first_revision: Final = min(event.kv.mod_revision for event in events)
        self.last_revision: Final = max(event.kv.mod_revision for event in events)
        self._forms: dict[tuple[frozenset[int], bool], list[bytes]] = {}

    def frames_for(self, watcher: Watcher) -> list[bytes]:
        """Return the messages for *watcher*, and advance its revision."""
        if watcher.next_revision > self.last_revision:
            return []
        pieces = self._pieces(watcher)
        watcher.next_revision = self.last_revision + 1
        if not pieces:
            return []
        if not watcher.fragment or sum(map(len, pieces)) <= FRAGMENT_BYTES:
            return [watcher.frame(self._header_bytes + b"".join(pieces))]
        return [watcher.frame(part) for part in self._fragments(pieces)]

    def _pieces(self, watcher: Watcher) -> list[bytes]:
        if watcher.next_revision > self.first_revision:
            new = [event for event in self._events if event.kv.mod_revision >= watcher.next_revision]
            return encode(new, watcher.drops, prev_kv=watcher.prev_kv)
        form = (watcher.drops, watcher.prev_kv)
        pieces = self._forms.get(form)
        if pieces is None:
            pieces = self._forms[form] = encode(self._events, watcher.drops, prev_kv=watcher.prev_kv)
        return pieces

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


def encode(events: Sequence[Event], drops: frozenset[int], *, prev_kv: bool) -> list[bytes]:
    """Return *events* as encoded fields of a WatchResponse, without the types in *drops*."""
    pieces = []
    for event in events:
        if event.type in drops:
            continue
        shown = event
        if not prev_kv and event.HasField("prev_kv"):
            shown = Event(type=event.type, kv=event.kv)
        body = shown.SerializeToString()
        pieces.append(tags.WATCH_RESPONSE_EVENTS + varint(len(body)) + body)
    return pieces
