"""Encodes a revision with very many events in short steps, between which the member does other work.

A revision reaches a watcher in one message or in consecutive fragments, however many keys it changes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.watch.event import RevisionEvents
from actcd.core.mvcc.watch.frames import Body
from actcd.core.mvcc.watch.replay import watcher_batches
from actcd.core.mvcc.watch.streams import WatchCreate, Watcher
from actcd.core.mvcc.watch.watcher_group import WatcherGroup

if TYPE_CHECKING:
    from actcd.core.mvcc.watch.event import ManyEvents

PIECES_PER_FRAGMENT: Final = 8
"""Encoded events are joined into pieces, between which fragments may end. At least this many fit into a fragment."""


class LargeDelivery:
    """The *events* of *revision* on their way to *watchers*."""

    def __init__(self, revision: int, events: ManyEvents, watchers: list[Watcher], fragment_size_bytes: int) -> None:
        self.watchers = watchers
        self._revision = revision
        self._piece_bytes_max = fragment_size_bytes // PIECES_PER_FRAGMENT
        self._bodies: dict[tuple[bytes, bytes, int], Body] = {}
        self._ranges = WatcherGroup()
        """A stand-in for the watchers of each body, because their own positions move on."""
        for watcher in watchers:
            if _kind_of(watcher) not in self._bodies:
                body = self._bodies[_kind_of(watcher)] = Body(revision, [])
                body.is_complete = False
                request = WatchCreate(watcher.key, watcher.range_end)
                stand_in = Watcher(watcher.stream, 0, request, key=watcher.key, next_revision=revision)
                stand_in.variant = watcher.variant
                self._ranges.add(stand_in)
        self._batches = events.batches(self._ranges)

    def body_of(self, watcher: Watcher) -> Body:
        return self._bodies[_kind_of(watcher)]

    def step(self) -> bool:
        """Encode the next batch of events. Return True when the bodies are complete."""
        batch = next(self._batches, None)
        if batch is None:
            for body in self._bodies.values():
                body.is_complete = True
            return True
        joined: dict[tuple[int, ...], list[bytes]] = {}  # ranges that overlap mostly get the same events
        for receivers, more in watcher_batches(self._ranges, [RevisionEvents(self._revision, batch)]):
            body, fields = self.body_of(receivers[0]), tuple(map(id, more.pieces))
            if fields not in joined:
                joined[fields] = _pieces(more.pieces, self._piece_bytes_max)
            body.pieces += joined[fields]
            body.events_count += more.events_count
            body.size_bytes += more.size_bytes
        return False


def _kind_of(watcher: Watcher) -> tuple[bytes, bytes, int]:
    return watcher.key, watcher.range_end, watcher.variant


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
