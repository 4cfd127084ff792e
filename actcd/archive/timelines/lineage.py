"""Which timeline of an archive is the cluster's history. Only recorded origins decide that, never equal content."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from actcd.archive.format.catalog import NotCovered
from actcd.archive.moments import show_moment
from actcd.archive.timelines.claims import Claims
from actcd.archive.timelines.origin import TimelineOrigin, read_origin
from actcd.archive.timelines.writer_lock import Claim, read_claim
from actcd.core.sizes import human_size

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.format.catalog import Catalog, Timeline


class ChoiceNeeded(NotCovered):
    """More than one timeline may be the requested one. The text shows them."""


class Line:
    """A timeline with its origin and its lock, which are read on first use. All methods raise ObjectsError."""

    def __init__(self, objects: Objects, timeline: Timeline, earlier: Sequence[Line]) -> None:
        self.timeline = timeline
        self.number = timeline.number
        self._objects = objects
        self._earlier = tuple(earlier)

    @cached_property
    def origin(self) -> TimelineOrigin | None:
        """Its beginning, if that is stored."""
        return read_origin(self._objects, self.number)

    @cached_property
    def claim(self) -> Claim | None:
        """Its lock, if it has one."""
        return read_claim(self._objects, self.number)

    @cached_property
    def is_held(self) -> bool:
        """Whether a writer has taken its lock, and may not have released it."""
        newest = Claims(self._objects, self.number).read()
        return newest is not None and not newest.is_released

    @property
    def began_ms(self) -> int:
        """When it began, or the time of its oldest base if that is unknown."""
        times_ms = [each.time_ms for each in self.timeline.bases or self.timeline.entries]
        return min((*times_ms, self.origin.began_ms) if self.origin else times_ms, default=self.seen_ms)

    @property
    def complete_ms(self) -> int:
        """Until when it is known to contain all changes of its store."""
        progress = (self.claim or Claim()).progress
        confirmed_ms = progress.complete_ms if progress.revision <= self.timeline.last_revision else 0
        return max((confirmed_ms, *(each.time_ms for each in (*self.timeline.bases, *self.timeline.changes))))

    @property
    def seen_ms(self) -> int:
        """When a writer last saw its store, also if the segments of that time are lost; 0 if none has."""
        return max(self.complete_ms, (self.claim or Claim()).progress.complete_ms)

    @property
    def end_ms(self) -> int:
        """When its store is last known to have run."""
        return max(self.began_ms, self.seen_ms)

    @property
    def is_dismissed(self) -> bool:
        """Whether a person has adopted an earlier timeline instead, and this one has not gone on since."""
        ends = [each.origin.ends for each in self._earlier if each.origin]
        return any(self.number in each and self.end_ms <= each[self.number] for each in ends)

    def doubt(self) -> str:
        """Return why this timeline may not be the cluster's history since it began; empty if it is."""
        origin, name = self.origin, f"timeline {self.number}"
        if not self.timeline.bases:
            return f"{name} has begun, but has no base"
        for each in self._earlier:
            if origin and each.seen_ms > origin.ends.get(each.number, 0):
                return f"timeline {each.number} went on after {name} began, so they are of two stores"
        if all(each.timeline.last_revision <= 1 for each in self._earlier):
            return ""
        if origin is None:
            return f"the origin of {name} is unknown, because its timeline.json is missing, damaged or in cold storage"
        if origin.is_restored or origin.is_adopted:
            return ""
        return f"{name} is not known to have begun with a restore, so its store may have lost data"

    def __str__(self) -> str:
        spans = self.timeline.spans
        revisions = f"revisions {spans[0][0]} to {spans[-1][1]}" if spans else "nothing to restore"
        until = f" until {show_moment(self.complete_ms)}" if self.complete_ms else ""
        size = human_size(sum(each.size_bytes for each in self.timeline.entries))
        if self.timeline.listed_from:
            size = f"at least {size}"
        return f"timeline {self.number}: {revisions}, from {show_moment(self.began_ms)}{until}, {size}"


def lines_of(objects: Objects, catalog: Catalog) -> list[Line]:
    """Return the timelines of *catalog*, the oldest first."""
    lines: list[Line] = []
    for timeline in catalog.timelines:
        lines.append(Line(objects, timeline, lines))
    return lines


def candidates(lines: Sequence[Line]) -> list[Line]:
    """Return those of all *lines* that count without --timeline. The last is the default, unless it has a doubt."""
    return [each for each in lines if not each.is_dismissed]


def choice_needed(reason: str, lines: Sequence[Line], command: Callable[[str], str] | None) -> ChoiceNeeded:
    """Return the error that lists *lines*, and for each the *command* with the flag that chooses it."""
    shown = [f"{reason}. Choose one with --timeline:"]
    for line in lines:
        shown.append(f"  {line}")
        if command and line.timeline.bases:
            shown.append(f"    {command(f'--timeline={line.number}')}")
    return ChoiceNeeded("\n".join(shown))
