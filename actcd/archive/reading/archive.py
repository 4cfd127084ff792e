"""Reads of an archive: the state of keys at any moment, their history, and differences between two moments.

Only the segments of the requested revisions are opened, and only their blocks with the requested keys are read.
"""

from __future__ import annotations

import os
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.buckets.objects import Objects, open_objects
from actcd.archive.errors import NoSuchObject
from actcd.archive.format.catalog import BASE, NotCovered
from actcd.archive.format.encryption import IDENTITY_VARIABLE, Identities
from actcd.archive.moments import milliseconds, read_moment, show_moment
from actcd.archive.reading.listing import Listing
from actcd.archive.reading.points import Point, certain, last_point, point_at_revision, point_at_time, time_in, time_of
from actcd.archive.reading.state import State
from actcd.client.items import Item, Text, encode
from actcd.client.log import warn_once
from actcd.core.mvcc.record import decode_kv
from actcd.core.tuples import make_tuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from actcd.archive.format.catalog import Catalog, Entry, Timeline
    from actcd.archive.format.layout import Row
    from actcd.archive.format.segment import Segment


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
    """When the change was archived, less than a second after it was made; None if only a base has it."""

    @property
    def text(self) -> str:
        """The new value as text; UnicodeDecodeError if it is none."""
        return self.value.decode()


class Difference(NamedTuple):
    """A key that differs between two moments. None: it did not exist."""

    key: str
    before: Item | None
    after: Item | None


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


type Moment = int | str | datetime | Point
"""A revision, a time such as "2026-12-23 10:15" or "10 minutes ago", a date, or a state that was found before."""


class Archive:
    """An archive in a folder or bucket. Can be used by several threads.

    It is listed when this object is created, and again if a segment has been merged or pruned since.

    Errors are ArchiveErrors, whose texts name the cause. Without *timeline*, a moment belongs to the newest timeline
    that had begun by then. If that may be the history of another store, ChoiceNeeded is raised.
    """

    def __init__(
        self,
        url: str | os.PathLike[str] | Objects,
        *,
        timeline: int = 0,
        options: Mapping[str, str] | None = None,
        identity: str | os.PathLike[str] = "",
    ) -> None:
        """List the objects at *url*: a folder, `s3://bucket/prefix`, `gs://` or `az://`.

        *options* are those of the library obstore, such as `endpoint` and `region`. Others come from the environment.
        *identity* is the file with the secret key of an encrypted archive; by default $ACTCD_ARCHIVE_IDENTITY.
        """
        if not isinstance(url, Objects):
            url = open_objects(os.fspath(url), options=options, on_wait=warn_once)
        self.objects = url
        if path := identity or os.environ.get(IDENTITY_VARIABLE):
            self.objects.identities = Identities(os.fspath(path))
        self.listing = Listing(self.objects, timeline)

    @property
    def catalog(self) -> Catalog:
        """All segments."""
        return self.listing.catalog

    @property
    def timelines(self) -> tuple[Timeline, ...]:
        """The chosen timeline, or all that have a base."""
        return tuple(each.timeline for each in self.listing.lines if each.timeline.bases)

    # -- keys --------------------------------------------------------------------------------------------------------

    def get(self, key: Text, at: Moment | None = None) -> Item | None:
        """Return *key* at a moment (by default, the last one); None if it did not exist."""
        point, listing = self.point(at), self.listing

        def read() -> Item | None:
            cover = listing.cover(point.timeline, point.revision)
            for entry in (*reversed(cover.changes), cover.base):
                rows = [row for row in listing.open(entry).rows_of(encode(key)) if row.revision <= point.revision]
                if rows:
                    return None if rows[-1].tombstone else item_of(rows[-1])
            return None

        return listing.again(read)

    def range(self, prefix: Text = "", at: Moment | None = None) -> list[Item]:
        """Return all keys that begin with *prefix* at a moment, in their order."""
        found = self._live(self.point(at), encode(prefix))
        return [item_of(found[key]) for key in sorted(found)]

    def history(self, key: Text) -> Iterator[Change]:
        """Yield the changes of *key* in the newest timeline, oldest first. Compactions remove nothing from it."""
        listing, name = self.listing, encode(key)

        def read() -> list[Change]:
            newest = self.newest()
            listing.warn_of_second_store(newest)
            stretches = _stretches(newest)
            found = listing.each([each.entry for each in stretches], lambda segment: _changes(segment, name))
            return [each for stretch, changes in zip(stretches, found, strict=True) for each in stretch.of(changes)]

        yield from listing.again(read)

    def history_before(self, key: Text, revision: int = 0) -> Iterator[Change]:
        """Yield the changes of *key* before *revision* (0: all), newest first. Segments are read only when needed."""
        listing, name = self.listing, encode(key)
        listing.again(lambda: listing.warn_of_second_store(self.newest()))
        stretches = _stretches(self.newest())
        before = revision or stretches[-1].until + 1
        while stretches:
            stretch = stretches.pop()
            if stretch.after + 1 >= before:
                continue
            try:
                changes = stretch.of(_changes(listing.open(stretch.entry), name))
            except NoSuchObject:
                listing.refresh()
                stretches = _stretches(self.timeline(stretch.entry.timeline))
                if any(each.entry == stretch.entry for each in stretches):
                    raise
                continue
            yield from (each for each in reversed(changes) if each.revision < before)
            before = stretch.after + 1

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

        def read() -> dict[bytes, Row]:
            cover = self.listing.cover(point.timeline, point.revision)
            live: dict[bytes, Row] = {}
            for rows in self.listing.each(
                (cover.base, *cover.changes),
                lambda segment: list(segment.rows_with_prefix(prefix, point.revision)),
            ):
                for row in rows:
                    if row.tombstone:
                        live.pop(row.key, None)
                    elif row.kv:  # a row without content only marks a raised revision
                        live[row.key] = row
            return live

        return self.listing.again(read)

    # -- moments -----------------------------------------------------------------------------------------------------

    def timeline(self, number: int) -> Timeline:
        """Return a timeline by its number."""
        return self.listing.line(number).timeline

    def newest(self) -> Timeline:
        """Return the chosen timeline, or the newest one. Raises ChoiceNeeded if that may be another store's."""
        return self.listing.again(lambda: certain(self.listing, self.listing.candidates[-1]).timeline)

    def point(self, at: Moment | None = None) -> Point:
        """Return the state at a moment. Raises NotCovered if the archive does not contain it."""
        listing = self.listing
        if isinstance(at, Point):
            return at
        if at is None:
            return listing.again(lambda: last_point(listing))
        if isinstance(at, int):
            return listing.again(lambda: point_at_revision(listing, at))
        now = datetime.now(UTC).astimezone()
        time_ms = read_moment(at, now) if isinstance(at, str) else milliseconds(at)
        if time_ms > milliseconds(now):
            raise NotCovered(f"{show_moment(time_ms)} is in the future")
        return listing.again(lambda: point_at_time(listing, time_ms))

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

    def time_ms(self, timeline: Timeline, revision: int) -> int:
        """Return when *revision* was made, in ms since 1970; 0 if that is unknown."""
        return self.listing.again(lambda: time_of(self.listing, self.timeline(timeline.number), revision))

    def state(self, point: Point) -> State:
        """Open the segments of the state at *point*."""
        cover = self.listing.again(lambda: self.listing.cover(point.timeline, point.revision))
        return State(point.revision, self.listing.open(cover.base), list(map(self.listing.open, cover.changes)))


