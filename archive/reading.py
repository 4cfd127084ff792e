"""Reads of an archive: the state of keys at any moment, their history, and differences between two moments.

Only the segments of the requested revisions are opened, and only their blocks with the requested keys are read.
"""

from __future__ import annotations

from bisect import bisect_right
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias, TypeVar

from actcd.archive.catalog import BASE, Catalog, Entry, NotCovered, Timeline
from actcd.archive.errors import ArchiveError, DamagedSegment
from actcd.archive.moments import milliseconds, read_moment, show_moment
from actcd.archive.objects import Objects, open_objects
from actcd.archive.state import State
from actcd.client.items import Item, Text, encode
from actcd.core.mvcc.record import decode_kv

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from actcd.archive.layout import Row
    from actcd.archive.segment import Segment

T = TypeVar("T")

_SEGMENTS_OPEN_MAX: Final = 256
_REQUESTS_MAX: Final = 16
"""Segments that are read at the same time: a bucket needs tens of milliseconds for each request."""


class Change(NamedTuple):
    """One change of one key: the key after it. A deleted key has an empty value."""

    key: str
    value: bytes
    revision: int
    create_revision: int
    version: int
    lease: int
    is_delete: bool
    time: datetime | None
    """When the change was archived, less than a second after it was made; None if the archive began later."""

    @property
    def text(self) -> str:
        """The new value as text; UnicodeDecodeError if it is none."""
        return self.value.decode()


class Difference(NamedTuple):
    """A key that differs between two moments. None: it did not exist."""

    key: str
    before: Item | None
    after: Item | None


class Point(NamedTuple):
    """A state in the archive."""

    timeline: int
    revision: int
    time_ms: int
    """When the revision was made, in ms since 1970; 0 if the archive began later."""
    unsure_until: int = 0
    """If the archive was interrupted at the requested time: the last revision that may have been made by then."""
    requested_ms: int = 0
    """The requested time, if users or roles were archived again after it at the same revision; otherwise 0."""
    clock_jump_ms: int = 0
    """If the writer's clock jumped right after this state, which was found by its time: by how much."""


class Span(NamedTuple):
    """A range of restorable revisions without a gap."""

    timeline: int
    first_revision: int
    last_revision: int
    first_time: datetime
    last_time: datetime
    base_count: int
    """Number of whole states, from which a restore starts."""
    size_bytes: int


Moment: TypeAlias = int | str | datetime | Point
"""A revision, a time such as "2026-12-23 10:15" or "10 minutes ago", a date, or a state that was found before."""


