"""Match revisions with many watchers, and split them into messages.

Watchers with the same range, variant and position receive the same bytes, which are therefore encoded only once. All
live watchers of a range have the same position. Most of those that catch up do, too, because they have reconnected
together after a lost connection.
"""

from __future__ import annotations

from bisect import bisect_left
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.watch.streams import event_fields

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from actcd.core.mvcc.watch.event import Event, RevisionEvents
    from actcd.core.mvcc.watch.streams import Watcher
    from actcd.core.mvcc.watch.watcher_group import RangeWatchers, WatcherGroup

MESSAGE_BYTES_MAX: Final = 1 << 20
"""A message gets no further revision if it would exceed this size. By default, gRPC clients reject messages over 4
MiB."""

_EVENT_OVERHEAD_BYTES: Final = 20
"""Size of an encoded event without its KeyValues: tags, lengths, type."""


class _Matched:
    """The events of one range, and the revision of each."""

    __slots__ = ("events", "revisions")

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.revisions: list[int] = []


def watcher_batches(
    ranges: WatcherGroup, revisions: Sequence[RevisionEvents]
) -> Iterator[tuple[int, Collection[Watcher], list[bytes]]]:
    """Yield the watchers in *ranges* with events in *revisions*: variant, watchers with equal events, events.

    A watcher receives the revisions from its position on. The events are encoded fields of the response.
    """
    first = revisions[0].revision
    batches: dict[RangeWatchers, _Matched] = {}
    for revised in revisions:
        for event in revised.events:
            for group in ranges.match(event.key):
                batch = batches.get(group)
                if batch is None:
                    batch = batches[group] = _Matched()
                batch.revisions.append(revised.revision)
                batch.events.append(event)
    for group, batch in batches.items():
        for variant, watchers in group.variants.items():
            for position, receivers in _by_position(watchers, first):
                events = batch.events if position == first else batch.events[bisect_left(batch.revisions, position) :]
                fields = event_fields(events, variant)
                if fields:
                    yield variant, receivers, fields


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


def _by_position(watchers: Collection[Watcher], first: int) -> list[tuple[int, Collection[Watcher]]]:
    """Group *watchers* by the first revision that they receive. *first* is the first one available."""
    if not [watcher for watcher in watchers if watcher.next_revision > first]:
        return [(first, watchers)]
    positions: dict[int, list[Watcher]] = {}
    for watcher in watchers:
        positions.setdefault(max(watcher.next_revision, first), []).append(watcher)
    return list(positions.items())
