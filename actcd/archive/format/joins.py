"""Choose segments that belong together: names give candidates (catalog.py), and digests confirm each join. Pure."""

from __future__ import annotations

from contextlib import suppress
from itertools import pairwise
from typing import TYPE_CHECKING

from actcd.archive.errors import BrokenTimeline, ColdObject, DamagedSegment, Unreadable
from actcd.archive.format.catalog import CHANGES
from actcd.archive.format.digests import WINDOW, first_difference
from actcd.core.progress import ReportProgress, ignore_progress

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.archive.format.catalog import Cover, Entry, Timeline
    from actcd.archive.format.segment import Segment


def agree(earlier: Segment, later: Segment) -> bool:
    """Return whether *later*, which follows or overlaps *earlier*, has the same history at the end of *earlier*."""
    end = earlier.last_revision
    theirs = later.digests(max(end - WINDOW, later.compact_revision) + 1, end)
    # An archive may have the same revisions again without a chain, from a writer before 0.1.0.
    is_exempt = _is_of_first_release(later) or (_is_of_first_release(earlier) and end in theirs)
    if earlier.stamp.chain != later.stamp.chain and not is_exempt:
        return False
    return not theirs or not first_difference(earlier.window(end), theirs)


def _is_of_first_release(segment: Segment) -> bool:
    return not (segment.stamp.chain or segment.stamp.position.log_index)


def check(segment: Segment, entry: Entry, progress: ReportProgress = ignore_progress) -> Segment:
    """Read all of *segment*, which needs no key, and compare it with its name. Raises DamagedSegment."""
    segment.check(progress)
    first, last = entry.first_revision, entry.last_revision
    if (segment.first_revision, segment.last_revision) != (first, last):
        raise DamagedSegment(f"{segment.name} contains revisions {segment.first_revision} to {segment.last_revision}")
    if entry.kind == CHANGES and (count := last - first + 1 - len(segment.digests(first, last))):
        raise DamagedSegment(f"{segment.name} lacks {count} of its revisions")
    return segment


def intact_cover(
    timeline: Timeline, revision: int, opened: Callable[[Entry], Segment], faults: dict[Entry, str]
) -> Cover:
    """Return segments for the state at *revision* that can be *opened*, and that one store has written.

    Segments in *faults* are avoided, and others that are unusable are added with the reason. Raises NotCovered if too
    few remain, and BrokenTimeline if two stores have written *revision*.
    """
    while True:
        intact = timeline.without(faults)
        cover = intact.cover(revision)
        later: Segment | None = None
        for entry in (*reversed(cover.changes), cover.base):
            try:
                segment = opened(entry)
                if later is not None and not agree(segment, later):
                    faults[entry] = f"{later.name} does not continue {entry.path}, which another store may have written"
                    break
            except Unreadable as error:
                faults[entry] = str(error)
                if isinstance(error, ColdObject) and entry == cover.base:
                    timeline = timeline.without(timeline.bases_until(entry))  # they became cold before this one
                break
            later = segment
        else:
            _check_unique(intact, revision, opened((cover.base, *cover.changes)[-1]), opened)
            return cover


def check_last_overlap(timeline: Timeline, opened: Callable[[Entry], Segment]) -> None:
    """Raise BrokenTimeline if the last overlapping changes are of two stores. Unreadable ones are ignored."""
    for earlier, later in reversed(list(pairwise(timeline.changes))):
        if later.first_revision <= (shared := min(earlier.last_revision, later.last_revision)):
            with suppress(Unreadable):
                _check_unique(timeline, shared, opened(later), opened)
            return


def _check_unique(timeline: Timeline, revision: int, chosen: Segment, opened: Callable[[Entry], Segment]) -> None:
    for entry in timeline.changes:
        if entry.first_revision <= revision <= entry.last_revision:
            try:
                other = opened(entry)
                differs = 0 if other is chosen else first_difference(other.window(revision), chosen.window(revision))
            except Unreadable:
                continue
            if differs:
                raise BrokenTimeline(
                    f"two stores have written timeline {timeline.number}: {chosen.name} and {entry.path} differ at "
                    f"revision {differs}. Choose an earlier revision, or a later timeline"
                )
