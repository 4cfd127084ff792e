"""Encodes large messages for watchers in short steps, between which the member does other work.

Messages are large if a revision has very many events, or if large events go to very many watchers.
A revision reaches a watcher in one message or in consecutive fragments, however many keys it changes.
"""

from __future__ import annotations

from io import BytesIO
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.watch.event import RevisionEvents
from actcd.core.mvcc.watch.messages import fragments
from actcd.core.mvcc.watch.replay import watcher_batches
from actcd.core.mvcc.watch.watcher_group import WatcherGroup

if TYPE_CHECKING:
    from collections.abc import Collection, Generator, Iterable, Iterator

    from actcd.core.mvcc.watch.event import ManyEvents
    from actcd.core.mvcc.watch.streams import StreamId, Watcher

PIECES_PER_FRAGMENT: Final = 8
"""Encoded events are joined into pieces, between which fragments may end. At least this many fit into a fragment."""

EncodedBatch = list[tuple["Collection[Watcher]", list[bytes]]]
"""The next encoded events for each set of watchers with the same range and variant."""

Finished = dict["Watcher", list[bytes]]
"""The messages of each watcher; none if no event concerns it."""


class _Encoded:
    """The events of all watchers with the same range and variant."""

    __slots__ = ("count", "pieces", "readers_count")

    def __init__(self) -> None:
        self.pieces: list[bytes] = []
        self.count = self.readers_count = 0

    def read(self) -> Iterator[bytes]:
        """Yield the pieces. Their last reader frees them one by one, because freeing a GiB takes 0.1 s."""
        self.readers_count -= 1
        for at, piece in enumerate(self.pieces):
            if not self.readers_count:
                self.pieces[at] = b""
            yield piece


class LargeDelivery:
    """The events in *batches*, which end with *revision*, on their way to *watchers*."""

    def __init__(
        self,
        revision: int,
        batches: Iterable[EncodedBatch],
        watchers: list[Watcher],
        header: bytes,
        fragment_size_bytes: int,
    ) -> None:
        self.revision = revision
        self._watchers = dict.fromkeys(watchers)
        """The watchers that are not removed yet."""
        self._header = header
        self._fragment_size_bytes = fragment_size_bytes
        self._encoded = {_kind_of(watcher): _Encoded() for watcher in watchers}
        self._steps = self._run(batches)

    def step(self) -> Finished:
        """Do the next step, and return the watchers that are finished. Call it until all are removed."""
        return next(self._steps)

    def remove(self, watcher: Watcher) -> None:
        """Remove a watcher that is finished or has ended."""
        del self._watchers[watcher]
        if not self._watchers:
            self._steps = iter(())  # a cycle would keep the events and their view of the store

    def events_count(self, watcher: Watcher) -> int:
        """Return the number of events in the messages of a finished watcher."""
        return self._encoded[_kind_of(watcher)].count

    def _run(self, batches: Iterable[EncodedBatch]) -> Iterator[Finished]:
        streams: dict[StreamId, list[Watcher]] = {}
        for watcher in self._watchers:
            self._encoded[_kind_of(watcher)].readers_count += 1
            streams.setdefault(watcher.stream, []).append(watcher)
        for batch in batches:
            for receivers, fields in batch:
                encoded = self._encoded[_kind_of(next(iter(receivers)))]
                encoded.pieces += _pieces(fields, self._fragment_size_bytes // PIECES_PER_FRAGMENT)
                encoded.count += len(fields)
            yield {}
        for watchers in streams.values():
            finished: Finished = {}
            for watcher in watchers:
                finished[watcher] = yield from self._messages(watcher)
            yield {watcher: messages for watcher, messages in finished.items() if watcher in self._watchers}

    def _messages(self, watcher: Watcher) -> Generator[Finished, None, list[bytes]]:
        encoded = self._encoded[_kind_of(watcher)]
        messages: list[bytes] = []
        if encoded.count and watcher.fragment:
            for fragment in fragments(self._header, watcher.id_field, encoded.read(), self._fragment_size_bytes):
                messages.append(fragment)
                yield {}
        elif encoded.count:
            whole = BytesIO()  # a join would copy all pieces in one step
            whole.write(self._header + watcher.id_field)
            for piece in encoded.read():
                whole.write(piece)
                yield {}
            messages.append(whole.getvalue())
        return messages


def encoded_batches(revision: int, events: ManyEvents, watchers: list[Watcher]) -> Iterator[EncodedBatch]:
    """Yield the *events* of a revision for *watchers*, which have received everything before it."""
    ranges = WatcherGroup()
    for watcher in watchers:
        ranges.add(watcher)
    for batch in events.batches(ranges):
        yield [
            (receivers, fields) for _, receivers, fields in watcher_batches(ranges, [RevisionEvents(revision, batch)])
        ]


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
