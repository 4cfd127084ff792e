"""How the timelines of an archive are related, and whether the newest one can be taken for the cluster's history."""

from __future__ import annotations

from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING

from actcd.archive.errors import DamagedSegment, Denied, ObjectExists
from actcd.archive.format.catalog import BASE, NotCovered
from actcd.archive.format.layout import Position
from actcd.archive.moments import show_moment
from actcd.archive.timelines.origin import Origin, origin_path, read_origin
from actcd.archive.timelines.writer_lock import Claim, read_claim

if TYPE_CHECKING:
    from collections.abc import Sequence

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
        self._shared: dict[int, int] = {}

    @cached_property
    def origin(self) -> Origin | None:
        """Its beginning, if that is stored."""
        return read_origin(self._objects, self.number)

    @cached_property
    def claim(self) -> Claim | None:
        """Its lock, if it has one."""
        return read_claim(self._objects, self.number)

    @property
    def began_ms(self) -> int:
        """When it began, or the time of its oldest base if that is unknown."""
        times_ms = [each.time_ms for each in self.timeline.bases or self.timeline.entries]
        return min((*times_ms, self.origin.began_ms) if self.origin else times_ms, default=0)

    @property
    def complete_ms(self) -> int:
        """Until when it is known to contain all changes of its store."""
        progress = (self.claim or Claim()).progress
        confirmed_ms = progress.complete_ms if progress.revision <= self.timeline.last_revision else 0
        return max((confirmed_ms, *(each.time_ms for each in (*self.timeline.bases, *self.timeline.changes))))

    @property
    def previous(self) -> Line | None:
        """The newest earlier timeline with any keys to restore."""
        return next((each for each in reversed(self._earlier) if each.timeline.latest() > 1), None)

    def shared_revision(self, earlier: Line) -> int:
        """Return the last revision that it is known to have in common with an *earlier* timeline; 0 if none."""
        if self.origin and earlier.number in self.origin.shared:
            return self.origin.shared[earlier.number]
        if earlier.number not in self._shared:
            self._shared[earlier.number] = _shared_revision(self._objects, earlier.timeline, self.timeline)
        return self._shared[earlier.number]

    def doubt(self) -> str:
        """Return why this timeline may not be the cluster's history since it began; empty if it is."""
        if not self.timeline.bases:
            return f"timeline {self.number} has begun, but has no base"
        ends = self.origin.ends if self.origin else {}
        for each in self._earlier:
            if each.number in ends and each.complete_ms > ends[each.number]:
                return f"timeline {each.number} went on after timeline {self.number} began, so they are of two stores"
        previous = self.previous
        if previous is None or (self.origin and self.origin.is_adopted):
            return ""
        if parent := self._parent():
            return parent.doubt() if self._has_log_of(parent) else ""
        if self.origin and self.origin.is_restored:  # from a snapshot, or from a state that has left no keys
            return ""
        return f"timeline {self.number} does not descend from timeline {previous.number}, as after a lost disk"

    def _parent(self) -> Line | None:
        """Return the newest earlier timeline from which it descends. A restore may have skipped unwanted ones."""
        return next((each for each in reversed(self._earlier) if self._descends_from(each)), None)

    def _descends_from(self, earlier: Line) -> bool:
        shared = self.shared_revision(earlier)
        # An empty store that a script fills repeats the first revisions, and looks like a restore of them.
        longest = max(each.timeline.latest() for each in self._earlier if each.number >= earlier.number)
        is_repeated = self.origin and shared <= self.origin.position.log_index and 2 * shared < longest
        return bool(shared) and not is_repeated

    def _has_log_of(self, earlier: Line) -> bool:
        """Return whether it may have begun without a restore, so that the *earlier* timeline was never chosen."""
        then = max(
            (earlier.claim or Claim()).progress.position, earlier.origin.position if earlier.origin else Position()
        )
        now = self.origin.position if self.origin else Position()
        return then.log_index > 0 and now.log_index - then.log_index >= max(now.revision - then.revision, 1)

    def settle(self, known: Origin | None = None) -> Origin:
        """Store its beginning and descent, before the first segments are pruned or expire. Return the origin.

        A *known* origin replaces a missing one. A bucket that permits no replacement keeps the segments, too.
        """
        origin = self.origin or known or Origin(self.began_ms, Position(), {}, {})
        compared = filter(None, (self.previous, self._parent())) if self.timeline.bases else ()
        shared = {each.number: self.shared_revision(each) for each in compared}
        origin = origin._replace(
            began_ms=min(origin.began_ms, self.began_ms or origin.began_ms),
            shared={number: revision for number, revision in shared.items() if revision} | dict(origin.shared),
        )
        if origin != self.origin:
            with suppress(Denied, ObjectExists):
                self._objects.put(origin_path(self.number), origin.encode())
        return origin

    def __str__(self) -> str:
        spans = self.timeline.spans
        revisions = f"revisions {spans[0][0]} to {spans[-1][1]}" if spans else "nothing to restore"
        until = f" until {show_moment(self.complete_ms)}" if self.complete_ms else ""
        return f"timeline {self.number}: {revisions}, from {show_moment(self.began_ms)}{until}"


def lines_of(objects: Objects, catalog: Catalog) -> list[Line]:
    """Return the timelines of *catalog*, the oldest first."""
    lines: list[Line] = []
    for timeline in catalog.timelines:
        lines.append(Line(objects, timeline, lines))
    return lines


def choice_needed(reason: str, lines: Sequence[Line]) -> ChoiceNeeded:
    """Return the error that shows *lines*, and asks for one of them."""
    return ChoiceNeeded("\n  ".join((f"{reason}. Choose one with --timeline:", *map(str, lines))))


def _shared_revision(objects: Objects, earlier: Timeline, later: Timeline) -> int:
    """Compare the oldest sound base of *later* with *earlier*. Its live keys count even if all history is compacted."""
    digests: dict[int, int] = {}
    for base in sorted(later.bases, key=lambda each: each.time_ms):
        with suppress(DamagedSegment):
            digests = objects.segment(base.path, base.size_bytes).digests(0, earlier.last_revision)
            break
    first, last, shared = min(digests, default=0), max(digests, default=0), 0
    covering = [each for each in earlier.bases if each.last_revision >= last][:1]  # later ones add nothing
    bases = [each for each in earlier.bases if each.last_revision < last] + covering
    for entry in sorted((*bases, *earlier.changes), key=lambda each: each.last_revision, reverse=True):
        if not digests or entry.last_revision < first or entry.last_revision <= shared:
            break
        if entry.kind == BASE or entry.first_revision <= last:
            with suppress(DamagedSegment):
                theirs = objects.segment(entry.path, entry.size_bytes).digests(shared + 1, last)
                shared = max((each for each, digest in theirs.items() if digests.get(each) == digest), default=shared)
    return shared
