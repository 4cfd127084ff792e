"""The segments of an archive as a reader has listed them. The writer may merge and prune them at any moment."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ArchiveError, BrokenTimeline, ColdObject, DamagedSegment, NoSuchObject, Unreadable
from actcd.archive.format.catalog import CHANGES, Catalog, NotCovered
from actcd.archive.format.joins import check_last_overlap, intact_cover
from actcd.archive.timelines.lineage import ChoiceNeeded, candidates, choice_needed, lines_of
from actcd.client.log import warn_once

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.format.catalog import Cover, Entry, Timeline
    from actcd.archive.format.segment import Segment
    from actcd.archive.timelines.lineage import Line


_SEGMENTS_OPEN_MAX: Final = 512
_REQUESTS_MAX: Final = 16
"""Segments that are read at the same time: a bucket needs tens of milliseconds for each request."""
_LISTINGS_MAX: Final = 20


class Listing:
    """Can be used by several threads. All methods raise ArchiveError."""

    def __init__(self, objects: Objects, chosen: int = 0) -> None:
        """List *objects*. *chosen* is the only timeline of interest, unless it is 0."""
        self.catalog = Catalog(())
        self.objects = objects
        self.chosen = chosen
        self.command: Callable[[str], str] | None = None
        """Returns the reader's command line with another flag, for refusals."""
        self.warn: Callable[[str], None] = warn_once
        """Receives the warnings that a result may come from another store."""
        self.open = lru_cache(_SEGMENTS_OPEN_MAX)(lambda entry: objects.segment(entry.path, entry.size_bytes))
        self.refresh()

    def refresh(self) -> None:
        """List the objects again."""
        self._use(Catalog.of(self.objects.list()))

    def _use(self, catalog: Catalog) -> None:
        lines = [each for each in lines_of(self.objects, catalog) if self.chosen in {0, each.number}]
        if not any(each.timeline.bases for each in lines):
            what = f"no timeline {self.chosen}" if self.chosen and catalog.timelines else "no archive"
            raise ArchiveError(f"{self.objects.url} contains {what} with a base")
        self.catalog, self.lines = catalog, lines

    @property
    def candidates(self) -> list[Line]:
        """The timelines in which a moment is looked up."""
        return self.lines if self.chosen else candidates(self.lines)

    def choice_needed(self, reason: str, among: Sequence[Line] = ()) -> ChoiceNeeded:
        """Return the error that asks for a timeline *among* these; by default among all."""
        return choice_needed(reason, among or self.lines, self.command)

    def line(self, number: int) -> Line:
        """Return a timeline by its number."""
        found = next((each for each in self.lines if each.number == number), None)
        if found is None:
            raise NotCovered(f"{self.objects.url} contains no timeline {number}")
        return found

    def again[T](self, read: Callable[[], T]) -> T:
        """Return the result of *read*. If it misses a segment, list the archive again, and repeat it."""
        for _ in range(_LISTINGS_MAX):
            before = [each.timeline.entries for each in self.lines]
            try:
                return read()
            except NoSuchObject:
                self.refresh()
                if before == [each.timeline.entries for each in self.lines]:
                    break
        return read()

    def cover(self, timeline: int, revision: int) -> Cover:
        """Return segments for the state at *revision* that belong together. Only their directories are checked."""
        found, faults = self.line(timeline).timeline, dict["Entry", str]()
        named = found.cover(revision)
        with suppress(Unreadable):  # only to open them at the same time
            list(self.each((named.base, *named.changes), lambda _: None))
        try:
            cover = intact_cover(found, revision, self.open, faults)
        except NotCovered as error:
            self.check_not_cold(found, revision)
            raise DamagedSegment("; ".join(faults.values())) from error
        self._warn_of_uncompared(found, revision)
        return cover

    def check_not_cold(self, timeline: Timeline, revision: int) -> None:
        """Raise ColdObject with all cold segments of the state at *revision*, because each retrieval takes hours."""
        cover = timeline.cover(revision)
        cold = []
        for entry in dict.fromkeys((cover.base, *cover.changes, timeline.auth_at(revision) or cover.base)):
            try:
                with suppress(DamagedSegment):
                    self.open(entry)
            except ColdObject:
                cold.append(entry.path)
        if cold:
            raise ColdObject.of(self.objects.url, *cold)

    def check_overlap(self, timeline: Timeline, revision: int) -> None:
        """Raise BrokenTimeline if the segments with *revision* differ, even if their rows are damaged."""
        if _overlapping(timeline, revision):
            with suppress(Unreadable):  # reported when the state is read
                self.cover(timeline.number, revision)

    def warn_of_second_store(self, timeline: Timeline) -> None:
        """Warn if the end of *timeline* may mix the changes of two stores."""
        try:
            check_last_overlap(timeline, self.open)
        except BrokenTimeline as error:
            self.warn(str(error))
        self._warn_of_uncompared(timeline, timeline.latest())

    def _warn_of_uncompared(self, timeline: Timeline, revision: int) -> None:
        """Warn of segments with unreadable digests, without which a second store looks like a healthy overlap."""
        for entry in _overlapping(timeline, revision):
            try:
                self.open(entry).window(revision)
            except ColdObject:
                self.warn(f"{entry.path} also has revision {revision}, but is in cold storage and was not compared")
            except DamagedSegment as error:
                self.warn(f"{error}. If another store has written it, that store had its own revision {revision}")

    def each[T](self, entries: Sequence[Entry], read: Callable[[Segment], T]) -> Iterator[T]:
        """Yield the result of *read* for each segment, in order."""
        if min(len(entries), _REQUESTS_MAX) <= 1:
            yield from (read(self.open(entry)) for entry in entries)
            return
        with ThreadPoolExecutor(_REQUESTS_MAX) as pool:
            yield from pool.map(lambda entry: read(self.open(entry)), entries)


def _overlapping(timeline: Timeline, revision: int) -> list[Entry]:
    """Return the segments of changes that share *revision* with another segment."""
    found = [it for it in (*timeline.bases, *timeline.changes) if it.first_revision <= revision <= it.last_revision]
    return [entry for entry in found if entry.kind == CHANGES] if len(found) > 1 else []
