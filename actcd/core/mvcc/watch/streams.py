"""The state of watch streams and their watchers, which only core/mvcc/watch/hub.py changes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, NewType, Protocol

from actcd.core.mvcc.watch.event import EventType
from actcd.core.mvcc.watch.messages import watch_id_field

if TYPE_CHECKING:
    from actcd.core.mvcc.watch.event import Event, RevisionEvents
    from actcd.core.mvcc.watch.watcher_group import WatcherGroup

StreamId = NewType("StreamId", int)
"""Identifies an open watch stream. The caller that opens it chooses the number."""

FILTER_NO_PUT: Final = 0
FILTER_NO_DELETE: Final = 1
"""Values of WatchCreateRequest.FilterType. Part of the wire format: never renumber."""

_NO_PUT: Final = 1
_NO_DELETE: Final = 2
_PREV_KV: Final = 4
_FRAGMENT: Final = 8


class WatchCreate(NamedTuple):
    """The fields of a WatchCreateRequest."""

    key: bytes
    range_end: bytes = b""
    start_revision: int = 0
    progress_notify: bool = False
    filters: tuple[int, ...] = ()
    prev_kv: bool = False
    watch_id: int = 0
    fragment: bool = False
    user: str | None = None
    """The client's user; None while auth is disabled."""


class StreamBacklog(NamedTuple):
    """The number of a stream's watchers; the user, key and backlog of the one that is furthest behind."""

    stream: StreamId
    watchers: int
    user: str
    key: bytes
    revisions: int


class EventHistory(Protocol):
    """Access to the store's history as of one revision, for watchers."""

    @property
    def revision(self) -> int:
        """The latest revision that it contains."""

    @property
    def compact_revision(self) -> int:
        """The oldest revision that can be read; -1 if there was no compaction."""

    def revised(
        self,
        start_revision: int,
        revisions_max: int,
        want_prev: bool,
        watchers: WatcherGroup | None = None,
        size_bytes_max: int = 0,
    ) -> list[RevisionEvents]:
        """Return the events of up to *revisions_max* whole revisions from *start_revision* on, in ascending order.

        There may be fewer if they are large, but at least one if any exists. One with ManyEvents comes alone. Events
        that concern none of the *watchers* may be left out, and so may revisions without events, except for the last.
        No further revision is read once the events have *size_bytes_max*, unless that is 0.
        """


class Watcher:
    """One watcher. It has received all relevant events below *next_revision*.

    *variant* distinguishes watchers of a range that receive different bytes. *quiet*: the watcher is due for the next
    progress notification, unless an event is sent before.
    """

    __slots__ = (
        "fragment",
        "id_field",
        "key",
        "next_revision",
        "progress_notify",
        "quiet",
        "range_end",
        "sent_bytes",
        "start_revision",
        "stream",
        "synced",
        "user",
        "variant",
        "watch_id",
    )

    def __init__(
        self, stream: StreamId, watch_id: int, request: WatchCreate, *, key: bytes, next_revision: int
    ) -> None:
        self.stream = stream
        self.watch_id = watch_id
        self.id_field = watch_id_field(watch_id)
        self.key = key
        self.range_end = request.range_end
        self.start_revision = request.start_revision
        self.next_revision = next_revision
        self.fragment = request.fragment
        self.progress_notify = request.progress_notify
        self.variant = (
            (_NO_PUT if FILTER_NO_PUT in request.filters else 0)
            | (_NO_DELETE if FILTER_NO_DELETE in request.filters else 0)
            | (_PREV_KV if request.prev_kv else 0)
            | (_FRAGMENT if request.fragment else 0)
        )
        self.user = request.user
        self.quiet = request.progress_notify
        self.synced = False
        self.sent_bytes = 0


class WatchStream:
    """One stream and its watchers by id."""

    __slots__ = ("compacted", "is_closed", "next_id", "progress_due_s", "progress_interval_s", "waiting", "watchers")

    def __init__(self, progress_interval_s: float, progress_due_s: float) -> None:
        self.watchers: dict[int, Watcher] = {}
        self.compacted: set[int] = set()
        """Ids of watchers that a compaction has ended. They stay reserved until the client cancels them, too."""
        self.next_id = 0
        self.waiting: dict[Watcher, None] = {}
        """Watchers that have held messages, or that read the history when the stream has drained."""
        self.progress_interval_s = progress_interval_s
        self.progress_due_s = progress_due_s
        self.is_closed = False
        """A closed stream counts as blocked until its last watcher is removed."""

    def is_taken(self, watch_id: int) -> bool:
        """Return whether a new watcher cannot have this id."""
        return watch_id in self.watchers or watch_id in self.compacted

    def pick_id(self) -> int:
        """Return the next free id."""
        while self.is_taken(self.next_id):
            self.next_id += 1
        watch_id = self.next_id
        self.next_id += 1
        return watch_id


def wants_prev_kv(variant: int) -> bool:
    """Return whether watchers of this variant receive previous values."""
    return variant & _PREV_KV != 0


def wants_event(variant: int, event: Event) -> bool:
    """Return whether the filters of this variant let *event* pass."""
    return not variant & (_NO_PUT | _NO_DELETE) or not variant & (
        _NO_PUT if event.type is EventType.PUT else _NO_DELETE
    )
