"""The buffer of changes between a watch and an archive. Pure: without clock, store and archive.

Changes arrive from a watch. They are cut into segments of whole revisions, which wait in compressed form until they are
in the archive. When there are too many of them, the watch has to end, and is resumed later from `next_revision`. So
nothing is left out, and memory is bounded, however long the archive cannot be reached.
"""

from __future__ import annotations

import io
from collections import deque
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.errors import BrokenTimeline
from actcd.archive.format.digests import window
from actcd.archive.format.layout import ClockJump, Compaction, LateChanges
from actcd.archive.format.segment_writer import SegmentWriter

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from actcd.archive.format.digests import Digests
    from actcd.archive.format.encryption import Recipients
    from actcd.archive.format.layout import Lease, Row, Stamp
    from actcd.archive.writing.events import Received

BUFFER_SIZE_BYTES_MAX = 64 << 20
"""Memory for changes that are not in the archive yet."""
SEGMENT_SIZE_BYTES_MAX = 16 << 20
"""Uncompressed. Larger amounts, as after an interruption, become several segments."""
_ROW_SIZE_BYTES = 200
"""Memory for a row besides its KeyValue."""
JUMP_MS = 1000
"""Smaller changes of the clock are usual, and are not recorded."""
_LEASES_MAX = 100_000
"""Number of leases that are remembered. Others are recorded again."""


class Now(NamedTuple):
    """The wall clock, which may jump, and the monotonic clock."""

    wall_ms: int
    monotonic_ms: int


class SteadyClock:
    """Times that never go backwards, from a clock that may be changed."""

    def __init__(self, last_ms: int = 0) -> None:
        """Continue after *last_ms*, the last time in the archive."""
        self.last_ms = last_ms
        self.jump_ms = 0
        """By how much the clock was changed since this was last set to 0."""
        self._offset_ms: int | None = None

    def read(self, now: Now) -> int:
        """Return the time in ms since 1970."""
        offset_ms = now.wall_ms - now.monotonic_ms
        before_ms = max(offset_ms, self.last_ms - now.monotonic_ms) if self._offset_ms is None else self._offset_ms
        jump_ms = offset_ms - before_ms
        self._offset_ms = offset_ms
        if abs(jump_ms) >= JUMP_MS:
            self.jump_ms += jump_ms
        self.last_ms = max(self.last_ms, now.wall_ms)
        return self.last_ms


class Cut(NamedTuple):
    """The changes of one segment."""

    first_revision: int
    last_revision: int
    time_ms: int
    """The time of the last revision."""
    rows: Sequence[Row]
    times: Sequence[tuple[int, int]]
    jumps: Sequence[ClockJump]
    late: Sequence[LateChanges]
    compactions: Sequence[Compaction]
    before: Digests
    """The digests of the revisions before `first_revision`."""
    stamp: Stamp

    def encode(self, leases: Iterable[Lease], recipients: Recipients | None = None) -> bytes:
        """Return the segment."""
        out = io.BytesIO()
        writer = SegmentWriter(out.write, compact_revision=0, first_revision=self.first_revision, recipients=recipients)
        writer.stamp = self.stamp
        writer.add_digests(self.before)
        writer.extend(self.rows)
        for revision, time_ms in self.times:
            writer.add_time(revision, time_ms)
        for jump in self.jumps:
            writer.add_clock_jump(jump)
        for late in self.late:
            writer.add_late(late)
        for compaction in self.compactions:
            writer.add_compaction(compaction)
        for lease in leases:
            writer.add_lease(lease)
        writer.finish(self.last_revision)
        return out.getvalue()


class _Segment(NamedTuple):
    """A segment that is not in the archive yet."""

    last_revision: int
    since_ms: int
    """Earlier segments contain all changes until this time."""
    size_bytes: int


class _Response(NamedTuple):
    """The changes in one response of the watch."""

    first_revision: int
    time_ms: int
    rows: list[Row]
    size_bytes: int
    jump: ClockJump | None
    late: LateChanges | None

    @property
    def last_revision(self) -> int:
        return self.rows[-1].revision

    @property
    def since_ms(self) -> int:
        """All changes until this time were received before."""
        return self.time_ms if self.late is None else self.late.since_ms


