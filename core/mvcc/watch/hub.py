"""The watchers of one member: which events they receive, in which messages, and when.

A watcher is *synced* if it has received everything up to the hub's revision. It then receives each new revision
immediately. All others are *unsynced*, and read the history in rounds until they have caught up. For a slow stream,
only the position of each of its watchers is stored, so a stalled client needs no memory and delays no other. Large
messages take many rounds, during which their watchers are unsynced (core/mvcc/watch/large_delivery.py).

The hub does not depend on the transport or the store: it returns the bytes to send, and reads through a `EventHistory`.
Behaviour: section Watch of the etcd v3 API. The guarantees (ordered, unique, complete, atomic, resumable) are also
etcd's.
"""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.errors import Compacted
from actcd.core.mvcc.key_encoding import FROM_KEY
from actcd.core.mvcc.watch import messages as watch_messages
from actcd.core.mvcc.watch.event import ManyEvents
from actcd.core.mvcc.watch.large_delivery import LargeDelivery, encoded_batches
from actcd.core.mvcc.watch.replay import split_into_messages, watcher_batches
from actcd.core.mvcc.watch.streams import StreamBacklog, StreamId, Watcher, WatchStream, is_special, wants_prev_kv
from actcd.core.mvcc.watch.watcher_group import WatcherGroup

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from actcd.core.mvcc.watch.event import RevisionEvents
    from actcd.core.mvcc.watch.large_delivery import EncodedBatch
    from actcd.core.mvcc.watch.streams import EventHistory, WatchCreate

REVISIONS_PER_MESSAGE_MAX = 1000
"""Maximum number of revisions that one catch-up round reads, as in etcd."""

COPIED_BYTES_MAX = 32 << 20
"""Size of the messages that one call makes for watchers with equal events. Later rounds make the others."""

RANGE_IS_EMPTY = "mvcc: watcher range is empty"
DUPLICATE_ID = "mvcc: duplicate watch ID provided on the WatchStream"


class Frame(NamedTuple):
    """An encoded WatchResponse. All frames of a stream must be sent, in the order in which they were returned."""

    stream: StreamId
    message: bytes


