"""Matches and encodes a revision with very many events in short steps, between which the member does other work.

A revision reaches a watcher in one message or in consecutive fragments, however many keys it changes.

The events are matched against the hub's own ranges, which change between the steps. A body is therefore complete only
for watchers that were in these ranges from the first step on, and the hub sends it to no others.
"""

from __future__ import annotations

from itertools import batched
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.watch import budget
from actcd.core.mvcc.watch.event import RevisionEvents
from actcd.core.mvcc.watch.frames import Body
from actcd.core.mvcc.watch.replay import changes_by_range
from actcd.core.mvcc.watch.streams import wants_event, wants_prev_kv
from actcd.core.steps import size_of

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from actcd.core.mvcc.watch.event import Event, ManyEvents
    from actcd.core.mvcc.watch.streams import StreamId, Watcher
    from actcd.core.mvcc.watch.watcher_group import RangeWatchers, WatcherGroup

PIECES_PER_FRAGMENT: Final = 8
"""Encoded events are joined into pieces, between which fragments may end. At least this many fit into a fragment."""


class LargeDelivery:
    """The *events* of *revision* on their way to watchers in *ranges*."""

    def __init__(self, revision: int, events: ManyEvents, ranges: WatcherGroup, fragment_size_bytes: int) -> None:
        self.revision = revision
        self.events = events
        self.readers: list[Watcher] = []
        """The watchers that have reached the revision in the history. Without any, it is for the synced watchers."""
        self.has_prev = True
        """Whether the events have their previous values."""
        self.blocked: set[StreamId] = set()
        """The streams that were blocked when the revision arrived. It is not owed to them."""
        self.payers: list[Watcher] = []
        """One recipient of each encoded message. `actcd top` counts the time of the encoding as theirs."""
        self._ranges = ranges
        self._piece_bytes_max = fragment_size_bytes // PIECES_PER_FRAGMENT
        self._bodies: dict[tuple[RangeWatchers, int], Body] = {}

    def steps(self) -> Iterator[Sequence[Watcher]]:
        """Encode the events, and then yield the readers, or else the watchers that have a body, some in each step."""
        for batch in self.events.batches(self._ranges):
            if not self._may_be_needed():
                break
            yield from self._encode(batch)
        if self.readers:
            yield from batched(self.readers, budget.WATCHERS_PER_STEP, strict=False)
            return
        for kinds in batched(self._bodies, budget.WATCHERS_PER_STEP, strict=False):
            watchers: list[Watcher] = []
            for group, variant in kinds:
                watchers.extend(group.variants.get(variant, ()))
            yield from batched(watchers, budget.WATCHERS_PER_STEP, strict=False)
            yield ()  # all of them may have left

    def body_of(self, watcher: Watcher) -> Body | None:
        group = self._ranges.find(watcher.key, watcher.range_end)
        return None if group is None else self._bodies.get((group, watcher.variant))

    def _may_be_needed(self) -> bool:
        """Return False if the ranges are few enough to be tested, and the revision concerns none."""
        if self._ranges.ranges_count > budget.WATCHERS_PER_STEP:
            return True
        return any(self.events.may_concern(key, range_end) for key, range_end in self._ranges.ranges())

    def _encode(self, batch: list[Event]) -> Iterator[Sequence[Watcher]]:
        joined: dict[tuple[int, ...], list[bytes]] = {}  # ranges that overlap mostly get the same events
        matched = changes_by_range(self._ranges, [RevisionEvents(self.revision, batch)])
        for count, (group, changes) in enumerate(matched.items(), 1):
            for variant, members in group.variants.items():
                fields = [each.field(wants_prev_kv(variant)) for each in changes if wants_event(variant, each.event)]
                if not fields:
                    continue
                ids = tuple(map(id, fields))
                if ids not in joined:
                    joined[ids] = _pieces(fields, self._piece_bytes_max)
                body = self._bodies.get((group, variant))
                if body is None:
                    body = self._bodies[group, variant] = Body(self.revision, [])
                    self.payers.append(next(iter(members)))
                body.pieces += joined[ids]
                body.events_count += len(fields)
                body.size_bytes += size_of(fields)
            if count % budget.WATCHERS_PER_STEP == 0:
                yield ()
        yield ()


def _pieces(fields: list[bytes], size_bytes_max: int) -> list[bytes]:
    """Join *fields* into pieces that exceed the size only if they have a single field."""
    pieces: list[bytes] = []
    begin = size_bytes = 0
    for at, field in enumerate(fields):
        size_bytes += len(field)
        if size_bytes > size_bytes_max and at > begin:
            pieces.append(b"".join(fields[begin:at]))
            begin, size_bytes = at, len(field)
    pieces.append(b"".join(fields[begin:]))
    return pieces