class _Stretch(NamedTuple):
    """The revisions of a history that are read from one segment."""

    entry: Entry
    after: int
    until: int

    def of(self, changes: Sequence[Change]) -> list[Change]:
        return [each for each in changes if self.after < each.revision <= self.until]


def _stretches(timeline: Timeline) -> list[_Stretch]:
    """Return each archived revision once, in order: from changes, which have times, and otherwise from a base."""
    found: list[_Stretch] = []
    waiting = list(reversed(timeline.changes))
    after = 0
    for _, last in timeline.spans:
        while after < last:
            longest: Entry | None = None
            while waiting and waiting[-1].first_revision <= after + 1:
                entry = waiting.pop()
                if entry.last_revision > (longest.last_revision if longest else after):
                    longest = entry
            if longest is not None:
                found.append(_Stretch(longest, after, longest.last_revision))
            else:
                base = min((each for each in timeline.bases if each.last_revision > after), key=lambda each: each[1:3])
                until = min(base.last_revision, waiting[-1].first_revision - 1) if waiting else base.last_revision
                found.append(_Stretch(base, after, until))
            after = found[-1].until
    return found


def _changes(segment: Segment, key: bytes) -> list[Change]:
    rows = list(segment.rows_of(key))
    times = segment.times if rows else ()
    return [change_of(row, time_in(times, row.revision)) for row in rows]


def item_of(row: Row) -> Item:
    """Return the key of a put as programs see it."""
    kv = decode_kv(row.kv)
    key = kv.key.decode("utf-8", "surrogateescape")
    return make_tuple(Item, (key, kv.value, row.revision, kv.create_revision, kv.version, kv.lease))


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
