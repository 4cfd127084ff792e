"""The contents of an archive, derived from the names of its objects alone.

    archive.json                                  format, cluster, date
    0001/base/FIRST-LAST-TIME.seg                 timeline 1: the whole state, at any revision from FIRST to LAST
    0001/changes/FIRST-LAST-TIME.seg              all changes of these revisions
    0001/auth/LAST-LAST-TIME.seg                  users and roles after a change
    0001/timeline.json, 0001/writer.json          its origin (origin.py), and its writer (writer_lock.py)
    0001/writers/NUMBER.json                      later writers, if objects cannot be replaced (claims.py)
    archive.json.copies/NUMBER                    stands in for a cold object that cannot be replaced (descriptors.py)
    0002/...                                      the cluster after it was restored to an earlier state

TIME is that of LAST. Segments may overlap: small ones remain for a while after a merged one has replaced them.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.errors import ArchiveError

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Sequence

    Times = Callable[[str], Sequence[tuple[int, int]]]
    """Returns the times of the segment with this path: `Segment.times`."""

IDENTITY = "archive.json"
BASE = "base"
CHANGES = "changes"
AUTH = "auth"
_TIMELINE = r"(\d{4}|[1-9]\d{4,})"
_NAME = re.compile(_TIMELINE + r"/(base|changes|auth)/(\d{20})-(\d{20})-(\d{8}T(?!24)\d{6})(\d{3})Z\.seg", re.ASCII)
"""Matches only names that `Entry.path` returns, because segments are read and deleted by that path. Python 3.14 would
parse the hour 24."""
_BEGUN = re.compile(_TIMELINE + r"/(?:timeline|writer)\.json", re.ASCII)
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class NotCovered(ArchiveError):
    """The archive does not contain the state at this revision or time. The text lists the available ones."""


class Entry(NamedTuple):
    """A segment as its name describes it. Entries sort by revision."""

    first_revision: int
    last_revision: int
    time_ms: int
    """Time of the last revision, in ms since 1970."""
    timeline: int
    kind: str
    """BASE, CHANGES or AUTH."""
    size_bytes: int = 0

    @property
    def path(self) -> str:
        """The name of the object."""
        return (
            f"{self.timeline:04}/{self.kind}/{self.first_revision:020}-{self.last_revision:020}-"
            f"{time_text(self.time_ms)}.seg"
        )


class Cover(NamedTuple):
    """The segments that give the state at a revision.

    Read *base* up to the revision, then each of *changes* from the last revision of the segment before.
    """

    revision: int
    base: Entry
    changes: tuple[Entry, ...]


class Gap(NamedTuple):
    """Revisions whose states cannot be restored, because the source compacted them before they were archived."""

    first_revision: int
    last_revision: int


class Timeline:
    """The segments of one line of history."""

    def __init__(self, number: int, entries: Iterable[Entry], *, listed_from: int = 0) -> None:
        self.number = number
        self.listed_from = listed_from
        """The archive may have further segments of changes, which begin before this revision."""
        ordered = sorted(entries)
        self.bases = tuple(each for each in ordered if each.kind == BASE)
        self.changes = tuple(each for each in ordered if each.kind == CHANGES)
        self.auth = tuple(each for each in ordered if each.kind == AUTH)
        self.spans = self._spans()
        """First and last revision of each unbroken range of states that can be restored, in order."""

    @property
    def entries(self) -> tuple[Entry, ...]:
        """All segments."""
        return (*self.changes, *self.auth, *self.bases)

    @property
    def last_revision(self) -> int:
        """The last revision in any base or changes, whether or not it can be restored."""
        return max((each.last_revision for each in (*self.bases, *self.changes)), default=0)

    @property
    def gaps(self) -> tuple[Gap, ...]:
        """The ranges of revisions between the spans."""
        return tuple(
            Gap(before[1] + 1, after[0] - 1) for before, after in zip(self.spans, self.spans[1:], strict=False)
        )

    def latest(self) -> int:
        """Return the last revision that can be restored; 0 if there is none."""
        return self.spans[-1][1] if self.spans else 0

    def cover(self, revision: int) -> Cover:
        """Return the segments for the state at *revision*. Raises NotCovered."""
        for base in reversed(self.bases):  # with as few changes as possible
            if base.last_revision <= revision:
                chain = self._chain(base.last_revision, revision)
                if chain is not None:
                    return Cover(revision, base, chain)
        for base in self.bases:
            if base.first_revision <= revision <= base.last_revision:
                return Cover(revision, base, ())
        raise NotCovered(f"revision {revision} is not in the archive, which holds {self._spans_text()}")

    def at(self, time_ms: int, times: Times) -> int:
        """Return the last revision that was made until *time_ms*. Raises NotCovered.

        *times* returns the times of a segment, and is called for at most one.
        """
        entries = (*self.bases, *self.changes)
        found = max((each.last_revision for each in entries if each.time_ms <= time_ms), default=0)
        if not found:
            first_ms = min((each.time_ms for each in entries), default=0)
            raise NotCovered(f"the archive begins at {time_text(first_ms)}" if entries else "the archive is empty")
        is_exact = any(each.last_revision == found and each.time_ms == time_ms for each in entries)
        if is_exact or found == self.last_revision:
            return found
        for entry in self.changes:
            if entry.first_revision <= found + 1 <= entry.last_revision:
                later = (revision for revision, at_ms in times(entry.path) if at_ms > time_ms)
                return max(found, next(later, entry.last_revision + 1) - 1)
        after = min(each.time_ms for each in entries if each.last_revision > found)
        raise NotCovered(
            f"the archive does not contain the state at {time_text(time_ms)}: choose a time until "
            f"{time_text(max(each.time_ms for each in entries if each.last_revision == found))} or from "
            f"{time_text(after)}, or a revision: it holds {self._spans_text()}"
        )

    def auth_at(self, revision: int, until_ms: int = 0) -> Entry | None:
        """Return the newest segment with users and roles up to *revision*, and up to the time *until_ms* unless 0."""
        found = [
            each
            for each in (*self.auth, *self.bases)
            if each.last_revision <= revision and (not until_ms or each.time_ms <= until_ms)
        ]
        return max(found, key=lambda each: (each.last_revision, each.time_ms), default=None)

    def bases_until(self, base: Entry) -> set[Entry]:
        """Return *base* and all older ones."""
        end = base.last_revision, base.time_ms
        return {each for each in self.bases if (each.last_revision, each.time_ms) <= end}

    def without(self, entries: Container[Entry]) -> Timeline:
        """Return this timeline without some of its segments."""
        if not entries:
            return self
        remaining = (each for each in self.entries if each not in entries)
        return Timeline(self.number, remaining, listed_from=self.listed_from)

    def _chain(self, after: int, until: int) -> tuple[Entry, ...] | None:
        """Return the changes after *after* up to *until*, as few as possible; None if any is missing."""
        chain: list[Entry] = []
        position = 0
        while after < until:
            best = after
            while position < len(self.changes) and self.changes[position].first_revision <= after + 1:
                if self.changes[position].last_revision > best:
                    best = self.changes[position].last_revision
                    longest = self.changes[position]
                position += 1
            if best == after:
                return None
            chain.append(longest)
            after = best
        return tuple(chain)

    def _spans(self) -> tuple[tuple[int, int], ...]:
        runs = _joined((each.first_revision, each.last_revision) for each in self.changes)
        return _joined(
            (
                base.first_revision,
                max([base.last_revision, *(last for first, last in runs if first <= base.last_revision + 1)]),
            )
            for base in self.bases
        )

    def _spans_text(self) -> str:
        return "revisions " + " and ".join(f"{first} to {last}" for first, last in self.spans) if self.spans else "none"


class Catalog:
    """All timelines of an archive. The methods are those of the newest."""

    def __init__(self, entries: Iterable[Entry], begun: Iterable[int] = ()) -> None:
        """*begun* are numbers of timelines that may have no segments: not yet, or no longer."""
        numbered: dict[int, list[Entry]] = {number: [] for number in begun}
        for entry in entries:
            numbered.setdefault(entry.timeline, []).append(entry)
        self.timelines = tuple(Timeline(number, numbered[number]) for number in sorted(numbered))

    @classmethod
    def of(cls, objects: Iterable[tuple[str, int]]) -> Catalog:
        """Create a catalog from the paths and sizes of objects. Unknown ones are ignored."""
        listed = list(objects)
        return cls(
            (entry for path, size_bytes in listed if (entry := parse(path, size_bytes)) is not None),
            (int(found[1]) for path, _ in listed if (found := _BEGUN.fullmatch(path))),
        )

    @classmethod
    def of_timelines(cls, timelines: Iterable[Timeline]) -> Catalog:
        """Create a catalog from timelines in the order of their numbers."""
        catalog = cls(())
        catalog.timelines = tuple(timelines)
        return catalog

    @property
    def newest(self) -> Timeline:
        """The newest timeline; an empty one if there is none."""
        return self.timelines[-1] if self.timelines else Timeline(1, ())

    @property
    def gaps(self) -> tuple[Gap, ...]:
        """The ranges of revisions that cannot be restored."""
        return self.newest.gaps

    def latest(self) -> int:
        """Return the last revision that can be restored; 0 if there is none."""
        return self.newest.latest()

    def cover(self, revision: int) -> Cover:
        """Return the segments for the state at *revision*. Raises NotCovered."""
        return self.newest.cover(revision)

    def at(self, time_ms: int, times: Times) -> int:
        """Return the last revision that was made until *time_ms*. Raises NotCovered.

        *times* returns the times of a segment, and is called for at most one.
        """
        return self.newest.at(time_ms, times)


def _joined(ranges: Iterable[tuple[int, int]]) -> tuple[tuple[int, int], ...]:
    """Join the *ranges* that overlap or follow each other without a gap. They are sorted by their start."""
    joined: list[tuple[int, int]] = []
    for first, last in ranges:
        if joined and first <= joined[-1][1] + 1:
            joined[-1] = joined[-1][0], max(last, joined[-1][1])
        else:
            joined.append((first, last))
    return tuple(joined)


def parse(path: str, size_bytes: int = 0) -> Entry | None:
    """Parse the name of a segment; None for other objects."""
    found = _NAME.fullmatch(path)
    if found is None:
        return None
    try:
        date = datetime.fromisoformat(f"{found[5]}Z")
    except ValueError:
        return None
    time_ms = (date - _EPOCH) // timedelta(milliseconds=1) + int(found[6])
    return Entry(int(found[3]), int(found[4]), time_ms, int(found[1]), found[2], size_bytes)


def changes_from(timeline: int, revision: int) -> tuple[str, str]:
    """Return the arguments of `Objects.list` for the segments of changes that begin at *revision* or later."""
    folder = f"{timeline:04}/{CHANGES}"
    return folder, f"{folder}/{revision:020}"


def time_text(time_ms: int) -> str:
    """Return a time as in names, such as 20261223T101500250Z."""
    date = _EPOCH + timedelta(milliseconds=time_ms)
    return f"{date:%Y%m%dT%H%M%S}{time_ms % 1000:03}Z"
