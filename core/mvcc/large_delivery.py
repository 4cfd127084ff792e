"""Encodes the messages of one large revision in short steps, between which the member does other work.

A revision reaches a watcher in one message or in consecutive fragments, however many keys it changes.
"""

from __future__ import annotations

from io import BytesIO
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.event import RevisionEvents
from actcd.core.mvcc.watch_messages import fragments
from actcd.core.mvcc.watch_replay import watcher_batches
from actcd.core.mvcc.watcher_group import WatcherGroup

if TYPE_CHECKING:
    from collections.abc import Generator, Iterator

    from actcd.core.mvcc.event import ManyEvents
    from actcd.core.mvcc.watch_streams import StreamId, Watcher

CHUNKS_PER_FRAGMENT: Final = 8
"""Encoded events are joined into chunks, between which fragments may end. At least this many fit into a fragment."""

Finished = dict["Watcher", list[bytes]]
"""The messages of each watcher; none if no event concerns it."""


class _Encoded:
    """The events of all watchers with the same range and variant."""

    __slots__ = ("chunks", "count")

    def __init__(self) -> None:
        self.chunks: list[bytes] = []
        self.count = 0


class LargeDelivery:
    """One revision on its way to *watchers*, which have received everything before it."""

    def __init__(
        self, revision: int, events: ManyEvents, watchers: list[Watcher], header: bytes, fragment_size_bytes: int
    ) -> None:
        self.revision = revision
        self._watchers = dict.fromkeys(watchers)
        """Those that are not removed yet."""
        self._header = header
        self._fragment_size_bytes = fragment_size_bytes
        self._encoded = {_kind_of(watcher): _Encoded() for watcher in watchers}
        self._steps = self._run(events)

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

    def _run(self, events: ManyEvents) -> Iterator[Finished]:
        ranges = WatcherGroup()
        streams: dict[StreamId, list[Watcher]] = {}
        for watcher in self._watchers:
            ranges.add(watcher)
            streams.setdefault(watcher.stream, []).append(watcher)
        for piece in events.pieces():
            for _, alike, fields in watcher_batches(ranges, [RevisionEvents(self.revision, piece)]):
                encoded = self._encoded[_kind_of(next(iter(alike)))]
                encoded.chunks += _chunks(fields, self._fragment_size_bytes // CHUNKS_PER_FRAGMENT)
                encoded.count += len(fields)
            yield {}
        for watchers in streams.values():
            finished: Finished = {}
            for watcher in watchers:
                finished[watcher] = yield from self._messages(watcher)
            yield {watcher: messages for watcher, messages in finished.items() if watcher in self._watchers}

    def _messages(self, watcher: Watcher) -> Generator[Finished, None, list[bytes]]:
        chunks = self._encoded[_kind_of(watcher)].chunks
        messages: list[bytes] = []
        if chunks and watcher.fragment:
            for fragment in fragments(self._header, watcher.id_field, chunks, self._fragment_size_bytes):
                messages.append(fragment)
                yield {}
        elif chunks:
            whole = BytesIO()  # a join would copy all chunks in one step
            whole.write(self._header + watcher.id_field)
            for chunk in chunks:
                whole.write(chunk)
                yield {}
            messages.append(whole.getvalue())
        return messages


def _kind_of(watcher: Watcher) -> tuple[bytes, bytes, int]:
    return watcher.key, watcher.range_end, watcher.variant


def _chunks(fields: list[bytes], size_bytes_max: int) -> list[bytes]:
    """Join *fields* into chunks that exceed the size only if they have a single field."""
    chunks: list[bytes] = []
    begin = size_bytes = 0
    for at, field in enumerate(fields):
        size_bytes += len(field)
        if size_bytes > size_bytes_max and at > begin:
            chunks.append(b"".join(fields[begin:at]))
            begin, size_bytes = at, len(field)
    chunks.append(b"".join(fields[begin:]))
    return chunks
