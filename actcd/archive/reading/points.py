"""Find the state that a reader means by a revision, a time, or nothing: its timeline, and its revision."""

from __future__ import annotations

from bisect import bisect_right
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.errors import ColdObject, DamagedSegment, NoSuchObject, ObjectsError, Unreadable
from actcd.archive.format.catalog import NotCovered, Timeline
from actcd.archive.format.layout import CLOCK_BEHIND_MS_MAX
from actcd.archive.moments import show_moment
from actcd.archive.timelines.upkeep import HOUR_MS, superseded
from actcd.archive.timelines.writer_lock import Claim

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from actcd.archive.format.catalog import Entry
    from actcd.archive.format.layout import AuthMark, ClockJump
    from actcd.archive.reading.listing import Listing
    from actcd.archive.timelines.lineage import Line


class Point(NamedTuple):
    """A state in the archive."""

    timeline: int
    revision: int
    time_ms: int
    """When the revision was made, in ms since 1970; 0 if the archive began later."""
    unsure_until: int = 0
    """If the archive was interrupted at the requested time: the last revision that may have been made by then."""
    requested_ms: int = 0
    """The requested time, if users or roles were changed after it at the same revision; otherwise 0."""
    clock_jump_ms: int = 0
    """If the writer's clock jumped right after this state, or later repeated the requested time: by how much."""
    complete_ms: int = 0
    """If the requested time is after the known end of the timeline: that end. The store may have had later changes."""


def certain(listing: Listing, line: Line) -> Line:
    """Return *line* if it was chosen, or is the cluster's history without doubt. Raises ChoiceNeeded."""
    if not listing.chosen and (doubt := line.doubt()):
        raise listing.choice_needed(doubt)
    return line


def last_point(listing: Listing) -> Point:
    """Return the last state of the newest timeline. Raises NotCovered if later ones were archived, and are lost."""
    line, claimed = _with_claimed(listing, certain(listing, listing.candidates[-1]))
    return _point(listing, line.timeline, _last_revision(line.timeline, claimed))


def _with_claimed(listing: Listing, line: Line) -> tuple[Line, int]:
    """Return *line* as listed after its lock was read, and the last archived revision according to that lock."""
    claimed = (line.claim or Claim()).progress.revision
    if claimed > line.timeline.last_revision:  # the lock was read after the listing
        listing.refresh()
        line = listing.line(line.number)
    return line, claimed


def _last_revision(timeline: Timeline, claimed: int) -> int:
    """Return the last revision that can be restored. Raises NotCovered if later ones were archived."""
    revision = timeline.latest()
    if max(claimed, timeline.last_revision) > revision:
        *_, fault = f"revisions {revision + 1} to {claimed} were archived, and are missing", *missing(timeline)
        raise NotCovered(f"{fault}. The last state before them is revision {revision}: use --revision {revision}")
    return revision


def point_at_revision(listing: Listing, revision: int) -> Point:
    """Return *revision* of the newest timeline that has it."""
    lines = listing.candidates
    choices = [each for each in listing.lines if any(first <= revision <= last for first, last in each.timeline.spans)]
    holding = [each for each in lines if any(each.number == it.number for it in choices)]
    line = holding[-1] if holding else lines[-1]
    if len(holding) != 1:
        certain(listing, line)
    for later in lines:
        if later.number > line.number and revision <= later.timeline.last_revision:
            raise listing.choice_needed(
                f"revision {revision} is in timeline {line.number}, and timeline {later.number} may have had another",
                choices,
            )
    return _point(listing, line.timeline, revision)


def point_at_time(listing: Listing, time_ms: int) -> Point:
    """Return the state at a time, in the newest timeline that had begun by then."""
    lines = listing.candidates
    begun = [each for each in lines if each.began_ms <= time_ms]
    line = certain(listing, begun[-1]) if begun else lines[0]
    for later in lines:
        if later.number > line.number and later.origin is None:
            raise listing.choice_needed(f"the origin of timeline {later.number} is unknown: it may have begun by then")
    for other in begun:
        if other.began_ms > line.began_ms + HOUR_MS and time_ms <= other.complete_ms:
            raise listing.choice_needed(
                f"timeline {line.number} has earlier times than timeline {other.number}, so a writer's clock was wrong"
            )
    if time_ms > line.complete_ms:  # the end of the timeline may be lost
        line, claimed = _with_claimed(listing, line)
        if time_ms > line.complete_ms:
            _last_revision(line.timeline, claimed)
    timeline = line.timeline
    first_ms = min((each.time_ms for each in timeline.bases), default=line.began_ms)
    if not begun or time_ms < first_ms:
        of = f" of timeline {line.number}" if len(listing.catalog.timelines) > 1 else ""
        raise NotCovered(f"{show_moment(time_ms)} is before the first archived moment{of}, {show_moment(first_ms)}")
    entries = {each.path: each for each in timeline.changes}
    try:
        while True:
            revision = timeline.at(time_ms, lambda path: listing.open(entries[path]).times)
            if not (disputed := _damaged_and_disputed(listing, timeline, revision, time_ms)):
                break
            timeline = timeline.without(disputed)
    except Unreadable as error:
        last = max(each.last_revision for each in (*timeline.bases, *timeline.changes) if each.time_ms <= time_ms)
        if isinstance(error, ColdObject):
            listing.check_not_cold(timeline, last + 1)
            raise
        raise DamagedSegment(
            f"{error}; the last state before that is revision {last}: use --revision {last}"
        ) from error
    point = _point(listing, timeline, revision)
    is_later = auth_mark(listing, line, revision, time_ms) != auth_mark(listing, line, revision)
    if is_later or timeline.auth_at(revision, time_ms) != timeline.auth_at(revision):
        point = point._replace(requested_ms=time_ms)
    if time_ms > line.complete_ms:
        point = point._replace(complete_ms=line.complete_ms)
    point = point._replace(clock_jump_ms=_clock_jump_ms(listing, timeline, revision, time_ms))
    following = [each for each in timeline.changes if each.first_revision <= revision + 1 <= each.last_revision]
    if not following:
        return point
    try:
        segment = listing.open(following[0])
    except Unreadable:  # it would only add notes
        return point
    late = [each.last_revision for each in segment.late if each.last_revision > revision and each.since_ms <= time_ms]
    return point._replace(unsure_until=max(late, default=0))