class Archive:
    """An archive in a folder or bucket, as it was when this object was created. Can be used by several threads.

    Errors are ArchiveErrors, whose texts name the cause. Without *timeline*, a moment belongs to the newest timeline
    that had begun by then. A new one begins when a cluster was restored to an earlier state.
    """

    def __init__(self, url: str | Objects, *, timeline: int = 0, options: Mapping[str, str] | None = None) -> None:
        """List the objects at *url*: a folder, `s3://bucket/prefix`, `gs://` or `az://`.

        *options* are those of the library obstore, such as `endpoint` and `region`. Others come from the environment.
        """
        self.objects = url if isinstance(url, Objects) else open_objects(url, options=options)
        self.catalog = Catalog.of(self.objects.list())
        self.timelines = tuple(each for each in self.catalog.timelines if each.bases and timeline in {0, each.number})
        if not self.timelines:
            what = f"no timeline {timeline}" if timeline and self.catalog.timelines else "no archive with a base"
            raise ArchiveError(f"{self.objects.url} contains {what}")
        self._open = lru_cache(_SEGMENTS_OPEN_MAX)(lambda entry: self.objects.segment(entry.path, entry.size_bytes))

    # -- keys --------------------------------------------------------------------------------------------------------

    def get(self, key: Text, at: Moment | None = None) -> Item | None:
        """Return *key* at a moment (by default, the last one); None if it did not exist."""
        point = self.point(at)
        cover = self.timeline(point.timeline).cover(point.revision)
        for entry in (*reversed(cover.changes), cover.base):
            rows = [row for row in self._open(entry).rows_of(encode(key)) if row.revision <= point.revision]
            if rows:
                return None if rows[-1].tombstone else item_of(rows[-1])
        return None

    def range(self, prefix: Text = "", at: Moment | None = None) -> list[Item]:
        """Return all keys that begin with *prefix* at a moment, in their order."""
        found = self._live(self.point(at), encode(prefix))
        return [item_of(found[key]) for key in sorted(found)]

    def history(self, key: Text) -> Iterator[Change]:
        """Yield the changes of *key* in the newest timeline, oldest first. Compactions remove nothing from it."""
        timeline, name = self.timelines[-1], encode(key)
        after = 0
        covering = unbroken(timeline)
        for entry, (segment, rows) in zip(
            covering, self._each(covering, lambda segment: (segment, list(segment.rows_of(name)))), strict=True
        ):
            times = segment.times if rows else ()
            for row in rows:
                if row.revision > after:
                    yield change_of(row, time_in(times, row.revision))
            after = entry.last_revision

    def history_before(self, key: Text, revision: int = 0) -> Iterator[Change]:
        """Yield the changes of *key* before *revision* (0: all), newest first. Segments are read only when needed."""
        covering = unbroken(self.timelines[-1])
        for number in reversed(range(len(covering))):
            after = covering[number - 1].last_revision if number else 0
            if 0 < revision <= after + 1:
                continue
            segment = self._open(covering[number])
            rows = [
                row for row in segment.rows_of(encode(key)) if after < row.revision and not 0 < revision <= row.revision
            ]
            times = segment.times if rows else ()
            for row in reversed(rows):
                yield change_of(row, time_in(times, row.revision))

    def diff(self, start: Moment, end: Moment | None = None, prefix: Text = "") -> list[Difference]:
        """Return the keys below *prefix* that differ between two moments, in their order."""
        first, last, name = self.point(start), self.point(end), encode(prefix)
        before, after = self._live(first, name), self._live(last, name)
        return [
            Difference(
                key.decode("utf-8", "surrogateescape"),
                item_of(before[key]) if key in before else None,
                item_of(after[key]) if key in after else None,
            )
            for key in sorted(before.keys() | after.keys())
            if before.get(key) != after.get(key)
        ]

    def _live(self, point: Point, prefix: bytes) -> dict[bytes, Row]:
        """Return the last put of each key with *prefix* that was not deleted at *point*."""
        cover = self.timeline(point.timeline).cover(point.revision)
        live: dict[bytes, Row] = {}
        for rows in self._each(
            (cover.base, *cover.changes),
            lambda segment: [row for row in segment.rows_with_prefix(prefix) if row.revision <= point.revision],
        ):
            for row in rows:
                if row.tombstone:
                    live.pop(row.key, None)
                else:
                    live[row.key] = row
        return live

    def _each(self, entries: Sequence[Entry], read: Callable[[Segment], T]) -> Iterator[T]:
        """Yield the result of *read* for each segment, in order."""
        if len(entries) == 1:
            yield read(self._open(entries[0]))
            return
        with ThreadPoolExecutor(_REQUESTS_MAX) as pool:
            yield from pool.map(lambda entry: read(self._open(entry)), entries)

    # -- moments -----------------------------------------------------------------------------------------------------

    def timeline(self, number: int) -> Timeline:
        """Return a timeline by its number."""
        return next(each for each in self.timelines if each.number == number)

    def point(self, at: Moment | None = None) -> Point:
        """Return the state at a moment. Raises NotCovered if the archive does not contain it."""
        if isinstance(at, Point):
            return at
        if at is None:
            timeline = self.timelines[-1]
            revision = timeline.latest()
            if any(each.last_revision > revision for each in timeline.changes):
                *_, fault = missing(timeline)
                raise NotCovered(
                    f"{fault}. The last state before them is revision {revision}: use --revision {revision}"
                )
            return self._point(timeline, revision)
        if isinstance(at, int):
            holding = [each for each in self.timelines if any(first <= at <= last for first, last in each.spans)]
            timeline = holding[-1] if holding else self.timelines[-1]
            return self._point(timeline, at)
        now = datetime.now(UTC).astimezone()
        time_ms = read_moment(at, now) if isinstance(at, str) else milliseconds(at)
        begun = [each for each in self.timelines if each.bases[0].time_ms <= time_ms]
        if not begun:
            began = show_moment(self.timelines[0].bases[0].time_ms)
            raise NotCovered(f"{show_moment(time_ms)} is before the first archived moment, {began}")
        if time_ms > milliseconds(now):
            raise NotCovered(f"{show_moment(time_ms)} is in the future")
        return self._point_at(begun[-1], time_ms)

    def _point_at(self, timeline: Timeline, time_ms: int) -> Point:
        try:
            revision = timeline.at(time_ms, lambda path: self.objects.segment(path).times)
        except DamagedSegment as error:
            last = max(each.last_revision for each in (*timeline.bases, *timeline.changes) if each.time_ms <= time_ms)
            raise DamagedSegment(
                f"{error}; the last state before that is revision {last}: use --revision {last}"
            ) from error
        point = self._point(timeline, revision)
        if timeline.auth_at(revision, time_ms) != timeline.auth_at(revision):
            point = point._replace(requested_ms=time_ms)
        following = [each for each in timeline.changes if each.first_revision <= revision + 1 <= each.last_revision]
        if not following:
            return point
        try:
            segment = self._open(following[0])
        except DamagedSegment:  # it would only add notes
            return point
        late = [
            each.last_revision for each in segment.late if each.last_revision > revision and each.since_ms <= time_ms
        ]
        jump_ms = sum(each.jump_ms for each in segment.clock_jumps if each.revision == revision + 1)
        return point._replace(unsure_until=max(late, default=0), clock_jump_ms=jump_ms)

    def spans(self) -> list[Span]:
        """Return the ranges of revisions without gaps, the oldest first."""
        found = []
        for timeline in self.timelines:
            for first, last in timeline.spans:
                inside = [each for each in (*timeline.bases, *timeline.changes) if first <= each.last_revision <= last]
                bases = [each for each in inside if each.kind == BASE]
                began = date_of(self.time_ms(timeline, first) or bases[0].time_ms)
                ended = date_of(max(each.time_ms for each in inside))
                size_bytes = sum(each.size_bytes for each in inside)
                found.append(Span(timeline.number, first, last, began, ended, len(bases), size_bytes))
        return found

    def _point(self, timeline: Timeline, revision: int) -> Point:
        try:
            timeline.cover(revision)
        except NotCovered as error:
            raise NotCovered("; ".join((str(error), *missing(timeline)))) from error
        return Point(timeline.number, revision, self.time_ms(timeline, revision))

    def time_ms(self, timeline: Timeline, revision: int) -> int:
        """Return when *revision* was made, in ms since 1970; 0 if that is unknown."""
        for entry in (*timeline.changes, *timeline.bases):
            if entry.last_revision == revision:
                return entry.time_ms
        for entry in timeline.changes:
            if entry.first_revision <= revision <= entry.last_revision:
                with suppress(DamagedSegment):  # reported when its rows are read
                    return time_in(self._open(entry).times, revision) or 0
        return 0

    def state(self, point: Point) -> State:
        """Open the segments of the state at *point*."""
        cover = self.timeline(point.timeline).cover(point.revision)
        return State(point.revision, self._open(cover.base), [self._open(entry) for entry in cover.changes])


