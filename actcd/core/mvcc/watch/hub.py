"""The watchers of one member: which events they receive, in which messages, and when.

A watcher is *synced* if it has received everything up to the hub's revision. It then receives each new revision
immediately. All others are *unsynced*, and read the history in rounds until they have caught up. While a stream is
blocked, or a large revision is encoded, the messages of synced watchers are *held*. A watcher with too many of them
becomes unsynced, and only its position is stored, so a stalled client needs little memory and delays no other.

A large revision is matched in steps, and no watcher is visited when it arrives. A synced watcher *awaits* it as long as
the revision's keys may concern it, and its position is not past that revision.

The hub does not depend on the transport or the store: it returns the bytes to send, and reads through a `EventHistory`.
Behaviour: section Watch of the etcd v3 API. The guarantees (ordered, unique, complete, atomic, resumable) are also
etcd's.
"""

from __future__ import annotations

from collections import deque
from itertools import islice
from math import inf
from typing import TYPE_CHECKING, Final

from actcd.core.errors import Compacted
from actcd.core.mvcc.key_encoding import FROM_KEY
from actcd.core.mvcc.watch import budget
from actcd.core.mvcc.watch import messages as watch_messages
from actcd.core.mvcc.watch.budget import STREAM_BYTES_MAX, budget_bytes
from actcd.core.mvcc.watch.event import ManyEvents
from actcd.core.mvcc.watch.frames import Body, Frame, fragments
from actcd.core.mvcc.watch.held import HeldMessage, HeldMessages
from actcd.core.mvcc.watch.large_delivery import LargeDelivery
from actcd.core.mvcc.watch.replay import split_into_messages, watcher_batches
from actcd.core.mvcc.watch.streams import StreamBacklog, StreamId, Watcher, WatchStream, wants_prev_kv
from actcd.core.mvcc.watch.unsynced import UnsyncedWatchers
from actcd.core.mvcc.watch.watcher_group import WatcherGroup
from actcd.core.tuples import make_tuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from actcd.core.mvcc.watch.event import RevisionEvents
    from actcd.core.mvcc.watch.streams import EventHistory, WatchCreate

REVISIONS_PER_MESSAGE_MAX = 1000
"""Maximum number of revisions that one catch-up round reads, as in etcd."""

JOINED_BYTES_MAX: Final = 1 << 20
"""Size of the bodies that one call joins into single pieces, which are faster to send to many watchers."""

REPLAY_JOINED_BYTES_MAX: Final = 2048
"""Size of such a piece for each of its watchers, if they catch up. Each position gets a copy, which a stalled stream
keeps in memory, so larger bodies share their events instead."""