class Recorder:
    """The changes between a watch and an archive. Used by one thread at a time."""

    def __init__(self, archived_revision: int, digests: Digests, clock: SteadyClock, *, has_base: bool = True) -> None:
        """Continue after *archived_revision*, up to which the archive has these last *digests*.

        *has_base*: whether the archive has the state at this revision.
        """
        self.archived_revision = archived_revision
        """The last revision in the archive."""
        self.store_revision = archived_revision
        """The newest known revision of the store."""
        self.new_leases: dict[int, None] = {}
        """Leases of received changes whose TTL is not in the archive yet, in the order of their first use."""
        self.received_revision = archived_revision
        """The last revision that was received, or skipped."""
        self._cut_digests = digests
        """The digests of the last revisions up to the end of the last segment."""
        self._clock = clock
        self._responses: deque[_Response] = deque()
        self._buffered_bytes = 0
        self._parts_bytes = 0
        self._segments: deque[_Segment] = deque()
        self._compactions: list[Compaction] = []
        self._leases: set[int] = set()
        self._missed_revision = 0
        """Changes up to this revision were made before the watch began."""
        self._connected = False
        self._complete_ms = clock.last_ms
        """The last time at which no changes were missing."""
        self._baseless_ms = None if has_base else clock.last_ms
        """The time since which the archive needs a base at `_gap_revision` or later."""
        self._gap_revision = archived_revision
        self._base_revision = 0
        self._without_ttls: _Segment | None = None
        """The changes that lack TTLs. They count as lag, until a later segment or a base has these."""

    # -- the watch ---------------------------------------------------------------------------------------------------

    @property
    def next_revision(self) -> int:
        """The revision from which to watch."""
        return self.received_revision + 1

    @property
    def digests(self) -> Digests:
        """The digests of the last received revisions. A store must have the same ones before a watch is resumed."""
        rows = (row for response in reversed(self._responses) for row in reversed(response.rows))
        return window(self._cut_digests, rows, self.received_revision)

    @property
    def needs_base(self) -> bool:
        """Whether the archive lacks a base for the latest changes."""
        return self._baseless_ms is not None

    @property
    def is_full(self) -> bool:
        """Whether the watch has to end, until `has_room`."""
        return self._buffered_bytes >= BUFFER_SIZE_BYTES_MAX

    @property
    def has_room(self) -> bool:
        """Whether the watch can be resumed. Half of the buffer is free then, so that it does not end at once."""
        return self._buffered_bytes <= BUFFER_SIZE_BYTES_MAX // 2

    def connect(self, store_revision: int, now: Now) -> None:
        """Note that a watch has begun from `next_revision`, and the store is at *store_revision*."""
        time_ms = self._clock.read(now)
        self.store_revision = self._missed_revision = store_revision
        self._connected = True
        if self._is_complete or not self._complete_ms:
            self._complete_ms = time_ms
        if self._baseless_ms == 0:  # a new archive
            self._baseless_ms = time_ms

    def disconnect(self, now: Now) -> None:
        """Note that the watch has ended."""
        if self._is_complete:
            self._complete_ms = self._clock.read(now)
        self._connected = False

    def skip(self, compact_revision: int) -> None:
        """Continue after *compact_revision*, because the store has compacted changes that were not received."""
        self.received_revision = max(self.received_revision, compact_revision)
        self._gap_revision = self.received_revision
        if self._baseless_ms is None:
            self._baseless_ms = self._complete_ms

    def compacted(self, revision: int, compact_revision: int) -> None:
        """Note a compaction that was noticed at the store's *revision*. It goes into the next segment."""
        self._compactions.append(Compaction(max(revision, compact_revision), compact_revision))

    def take(self, received: Received, now: Now) -> None:
        """Take the whole revisions in a response. Raises BrokenTimeline unless they follow the last received one."""
        rows, size_bytes = received.rows, received.size_bytes + len(received.rows) * _ROW_SIZE_BYTES
        if rows and rows[0].revision > self.next_revision and not self.digests:
            self.skip(rows[0].revision - 1)  # older etcds drop a deletion at their compacted revision
        if rows and (rows[0].revision, rows[-1].revision) != (
            self.next_revision,
            self.received_revision + received.revision_count,
        ):
            raise BrokenTimeline(f"the revisions after {self.received_revision} do not follow each other in the watch")
        for lease in received.leases:
            self._note_lease(lease)
        time_ms = self._clock.read(now)
        first = self.received_revision + 1
        if rows:
            late = jump = None
            if first <= self._missed_revision:
                late = LateChanges(first, min(rows[-1].revision, self._missed_revision), self._complete_ms)
            if self._clock.jump_ms:
                jump = ClockJump(first, self._clock.jump_ms)
                self._clock.jump_ms = 0
            self._responses.append(_Response(first, time_ms, rows, size_bytes, jump, late))
            self._buffered_bytes += size_bytes
            self._parts_bytes += size_bytes
            self.received_revision = rows[-1].revision
        self.store_revision = max(self.store_revision, received.store_revision)
        if self._is_complete:
            self._complete_ms = time_ms

    @property
    def _is_complete(self) -> bool:
        return self._connected and self.received_revision >= self._missed_revision

    def _note_lease(self, lease: int) -> None:
        if lease and lease not in self._leases:
            if len(self._leases) >= _LEASES_MAX:
                self._leases.clear()
            self._leases.add(lease)
            self.new_leases[lease] = None

    # -- the archive -------------------------------------------------------------------------------------------------

    @property
    def has_changes(self) -> bool:
        """Whether there are changes for another segment."""
        return bool(self._responses)

    @property
    def has_segment(self) -> bool:
        """Whether the buffered changes fill a whole segment."""
        return self._parts_bytes >= SEGMENT_SIZE_BYTES_MAX

    @property
    def is_flushed(self) -> bool:
        """Whether all received changes are in the archive."""
        return not self._responses and not self._segments

    def cut(self, stamp: Stamp) -> Cut:
        """Return the changes of the next segment."""
        responses = [self._responses.popleft()]
        size_bytes = responses[0].size_bytes
        while (
            self._responses
            and size_bytes + self._responses[0].size_bytes <= SEGMENT_SIZE_BYTES_MAX
            and self._responses[0].first_revision == responses[-1].last_revision + 1
        ):
            responses.append(self._responses.popleft())
            size_bytes += responses[-1].size_bytes
        self._parts_bytes -= size_bytes
        self._segments.append(_Segment(responses[-1].last_revision, responses[0].since_ms, size_bytes))
        compactions, self._compactions = self._compactions, []
        rows = [row for response in responses for row in response.rows]
        before = window(self._cut_digests, (), responses[0].first_revision - 1)
        self._cut_digests = window(before, reversed(rows), responses[-1].last_revision)
        return Cut(
            responses[0].first_revision,
            responses[-1].last_revision,
            responses[-1].time_ms,
            rows,
            [(response.first_revision, response.time_ms) for response in responses],
            [response.jump for response in responses if response.jump is not None],
            [response.late for response in responses if response.late is not None],
            compactions,
            before,
            stamp,
        )

    def packed(self, last_revision: int, size_bytes: int, lacks_ttls: bool = False) -> None:
        """Note that the segment up to *last_revision* was compressed to this size, and whether TTLs are missing."""
        number = next(number for number, each in enumerate(self._segments) if each.last_revision == last_revision)
        self._buffered_bytes += size_bytes - self._segments[number].size_bytes
        self._segments[number] = self._segments[number]._replace(size_bytes=size_bytes)
        since_ms = (self._without_ttls or self._segments[number]).since_ms
        is_lacking = lacks_ttls and last_revision > self._base_revision
        self._without_ttls = _Segment(last_revision, since_ms, 0) if is_lacking else None

    def archived(self) -> None:
        """Note that the oldest segment is in the archive."""
        segment = self._segments.popleft()
        self.archived_revision = max(self.archived_revision, segment.last_revision)
        self._buffered_bytes -= segment.size_bytes

    def archived_base(self, revision: int) -> None:
        """Note that a base with the state at *revision* is in the archive."""
        self.archived_revision = max(self.archived_revision, revision)
        self._base_revision = revision
        if self._without_ttls is not None and revision >= self._without_ttls.last_revision:
            self._without_ttls = None
        if revision >= self._gap_revision:
            self._baseless_ms = None

    def time_ms(self, now: Now) -> int:
        """Return the archive's time in ms since 1970, which never goes backwards."""
        return self._clock.read(now)

    def lag_s(self, now: Now) -> float:
        """Return the age of the newest state that the archive has completely, as far as is known."""
        time_ms = self._clock.read(now)
        since_ms = [time_ms if self._is_complete else self._complete_ms]
        if self._baseless_ms is not None:
            since_ms.append(self._baseless_ms)
        if self._without_ttls is not None:
            since_ms.append(self._without_ttls.since_ms)
        if self._segments:
            since_ms.append(self._segments[0].since_ms)
        elif self._responses:
            since_ms.append(self._responses[0].since_ms)
        return (time_ms - min(since_ms)) / 1000

    @property
    def lag_revisions(self) -> int:
        """The number of known revisions that are not in the archive."""
        return max(self.store_revision - self.archived_revision, 0)