def _clock_jump_ms(listing: Listing, timeline: Timeline, revision: int, time_ms: int) -> int:
    """Return the jump of the writer's clock that may have skipped or repeated *time_ms*; 0 if none is found.

    The state does not need the later segments that record jumps, so an unreadable one only leads to a warning.
    """
    back_ms = 0
    try:
        for jump in _clock_jumps(listing, timeline, revision, time_ms + CLOCK_BEHIND_MS_MAX):
            if jump.revision == revision + 1:
                return jump.jump_ms
            if jump.jump_ms < 0:
                back_ms -= jump.jump_ms  # steps add up, because recorded times stand still after the first one
                if time_of(listing, timeline, jump.revision - 1) - back_ms <= time_ms:
                    return -back_ms
    except NoSuchObject:  # it was merged, so the caller lists again
        raise
    except (ObjectsError, Unreadable) as error:
        listing.warn(f"could not check in later segments whether the writer's clock has repeated that time: {error}")
    return 0


def _clock_jumps(listing: Listing, timeline: Timeline, revision: int, until_ms: int) -> Iterator[ClockJump]:
    """Yield the jumps after *revision* in order, at least those until *until_ms*.

    A jump is recorded with the next change, however late that is.
    """
    last = max((each.last_revision for each in timeline.entries if each.time_ms <= until_ms), default=revision)
    near = [each for each in timeline.changes if each.last_revision > revision and each.first_revision <= last + 1]
    merged = superseded(Timeline(timeline.number, near))
    for jumps in listing.each([each for each in near if each not in merged], lambda segment: segment.clock_jumps):
        for jump in jumps:
            if jump.revision > revision:  # segments may overlap
                revision = jump.revision
                yield jump


def _damaged_and_disputed(listing: Listing, timeline: Timeline, revision: int, time_ms: int) -> list[Entry]:
    """Return the damaged segments with *revision* if an intact one says that it was made after *time_ms*.

    A restore would take the time from the first and the rows from the second, which another store may have written.
    """

    def is_later(entry: Entry) -> bool:
        with suppress(Unreadable):
            return entry.time_ms > time_ms and (time_in(listing.open(entry).times, revision) or 0) > time_ms
        return False

    def is_intact(entry: Entry) -> bool:
        with suppress(Unreadable):
            listing.open(entry).check()
            return True
        return False

    holding = [each for each in timeline.changes if each.first_revision <= revision <= each.last_revision]
    later = [each for each in holding if is_later(each)]
    damaged = [each for each in holding if later and each not in later and not is_intact(each)]
    return damaged if damaged and any(map(is_intact, later)) else []


def auth_mark(listing: Listing, line: Line, revision: int, until_ms: int = 0) -> AuthMark | None:
    """Return the last known version of the store's users up to *revision*, and up to the time *until_ms* unless 0."""
    marks = [(line.claim or Claim()).progress.auth]
    changes = line.timeline.changes
    before = [each for each in changes if each.last_revision < revision]
    around = [each for each in changes if each.first_revision <= revision + 1 and each.last_revision >= revision]
    for entry in (*around, *sorted(before, key=lambda each: each.last_revision)[-1:]):
        with suppress(Unreadable):  # reported when its rows are read
            marks += listing.open(entry).stamp.auth
    return max(
        (each for each in marks if each and each.revision <= revision and (not until_ms or each.time_ms <= until_ms)),
        default=None,
    )


def _point(listing: Listing, timeline: Timeline, revision: int) -> Point:
    try:
        timeline.cover(revision)
    except NotCovered as error:
        raise NotCovered("; ".join((str(error), *missing(timeline)))) from error
    return Point(timeline.number, revision, time_of(listing, timeline, revision))


def time_of(listing: Listing, timeline: Timeline, revision: int) -> int:
    """Return when *revision* was made, in ms since 1970; 0 if that is unknown."""
    for entry in timeline.changes:
        if entry.last_revision == revision:
            return entry.time_ms
    for entry in timeline.changes:
        if entry.first_revision <= revision <= entry.last_revision:
            with suppress(Unreadable):  # reported when its rows are read
                return time_in(listing.open(entry).times, revision) or 0
    return next((each.time_ms for each in timeline.bases if each.last_revision == revision), 0)


def time_in(times: Sequence[tuple[int, int]], revision: int) -> int | None:
    """Return the time of *revision* in the table of its segment; None if it begins later."""
    number = bisect_right(times, revision, key=lambda pair: pair[0])
    return times[number - 1][1] if number else None


def missing(timeline: Timeline) -> Iterator[str]:
    """Describe missing revisions before segments of changes, which are useless without them."""
    after = 0
    for entry in sorted((*timeline.bases, *timeline.changes)):
        is_useless = not any(first <= entry.last_revision <= last for first, last in timeline.spans)
        if is_useless and entry.first_revision > after + 1:
            yield f"revisions {after + 1} to {entry.first_revision - 1} are missing before {entry.path}"
        after = max(after, entry.last_revision)