def missing(timeline: Timeline) -> Iterator[str]:
    """Describe missing revisions before segments of changes, which are useless without them."""
    after = 0
    for entry in sorted((*timeline.bases, *timeline.changes)):
        is_useless = not any(first <= entry.last_revision <= last for first, last in timeline.spans)
        if is_useless and entry.first_revision > after + 1:
            yield f"revisions {after + 1} to {entry.first_revision - 1} are missing before {entry.path}"
        after = max(after, entry.last_revision)


def unbroken(timeline: Timeline) -> list[Entry]:
    """Return segments with every archived change, in order, as few as possible.

    Changes are preferred to bases, which have no times.
    """
    found: list[Entry] = []
    waiting = iter(sorted((*timeline.bases, *timeline.changes)))
    entry = next(waiting, None)
    after = 0
    for first, last in timeline.spans:
        best: dict[str, Entry] = {}
        after = max(after, first - 1)
        while after < last:
            while entry is not None and entry.first_revision <= after + 1:
                if entry.kind not in best or entry.last_revision > best[entry.kind].last_revision:
                    best[entry.kind] = entry
                entry = next(waiting, None)
            following = [each for each in best.values() if each.last_revision > after]
            begins = not found or found[-1].last_revision < after
            following.sort(key=lambda each: (each.kind == BASE) is not begins)
            found.append(following[0])
            after = following[0].last_revision
    return found


def item_of(row: Row) -> Item:
    """Return the key of a put as programs see it."""
    kv = decode_kv(row.kv)
    key = kv.key.decode("utf-8", "surrogateescape")
    return Item(key, kv.value, row.revision, kv.create_revision, kv.version, kv.lease)


def change_of(row: Row, time_ms: int | None) -> Change:
    """Return a row as programs see it."""
    time = None if time_ms is None else date_of(time_ms)
    if row.tombstone:
        return Change(row.key.decode("utf-8", "surrogateescape"), b"", row.revision, 0, 0, 0, is_delete=True, time=time)
    item = item_of(row)
    return Change(
        item.key, item.value, row.revision, item.create_revision, item.version, item.lease, is_delete=False, time=time
    )


def date_of(time_ms: int) -> datetime:
    """Return a time in UTC."""
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=time_ms)


def time_in(times: Sequence[tuple[int, int]], revision: int) -> int | None:
    """Return the time of *revision* in the table of its segment; None if it begins later."""
    number = bisect_right(times, revision, key=lambda pair: pair[0])
    return times[number - 1][1] if number else None