class WatchHub:
    """Belongs to WatchActor. Methods return the frames to send, if any. Times are monotonic seconds.

    A `EventHistory` that is passed in must include all revisions that were notified before. It may be newer.
    """

    def __init__(self, *, header: Callable[[int], bytes], fragment_size_bytes: int, revision: int) -> None:
        """Start at the store's current *revision*.

        *header* returns the encoded header field of a response for a revision. Watchers that requested fragments
        receive messages of at least *fragment_size_bytes* in parts.
        """
        self._header = header
        self._fragment_size_bytes = fragment_size_bytes
        self._revision = revision
        self._current = revision  # the latest known revision: an EventHistory may be ahead of the notifications
        self._streams: dict[StreamId, WatchStream] = {}
        self._synced = WatcherGroup()
        self._synced_count = 0
        # without those of blocked streams; the first one is the next to catch up
        self._unsynced: dict[Watcher, None] = {}
        self._deliveries: dict[Watcher, LargeDelivery] = {}
        """Watchers that wait for large messages, oldest first. They are in no other set."""
        self._progress_wanted: dict[StreamId, int] = {}
        self._event_count = 0

    @property
    def revision(self) -> int:
        """The latest revision passed to notify() or restored()."""
        return self._revision

    @property
    def stream_count(self) -> int:
        """The number of open streams."""
        return len(self._streams)

    @property
    def watcher_count(self) -> int:
        """The number of watchers, including those of blocked streams."""
        return sum(len(watching.watchers) for watching in self._streams.values())

    @property
    def event_count(self) -> int:
        """The number of events sent. An event counts for each watcher that received it."""
        return self._event_count

    @property
    def synced_count(self) -> int:
        """The number of watchers that receive new events immediately."""
        return self._synced_count

    @property
    def unsynced_count(self) -> int:
        """The number of watchers that `catch_up` has to process now."""
        return len(self._unsynced) + len(self._deliveries)

    def backlogs(self) -> tuple[StreamBacklog, ...]:
        """Return the backlog of each stream that has watchers."""
        found: list[StreamBacklog] = []
        for stream, watching in self._streams.items():
            last, most = None, -1
            for watcher in watching.watchers.values():
                behind = 0 if watcher.synced else max(self._revision + 1 - watcher.next_revision, 0)
                if behind > most:
                    last, most = watcher, behind
            if last is not None:
                found.append(StreamBacklog(stream, len(watching.watchers), last.user or "", last.key, most))
        return tuple(found)

    def open_stream(self, stream: StreamId, *, now_s: float, progress_interval_s: float) -> None:
        """Open a stream. Watchers can be created and cancelled, and progress can be requested, only on open streams.

        Watchers with progress_notify receive a message at least about every *progress_interval_s*.
        """
        assert stream not in self._streams, stream
        self._streams[stream] = WatchStream(progress_interval_s, now_s + progress_interval_s)

    def close_stream(self, stream: StreamId) -> None:
        """Remove a stream and its watchers. An unknown stream has no effect."""
        closed = self._streams.pop(stream, None)
        self._progress_wanted.pop(stream, None)
        if closed is not None:
            for watcher in closed.watchers.values():
                self._end(watcher)

    def create(self, stream: StreamId, request: WatchCreate, history: EventHistory) -> list[Frame]:
        """Create a watcher, and return the response, which may be a rejection."""
        self._update_current(history)
        watching = self._streams[stream]
        key = request.key or b"\x00"
        if request.start_revision < 0:
            return self.refuse(stream, Compacted.text)
        if request.range_end and request.range_end != FROM_KEY and key >= request.range_end:
            return self.refuse(stream, RANGE_IS_EMPTY)
        if request.watch_id != 0 and watching.is_taken(request.watch_id):
            return self.refuse(stream, DUPLICATE_ID)
        next_revision = request.start_revision or self._current + 1
        watch_id = request.watch_id or watching.pick_id()
        watcher = Watcher(stream, watch_id, request, key=key, next_revision=next_revision)
        watching.watchers[watch_id] = watcher
        if not watching.blocked:
            self._enter(watcher)
        return [Frame(stream, watch_messages.created(self._header(self._current), watcher.id_field))]

    def refuse(self, stream: StreamId, reason: str) -> list[Frame]:
        """Reject a create request for *reason*, such as a missing permission."""
        return [Frame(stream, watch_messages.refused(self._header(self._current), reason))]

    def cancel(self, stream: StreamId, watch_id: int) -> list[Frame]:
        """Cancel a watcher, and confirm it, even if a compaction has already ended it.

        An unknown id gets no response.
        """
        watching = self._streams[stream]
        if not watching.is_taken(watch_id):
            return []
        watching.compacted.discard(watch_id)
        watcher = watching.watchers.pop(watch_id, None)
        if watcher is not None:
            self._end(watcher)
        id_field = watch_messages.watch_id_field(watch_id)
        return [Frame(stream, watch_messages.canceled(self._header(self._current), id_field))]

    def cancel_where(self, reason_for: Callable[[Watcher], str]) -> list[Frame]:
        """Cancel every watcher for which *reason_for* returns a reason, and notify its client. "" means no reason."""
        frames: list[Frame] = []
        for stream, watching in self._streams.items():
            for watcher in list(watching.watchers.values()):
                reason = reason_for(watcher)
                if reason:
                    del watching.watchers[watcher.watch_id]
                    self._end(watcher)
                    header = self._header(self._current)
                    frames.append(Frame(stream, watch_messages.canceled(header, watcher.id_field, reason)))
        return frames

    def notify(self, revisions: Sequence[RevisionEvents]) -> list[Frame]:
        """Send new revisions to the synced watchers, combined into one message for each unless it gets too large.

        Many small messages would overload slow clients. There must be no gap between revisions. Known ones are skipped.
        """
        frames: list[Frame] = []
        if revisions and revisions[0].revision <= self._revision:
            revisions = [revised for revised in revisions if revised.revision > self._revision]
        if revisions:
            assert revisions[0].revision == self._revision + 1, (revisions[0].revision, self._revision)
            if self._synced_count:
                self._tell_synced(revisions, frames)
            self._revision = revisions[-1].revision
        self._current = max(self._current, self._revision)
        if self._progress_wanted:
            self._answer_progress(frames)
        return frames

    def restored(self, revision: int) -> None:
        """Adopt the *revision* of a snapshot that has replaced the store.

        The changes in between are only in its history.
        """
        assert revision >= self._revision, (revision, self._revision)
        synced = self._synced_watchers()
        for watcher in synced:
            self._leave(watcher)
        self._revision = revision
        self._current = max(self._current, revision)
        for watcher in synced:
            self._enter(watcher)

    def blocked(self, stream: StreamId) -> None:
        """Send nothing more to this stream until it is `drained`. An unknown stream has no effect.

        Only large messages that are in progress are still sent. Otherwise a slow stream might never get them.
        """
        watching = self._streams.get(stream)
        if watching is not None and not watching.blocked:
            watching.blocked = True
            for watcher in watching.watchers.values():
                self._leave(watcher)

    def drained(self, stream: StreamId) -> None:
        """Resume a blocked stream, from the position of each of its watchers."""
        watching = self._streams.get(stream)
        if watching is not None and watching.blocked:
            watching.blocked = False
            for watcher in watching.watchers.values():
                if watcher not in self._deliveries:
                    self._enter(watcher)

    def catch_up(self, history: EventHistory, *, watchers_max: int) -> list[Frame]:
        """Run one round: read the history once, for the watcher that has waited longest and those close to it.

        At most *watchers_max* watchers are processed. Call it again while `unsynced_count` is not 0.
        """
        self._update_current(history)
        frames: list[Frame] = []
        if self._deliveries:
            self._continue_delivery(next(iter(self._deliveries.values())), frames)
        waiting = []
        for watcher in list(islice(self._unsynced, watchers_max)):
            if watcher.next_revision < history.compact_revision:
                frames.append(self._compacted(watcher, history.compact_revision))
            else:
                waiting.append(watcher)
        if waiting:
            self._replay(waiting, history, frames)
        return frames

    def request_progress(self, stream: StreamId, history: EventHistory) -> list[Frame]:
        """Respond to a progress request if all watchers of the stream are synced.

        Otherwise, or without watchers, do nothing.

        If *history* is ahead of the notifications, the response is sent when they have reached it.
        """
        self._update_current(history)
        self._progress_wanted[stream] = self._current
        frames: list[Frame] = []
        self._answer_progress(frames)
        return frames

    def tick(self, now_s: float) -> list[Frame]:
        """Send progress notifications to the watchers that requested them and received nothing for an interval."""
        frames: list[Frame] = []
        for stream, watching in self._streams.items():
            if watching.progress_due_s <= now_s:
                watching.progress_due_s = now_s + watching.progress_interval_s
                header = self._header(self._revision)
                for watcher in watching.watchers.values():
                    if watcher.quiet and self._is_at(watcher, self._revision):
                        frames.append(Frame(stream, watch_messages.progress(header, watcher.id_field)))
                    watcher.quiet = watcher.progress_notify
        return frames

    def _update_current(self, history: EventHistory) -> None:
        self._current = max(self._current, history.revision)

    def _enter(self, watcher: Watcher) -> None:
        """Add a watcher to the synced or unsynced ones, depending on its position. Its stream is not blocked."""
        if watcher.next_revision > self._revision:
            watcher.synced = True
            self._synced.add(watcher)
            self._synced_count += 1
        else:
            self._unsynced[watcher] = None

    def _leave(self, watcher: Watcher) -> None:
        """Remove a watcher from the synced or unsynced ones, but keep its position."""
        if watcher.synced:
            watcher.synced = False
            watcher.next_revision = max(watcher.next_revision, self._revision + 1)
            self._synced.remove(watcher)
            self._synced_count -= 1
        else:
            self._unsynced.pop(watcher, None)

    def _end(self, watcher: Watcher) -> None:
        self._leave(watcher)
        delivery = self._deliveries.pop(watcher, None)
        if delivery is not None:
            delivery.remove(watcher)

    def _tell_synced(self, revisions: Sequence[RevisionEvents], frames: list[Frame]) -> None:
        begin = 0
        for at in range(len(revisions)):
            events = revisions[at].events
            if isinstance(events, ManyEvents):
                if begin < at:
                    self._tell(self._synced, revisions[begin:at], frames)
                begin, revision = at + 1, revisions[at].revision
                concerned = [
                    watcher
                    for watcher in self._synced_watchers()
                    if watcher.next_revision <= revision and events.may_concern(watcher.key, watcher.range_end)
                ]
                if concerned:
                    self._begin_delivery(revision, encoded_batches(revision, events, concerned), concerned)
        if begin < len(revisions):
            self._tell(self._synced, revisions[begin:] if begin else revisions, frames)

    def _synced_watchers(self) -> list[Watcher]:
        return [each for watching in self._streams.values() for each in watching.watchers.values() if each.synced]

    def _begin_delivery(self, revision: int, batches: Iterable[EncodedBatch], watchers: list[Watcher]) -> None:
        delivery = LargeDelivery(revision, batches, watchers, self._header(revision), self._fragment_size_bytes)
        for watcher in watchers:
            self._leave(watcher)
            self._deliveries[watcher] = delivery

    def _continue_delivery(self, delivery: LargeDelivery, frames: list[Frame]) -> None:
        for watcher, messages in delivery.step().items():
            self._end(watcher)
            frames += [Frame(watcher.stream, message) for message in messages]
            self._event_count += delivery.events_count(watcher)
            watcher.quiet = watcher.quiet and not messages
            watcher.next_revision = delivery.revision + 1
            if not self._streams[watcher.stream].blocked:
                self._enter(watcher)

    def _tell(self, ranges: WatcherGroup, revisions: Sequence[RevisionEvents], frames: list[Frame]) -> None:
        """Send the events in *revisions* to the watchers in *ranges*.

        The header contains the last revision that a watcher has received completely, so clients may resume after it.
        """
        copied_bytes = 0
        for together in split_into_messages(revisions):
            header = self._header(together[-1].revision)
            deferred: list[tuple[list[Watcher], list[bytes]]] = []
            for variant, watchers, fields in watcher_batches(ranges, together):
                if len(watchers) > 1:
                    copied_bytes += sum(map(len, fields)) * len(watchers)
                    if copied_bytes > COPIED_BYTES_MAX:
                        deferred.append((list(watchers), fields))
                        continue
                self._event_count += len(fields) * len(watchers)
                if is_special(variant):
                    for watcher in watchers:
                        self._send(watcher, header, fields, frames)
                else:
                    body = b"".join(fields)
                    frames += [Frame(watcher.stream, header + watcher.id_field + body) for watcher in watchers]
            for receivers, fields in deferred:
                self._begin_delivery(together[-1].revision, [[(receivers, fields)]], receivers)
                if ranges is not self._synced:
                    for watcher in receivers:
                        ranges.remove(watcher)

    def _send(self, watcher: Watcher, header: bytes, fields: Sequence[bytes], frames: list[Frame]) -> None:
        """Send these events in one message, or in fragments if the watcher has requested them."""
        watcher.quiet = False
        message = header + watcher.id_field + b"".join(fields)
        if watcher.fragment and len(fields) > 1 and len(message) >= self._fragment_size_bytes:
            fragments = watch_messages.fragments(header, watcher.id_field, fields, self._fragment_size_bytes)
            frames += [Frame(watcher.stream, fragment) for fragment in fragments]
        else:
            frames.append(Frame(watcher.stream, message))

    def _compacted(self, watcher: Watcher, compact_revision: int) -> Frame:
        del self._unsynced[watcher]
        watching = self._streams[watcher.stream]
        del watching.watchers[watcher.watch_id]
        watching.compacted.add(watcher.watch_id)
        # Revision 0, because there is no revision from which the client could resume.
        message = watch_messages.compacted(self._header(0), watcher.id_field, compact_revision)
        return Frame(watcher.stream, message)

    def _replay(self, waiting: list[Watcher], history: EventHistory, frames: list[Frame]) -> None:
        start = waiting[0].next_revision
        near = [watcher for watcher in waiting if start <= watcher.next_revision < start + REVISIONS_PER_MESSAGE_MAX]
        want_prev = any(wants_prev_kv(watcher.variant) for watcher in near)
        ranges = WatcherGroup()
        for watcher in near:
            ranges.add(watcher)
        revisions = history.revised(start, REVISIONS_PER_MESSAGE_MAX, want_prev, ranges)
        # The result may be empty: a restored store may skip revisions.
        reached = revisions[-1].revision if revisions else history.revision
        if revisions and isinstance(events := revisions[0].events, ManyEvents):
            near = [watcher for watcher in near if watcher.next_revision <= reached]
            self._begin_delivery(reached, encoded_batches(reached, events, near), near)
            return
        near = [watcher for watcher in near if watcher.next_revision <= reached + 1]
        if revisions:
            self._tell(ranges, revisions, frames)
        for watcher in near:
            if watcher not in self._deliveries:
                del self._unsynced[watcher]
                watcher.next_revision = reached + 1
                self._enter(watcher)

    def _is_at(self, watcher: Watcher, revision: int) -> bool:
        """Whether the watcher has received everything up to *revision*, and does not start at a later one."""
        return watcher.synced and watcher.next_revision <= revision + 1 and watcher.start_revision <= revision

    def _answer_progress(self, frames: list[Frame]) -> None:
        no_id = watch_messages.watch_id_field(watch_messages.NO_WATCH_ID)
        for stream, revision in list(self._progress_wanted.items()):
            watchers = self._streams[stream].watchers.values()
            if not all(watcher.synced and watcher.start_revision <= revision for watcher in watchers):
                del self._progress_wanted[stream]
            elif self._revision >= revision:
                del self._progress_wanted[stream]
                if watchers:
                    frames.append(Frame(stream, watch_messages.progress(self._header(self._revision), no_id)))
