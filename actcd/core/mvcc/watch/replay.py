"""Match revisions with many watchers, and split them into messages.

Each event is encoded once for all its watchers. Those with the same range, variant and position also share the list of
their events.
"""

from __future__ import annotations

from bisect import bisect_left
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.watch.frames import Body
from actcd.core.mvcc.watch.messages import event_field
from actcd.core.mvcc.watch.streams import wants_event, wants_prev_kv

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from actcd.core.mvcc.watch.event import Event, RevisionEvents
    from actcd.core.mvcc.watch.streams import Watcher
    from actcd.core.mvcc.watch.watcher_group import RangeWatchers, WatcherGroup

MESSAGE_BYTES_MAX: Final = 1 << 20
"""A message gets no further revision if it would exceed this size. By default, gRPC clients reject messages over 4
MiB."""

_EVENT_OVERHEAD_BYTES: Final = 20
"""Size of an encoded event without its KeyValues: tags, lengths, type."""


class Change:
    """An event, its revision, and its encodings once they are needed."""

    __slots__ = ("_plain", "_with_prev", "event", "revision")

    def __init__(self, revision: int, event: Event) -> None:
        self.revision = revision
        self.event = event
        self._plain = self._with_prev = b""

    def field(self, prev_kv: bool) -> bytes:
        if prev_kv:
            self._with_prev = self._with_prev or event_field(self.event, prev_kv=True)
            return self._with_prev
        self._plain = self._plain or event_field(self.event, prev_kv=False)
        return self._plain


def changes_by_range(ranges: WatcherGroup, revisions: Sequence[RevisionEvents]) -> dict[RangeWatchers, list[Change]]:
    matched: dict[RangeWatchers, list[Change]] = {}
    for revised in revisions:
        for event in revised.events:
            groups = ranges.match(event.key)
            if groups:
                change = Change(revised.revision, event)
                for group in groups:
                    matched.setdefault(group, []).append(change)
    return matched


def watcher_batches(
    ranges: WatcherGroup, revisions: Sequence[RevisionEvents], among: set[Watcher] | None = None
) -> list[tuple[list[Watcher], Body]]:
    """Return the watchers in *ranges* that have equal events in *revisions*, with these events.

    A watcher receives the revisions from its position on. With *among*, all others are left out.
    """
    batches: list[tuple[list[Watcher], Body]] = []
    for group, changes in changes_by_range(ranges, revisions).items():
        for variant, members in group.variants.items():
            watchers = list(members) if among is None else [watcher for watcher in members if watcher in among]
            wanted = [change for change in changes if wants_event(variant, change.event)]
            if watchers and wanted:
                fields = [change.field(wants_prev_kv(variant)) for change in wanted]
                for at, receivers in _by_position(watchers, wanted).items():
                    if at < len(wanted):
                        batches.append((receivers, Body(wanted[at].revision, fields[at:] if at else fields)))
    return batches


def split_into_messages(revisions: Sequence[RevisionEvents]) -> Iterator[Sequence[RevisionEvents]]:
    """Split *revisions*, of which there is at least one, into messages of whole revisions.

    A large one is sent alone.
    """
    if len(revisions) == 1:
        yield revisions
        return
    begin = size_bytes = 0
    for at, revised in enumerate(revisions):
        own_bytes = sum(len(event.kv) + len(event.prev_kv or b"") + _EVENT_OVERHEAD_BYTES for event in revised.events)
        if at > begin and size_bytes + own_bytes > MESSAGE_BYTES_MAX:
            yield revisions[begin:at]
            begin = at
            size_bytes = 0
        size_bytes += own_bytes
    yield revisions[begin:]


def _by_position(watchers: list[Watcher], changes: list[Change]) -> dict[int, list[Watcher]]:
    """Group *watchers* by the index of the first of the *changes* that they receive."""
    first = changes[0].revision
    if not [watcher for watcher in watchers if watcher.next_revision > first]:
        return {0: watchers}
    revisions = [change.revision for change in changes]
    positions: dict[int, list[Watcher]] = {}
    for watcher in watchers:
        positions.setdefault(bisect_left(revisions, watcher.next_revision), []).append(watcher)
    return positions