RANGE_IS_EMPTY = "mvcc: watcher range is empty"
DUPLICATE_ID = "mvcc: duplicate watch ID provided on the WatchStream"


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
        self._unsynced = UnsyncedWatchers()
        """Without those that wait in their stream."""
        self._blocked: set[StreamId] = set()
        self._held = HeldMessages()
        self._deliveries: deque[LargeDelivery] = deque()
        self._delivery_steps: Iterator[Sequence[Watcher]] | None = None
        """The steps of the first delivery, once it has begun."""
        self._due: dict[Watcher, None] = {}
        """The rest of a crowd that was too large for `_resume_all`. Each round resumes some."""
        self._progress_wanted: dict[StreamId, int] = {}
        self.progress_due_s = inf
        """No stream needs a progress notification before this time."""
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
        return self._synced_count - len([watcher for watcher in self._held.of if watcher.synced])

    @property
    def unsynced_count(self) -> int:
        """The number of watchers and large revisions that `catch_up` has to process now."""
        return len(self._unsynced.watchers) + len(self._deliveries) + len(self._due)

    def backlogs(self) -> tuple[StreamBacklog, ...]:
        """Return the backlog of each stream that has watchers."""
        found: list[StreamBacklog] = []
        for stream, watching in self._streams.items():
            last, most = None, -1
            for watcher in watching.watchers.values():
                behind = 0 if watcher.synced else max(self._revision + 1 - watcher.next_revision, 0)
                if watcher in self._held.of:
                    behind = max(self._revision + 1 - self._held.of[watcher][0].body.first_revision, 0)
                if behind > most:
                    last, most = watcher, behind
            if last is not None and not watching.is_closed:
                found.append(StreamBacklog(stream, len(watching.watchers), last.user or "", last.key, most))
        return tuple(found)

    def open_stream(self, stream: StreamId, *, now_s: float, progress_interval_s: float) -> None:
        """Open a stream. Watchers can be created and cancelled, and progress can be requested, only on open streams.

        Watchers with progress_notify receive a message at least about every *progress_interval_s*.
        """
        assert stream not in self._streams, stream
        self._streams[stream] = WatchStream(progress_interval_s, now_s + progress_interval_s)
        self.progress_due_s = min(self.progress_due_s, now_s + progress_interval_s)

    def close_stream(self, stream: StreamId) -> None:
        """Remove a stream and its watchers; `catch_up` continues if they are many. An unknown stream has no effect."""
        watching = self._streams.get(stream)
        if watching is not None:
            watching.is_closed = True
            self._blocked.add(stream)
            self._progress_wanted.pop(stream, None)
            self._resume_all(watching.watchers.values(), [])
            self._forget_if_empty(stream, watching)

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
        self._enter(watcher)
        return [Frame(stream, watch_messages.created(self._header(self._current), watcher.id_field), [])]

    def refuse(self, stream: StreamId, reason: str) -> list[Frame]:
        """Reject a create request for *reason*, such as a missing permission."""
        return [Frame(stream, watch_messages.refused(self._header(self._current), reason), [])]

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
        return [Frame(stream, watch_messages.canceled(self._header(self._current), id_field), [])]

    def cancel_where(self, users: set[str] | None, reason_for: Callable[[Watcher], str]) -> list[Frame]:
        """Cancel each watcher of *users* (None: all) for which *reason_for* returns a reason, and notify its client."""
        frames: list[Frame] = []
        for stream, watching in self._streams.items():
            if watching.is_closed:
                continue
            for watcher in [each for each in watching.watchers.values() if users is None or each.user in users]:
                reason = reason_for(watcher)
                if reason:
                    del watching.watchers[watcher.watch_id]
                    self._end(watcher)
                    header = self._header(self._current)
                    frames.append(Frame(stream, watch_messages.canceled(header, watcher.id_field, reason), []))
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
            self._revision = revisions[-1].revision
            if self._synced_count:
                self._tell_synced(revisions, frames)
        self._current = max(self._current, self._revision)
        if self._progress_wanted:
            self._answer_progress(frames)
        return frames

    def restored(self, revision: int) -> None:
        """Adopt the *revision* of a snapshot that has replaced the store.

        The changes in between are only in its history.
        """
        assert revision >= self._revision, (revision, self._revision)
        synced = [each for watching in self._streams.values() for each in watching.watchers.values() if each.synced]
        for watcher in synced:
            self._leave(watcher)
        self._revision = revision
        self._current = max(self._current, revision)
        for watcher in synced:
            self._enter(watcher)

    def blocked(self, stream: StreamId) -> None:
        """Send no events to this stream until it is `drained`. An unknown stream has no effect."""
        if stream in self._streams:
            self._blocked.add(stream)

    def drained(self, stream: StreamId) -> list[Frame]:
        """Resume a blocked stream, from the position of each of its watchers; `catch_up` continues if they are many."""
        frames: list[Frame] = []
        if stream in self._blocked and not self._streams[stream].is_closed:
            self._blocked.remove(stream)
            self._resume_all(self._streams[stream].waiting, frames)
        return frames

    def catch_up(self, history: EventHistory, *, watchers_max: int, served: list[Watcher] | None = None) -> list[Frame]:
        """Run one round: a step of the oldest large revision and of any crowd, and one read of the history.

        About *watchers_max* watchers at most become synced or end. Call it again while `unsynced_count` is not 0.
        The watchers of the round are appended to *served*.
        """
        self._update_current(history)
        frames: list[Frame] = []
        served = [] if served is None else served
        for watcher in list(islice(self._due, budget.WATCHERS_PER_STEP)):
            del self._due[watcher]
            self._resume(watcher, frames)
        if self._deliveries:
            served += (self._deliveries[0].readers or self._deliveries[0].payers)[:watchers_max]
            self._continue_delivery(frames)
        if not self._unsynced.watchers:
            return frames
        readers: list[Watcher] = []
        removed_count = 0
        for watcher in self._unsynced.next_round(REVISIONS_PER_MESSAGE_MAX):
            if watcher.stream not in self._blocked and watcher.next_revision >= history.compact_revision:
                readers.append(watcher)
            elif removed_count < watchers_max:
                removed_count += 1
                if watcher.stream in self._blocked:
                    self._move(watcher, watcher.next_revision)
                else:
                    frames.append(self._compacted(watcher, history.compact_revision))
        if readers:
            served += readers
            self._replay(readers, history, watchers_max, frames)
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
        if now_s < self.progress_due_s:
            return frames
        self.progress_due_s = inf
        for stream, watching in self._streams.items():
            if watching.progress_due_s <= now_s and stream not in self._blocked:
                watching.progress_due_s = now_s + watching.progress_interval_s
                header = self._header(self._revision)
                for watcher in watching.watchers.values():
                    if watcher.quiet and self._is_at(watcher, self._revision):
                        frames.append(Frame(stream, watch_messages.progress(header, watcher.id_field), []))
                    watcher.quiet = watcher.progress_notify
            self.progress_due_s = min(self.progress_due_s, watching.progress_due_s)
        return frames

    def _update_current(self, history: EventHistory) -> None:
        self._current = max(self._current, history.revision)

    def _awaited(self, watcher: Watcher) -> int:
        """Return the first large revision that a synced watcher awaits, or 0."""
        if watcher.synced and self._deliveries:
            for each in self._deliveries:
                is_new = not each.readers and each.revision >= watcher.next_revision
                if is_new and each.events.may_concern(watcher.key, watcher.range_end):
                    return each.revision
        return 0

    def _is_delayed(self, watcher: Watcher) -> bool:
        return watcher in self._held.of or self._awaited(watcher) > 0

    def _must_wait(self, watcher: Watcher) -> bool:
        return watcher.stream in self._blocked or self._is_delayed(watcher)

    def _enter(self, watcher: Watcher) -> None:
        """Add a watcher to the synced, waiting or unsynced ones."""
        if watcher.next_revision > self._revision:
            watcher.synced = True
            self._synced.add(watcher)
            self._synced_count += 1
        elif self._must_wait(watcher):
            self._streams[watcher.stream].waiting[watcher] = None
        else:
            self._streams[watcher.stream].waiting.pop(watcher, None)
            self._unsynced.add(watcher)

    def _leave(self, watcher: Watcher) -> None:
        """Remove a watcher from the synced or unsynced ones, but keep its position.

        It will read an awaited revision from the history, because the matching no longer finds its range.
        """
        if watcher.synced:
            watcher.next_revision = self._awaited(watcher) or max(watcher.next_revision, self._revision + 1)
            watcher.synced = False
            self._held.drop(watcher, watcher.next_revision)
            self._synced.remove(watcher)
            self._synced_count -= 1
        else:
            self._unsynced.discard(watcher)

    def _move(self, watcher: Watcher, next_revision: int) -> None:
        self._leave(watcher)
        watcher.next_revision = next_revision
        self._enter(watcher)

    def _end(self, watcher: Watcher) -> None:
        self._leave(watcher)
        self._held.drop(watcher)
        self._streams[watcher.stream].waiting.pop(watcher, None)

    def _hold(self, watcher: Watcher, message: HeldMessage) -> None:
        self._streams[watcher.stream].waiting[watcher] = None
        self._held.add(watcher, message)
        self._trim(watcher)

    def _trim(self, watcher: Watcher) -> None:
        """Let a waiting watcher with too many held messages read them from the history instead."""
        revision = self._held.trim(watcher)
        if revision:
            self._leave(watcher)
            self._move(watcher, min(revision, watcher.next_revision))

    def _resume_all(self, watchers: Iterable[Watcher], frames: list[Frame]) -> None:
        listed = list(watchers)
        self._due.update(dict.fromkeys(listed[budget.WATCHERS_PER_STEP :]))
        for watcher in listed[: budget.WATCHERS_PER_STEP]:
            self._resume(watcher, frames)

    def _resume(self, watcher: Watcher, frames: list[Frame]) -> None:
        """Send the held messages that need not wait any longer, or remove the watcher if its stream is closed."""
        watching = self._streams.get(watcher.stream)
        if watching is None:
            return
        if watching.is_closed:
            self._end(watcher)
            if watching.watchers.get(watcher.watch_id) is watcher:
                del watching.watchers[watcher.watch_id]
            self._forget_if_empty(watcher.stream, watching)
        elif watcher in watching.waiting and watcher.stream not in self._blocked:
            for message in self._held.take(watcher, self._awaited(watcher)):
                self._send(watcher, message.header, message.body, frames)
            if watcher not in self._held.of:
                del watching.waiting[watcher]
                if not watcher.synced:
                    self._enter(watcher)

    def _forget_if_empty(self, stream: StreamId, watching: WatchStream) -> None:
        if not watching.watchers:
            self._streams.pop(stream, None)
            self._blocked.discard(stream)

    def _tell_synced(self, revisions: Sequence[RevisionEvents], frames: list[Frame]) -> None:
        begin = 0
        for at in range(len(revisions)):
            events = revisions[at].events
            if isinstance(events, ManyEvents):
                if begin < at:
                    self._tell(self._synced, revisions[begin:at], frames)
                begin = at + 1
                delivery = LargeDelivery(revisions[at].revision, events, self._synced, self._fragment_size_bytes)
                delivery.blocked = self._blocked.copy()
                self._deliveries.append(delivery)
        if begin < len(revisions):
            self._tell(self._synced, revisions[begin:] if begin else revisions, frames)

    def _park(self, readers: list[Watcher], revision: int, events: ManyEvents, has_prev: bool) -> None:
        """Let *readers* wait for a large revision. They share a delivery with earlier ones, unless it has begun."""
        for watcher in readers:
            self._unsynced.park(watcher)
        for each in islice(self._deliveries, 0 if self._delivery_steps is None else 1, None):
            if each.readers and (each.revision, each.has_prev) == (revision, has_prev):
                each.readers += readers
                return
        delivery = LargeDelivery(revision, events, self._unsynced.ranges, self._fragment_size_bytes)
        delivery.readers, delivery.has_prev = readers, has_prev
        self._deliveries.append(delivery)

    def _continue_delivery(self, frames: list[Frame]) -> None:
        delivery = self._deliveries[0]
        self._delivery_steps = self._delivery_steps or delivery.steps()
        watchers = next(self._delivery_steps, None)
        if watchers is None:
            self._deliveries.popleft()
            self._delivery_steps = None
            self._resume_all(self._held.of, frames)  # watchers that awaited it without getting an event
            return
        revision, header = delivery.revision, self._header(delivery.revision)
        for watcher in watchers:  # some have ended, or have arrived after the revision
            is_present = watcher in self._unsynced.parked if delivery.readers else watcher.synced
            if not is_present or watcher.next_revision > revision:
                continue
            body = delivery.body_of(watcher)
            if body is not None:
                self._streams[watcher.stream].waiting[watcher] = None
                self._held.insert(watcher, HeldMessage(header, body, watcher.stream not in delivery.blocked))
            if delivery.readers:
                self._move(watcher, revision + 1)
            else:
                watcher.next_revision = revision + 1
            self._resume(watcher, frames)
            self._trim(watcher)

    def _tell(
        self,
        ranges: WatcherGroup,
        revisions: Sequence[RevisionEvents],
        frames: list[Frame],
        among: set[Watcher] | None = None,
    ) -> None:
        """Send the events in *revisions* to the watchers in *ranges*, or only to those *among* them.

        The header contains the last revision that a watcher has received completely, so clients may resume after it.
        """
        joined_bytes, may_wait = 0, bool(self._blocked or self._held.of or self._deliveries)
        for together in split_into_messages(revisions):
            header = self._header(together[-1].revision)
            for watchers, body in watcher_batches(ranges, together, among):
                is_cheap = among is None or body.size_bytes <= REPLAY_JOINED_BYTES_MAX * len(watchers)
                if len(watchers) > 1 and is_cheap and joined_bytes < JOINED_BYTES_MAX and not watchers[0].fragment:
                    joined_bytes += body.size_bytes
                    body.pieces = [b"".join(body.pieces)]
                for watcher in watchers:
                    if may_wait and self._must_wait(watcher):
                        self._hold(watcher, HeldMessage(header, body, False))
                    else:
                        self._send(watcher, header, body, frames)

    def _send(self, watcher: Watcher, header: bytes, body: Body, frames: list[Frame]) -> None:
        """Send these events in one message, or in fragments if the watcher has requested them."""
        watcher.quiet = False
        self._event_count += body.events_count
        watcher.sent_bytes += body.size_bytes
        frame = make_tuple(Frame, (watcher.stream, header + watcher.id_field, body.pieces))
        if watcher.fragment:
            frames.extend(fragments(frame, self._fragment_size_bytes))
        else:
            frames.append(frame)

    def _compacted(self, watcher: Watcher, compact_revision: int) -> Frame:
        self._end(watcher)
        watching = self._streams[watcher.stream]
        del watching.watchers[watcher.watch_id]
        watching.compacted.add(watcher.watch_id)
        # Revision 0, because there is no revision from which the client could resume.
        message = watch_messages.compacted(self._header(0), watcher.id_field, compact_revision)
        return Frame(watcher.stream, message, [])

    def _replay(self, readers: list[Watcher], history: EventHistory, watchers_max: int, frames: list[Frame]) -> None:
        start = min([watcher.next_revision for watcher in readers])
        want_prev = any(wants_prev_kv(watcher.variant) for watcher in readers)
        ranges, size_bytes = self._unsynced.ranges, STREAM_BYTES_MAX
        if self._blocked:  # these readers may stall, too
            sent_bytes: dict[StreamId, int] = {}
            for watcher in readers:
                sent_bytes[watcher.stream] = sent_bytes.get(watcher.stream, 0) + watcher.sent_bytes
            size_bytes = min(size_bytes, sum([budget_bytes(each) for each in sent_bytes.values()]))
        revisions = history.revised(start, REVISIONS_PER_MESSAGE_MAX, want_prev, ranges, size_bytes)
        # The result may be empty: a restored store may skip revisions.
        reached = revisions[-1].revision if revisions else history.revision
        readers = [watcher for watcher in readers if watcher.next_revision <= reached]
        if revisions and isinstance(events := revisions[0].events, ManyEvents):
            self._park(readers, reached, events, want_prev)
            return
        if reached >= self._revision:
            readers = readers[:watchers_max]
        if revisions:
            self._tell(ranges, revisions, frames, set(readers))
        for watcher in readers:
            if reached >= self._revision:
                self._move(watcher, reached + 1)
            else:
                watcher.next_revision = reached + 1

    def _is_up_to_date(self, watcher: Watcher) -> bool:
        return watcher.synced and not self._is_delayed(watcher)

    def _is_at(self, watcher: Watcher, revision: int) -> bool:
        """Whether the watcher has received everything up to *revision*, and does not start at a later one."""
        return (
            self._is_up_to_date(watcher)
            and watcher.next_revision <= revision + 1
            and watcher.start_revision <= revision
        )

    def _answer_progress(self, frames: list[Frame]) -> None:
        no_id = watch_messages.watch_id_field(watch_messages.NO_WATCH_ID)
        for stream, revision in list(self._progress_wanted.items()):
            watchers = self._streams[stream].watchers.values()
            if not all(self._is_up_to_date(watcher) and watcher.start_revision <= revision for watcher in watchers):
                del self._progress_wanted[stream]
            elif self._revision >= revision:
                del self._progress_wanted[stream]
                if watchers:
                    frames.append(Frame(stream, watch_messages.progress(self._header(self._revision), no_id), []))
