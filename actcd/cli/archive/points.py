"""The state that --at, --revision or --before-delete select, and the check that the archive reaches it.

If the archive may lack changes before a time, a restore waits for the writer and then refuses. `now` and
--before-delete are refused only if a running cluster has such changes, because in a disaster no archive reaches them.
"""

from __future__ import annotations

import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ColdObject, NoSuchObject
from actcd.archive.moments import is_now, milliseconds, show_moment
from actcd.archive.timelines.identity import UnusableArchive, read_identity
from actcd.archive.timelines.writer_lock import STALE_S
from actcd.cli.archive.common import AT, BEFORE_DELETE, REVISION, TIMELINE, moment, other_timelines, print_note
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CommandError
from actcd.core.membership.succession import are_related

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from datetime import datetime

    from actcd.archive.reading.archive import Archive, Moment
    from actcd.archive.reading.points import Point
    from actcd.archive.timelines.lineage import Line
    from actcd.cli.command import Invocation

_WAIT_S_MAX: Final = 120.0
"""Limit of the wait for a writer with a long `every-s`. It may be dead, and a restore is urgent."""


def owner_of(archive: Archive) -> int:
    """Return the id of the archive's cluster; 0 if `archive.json` has expired or is unreadable."""
    with suppress(ColdObject, NoSuchObject, UnusableArchive):
        return read_identity(archive.objects).owner_id
    return 0


def is_foreign(owner_id: int, cluster_ids: Iterable[int]) -> bool:
    """Return whether both sides are known, and the cluster *owner_id* is related to none of *cluster_ids*."""
    related = [are_related(owner_id, each) for each in cluster_ids]
    return bool(owner_id and related) and not any(related)


def chosen_point(archive: Archive, given: Invocation, cluster_revision: int = 0) -> Point:
    """Return the state that the flags select, and print notes about it. Raises CommandError and ArchiveError.

    *cluster_revision* is that of the archive's running cluster; 0 if it is unknown.
    """
    if given[BEFORE_DELETE]:
        if given[AT] or given[REVISION]:
            raise CommandError("--before-delete excludes --at and --revision", EXIT_BAD_ARGUMENTS)
        return _before_delete(archive, given, cluster_revision)
    at = moment(given)
    if isinstance(at, int):
        if at <= cluster_revision:
            _await_revision(archive, at)
    elif at and (cluster_revision or not is_now(given[AT])):
        _check_reached(archive, given, at, cluster_revision)
    return noted_points(archive, at)[0]


def _check_reached(archive: Archive, given: Invocation, at: datetime, cluster_revision: int) -> None:
    """Raise CommandError if the store may have had another state *at* that time than the archive has."""
    if archive.point(at).complete_ms:
        if cluster_revision:
            _await_revision(archive, cluster_revision)
        else:
            _await_writer(archive, "that moment", lambda line: line.complete_ms >= milliseconds(at))
    point = archive.point(at)
    has_all = 0 < cluster_revision <= point.revision
    if (point.complete_ms or point.unsure_until) and not has_all:
        raise _refusal(given, point, _not_reached(point, cluster_revision), "state before that moment")


def noted_points(archive: Archive, *moments: Moment | None) -> list[Point]:
    """Return the state at each moment; None is the last one. Print a note if the cluster may have had another state."""
    points = []
    for at in moments:
        point = archive.point(at)
        if at is None and _age_s(line := archive.listing.line(point.timeline)) > STALE_S:
            point = point._replace(complete_ms=line.complete_ms)
        points.append(point)
    for uncertainty in dict.fromkeys(uncertainty for point in points for uncertainty in _uncertainties(point)):
        print_note(uncertainty)
    return points


def _uncertainties(point: Point) -> Iterator[str]:
    if point.complete_ms:
        yield (
            f"timeline {point.timeline} is known to be complete only until {show_moment(point.complete_ms)}. "
            "This is its last state: the cluster may have had later changes"
        )
    if point.clock_jump_ms < 0:
        yield (
            f"the writer's clock was set back by up to {-point.clock_jump_ms / 1000:.0f} s, so that time may have "
            f"occurred twice. Revision {point.revision} is the state at its first occurrence: for a later state, find "
            "its revision with `actcd archive history`, and use --revision"
        )
    elif point.clock_jump_ms:
        yield (
            f"the writer's clock jumped by {point.clock_jump_ms / 1000:+.0f} s after revision {point.revision}, "
            "so times around it are inexact: prefer --revision"
        )
    if point.unsure_until:
        yield (
            f"the archive was interrupted at that time: revisions {point.revision + 1} to {point.unsure_until} "
            "may have been made before, too"
        )


def _before_delete(archive: Archive, given: Invocation, cluster_revision: int) -> Point:
    """Return the state before the last archived deletion. A later one may be among revisions that the archive lacks."""
    key = given[BEFORE_DELETE]
    if given[TIMELINE] and given[TIMELINE] != archive.catalog.newest.number:
        cluster_revision = 0  # the cluster has left that timeline
    _await_revision(archive, cluster_revision)
    line = archive.listing.line(archive.newest().number)
    deleted = next((change.revision for change in archive.history_before(key) if change.is_delete), 0)
    lack = _lack_after(line, deleted, cluster_revision)
    if not deleted:
        hints = "; ".join(filter(None, (lack, other_timelines(archive))))
        raise CommandError(f"the archive contains no deletion of {key!r}{hints and f': {hints}'}")
    point = archive.point(deleted - 1)
    if lack:
        uncertainty = f"{key!r} may have been deleted again after revision {deleted}: {lack}"
        if cluster_revision > deleted:
            raise _refusal(given, point, uncertainty, "state before a deletion of that key")
        print_note(uncertainty)
    return point


def _lack_after(line: Line, revision: int, cluster_revision: int) -> str:
    """Return which changes after *revision* the timeline lacks, or may lack; empty if it has all."""
    timeline = line.timeline
    if lost := [gap for gap in timeline.gaps if gap[0] > revision]:
        return f"timeline {line.number} lacks the revisions {lost[-1][0]} to {lost[-1][1]}"
    if timeline.latest() < (last := max(cluster_revision, timeline.last_revision)):
        return f"timeline {line.number} lacks the newest changes, after revision {timeline.latest()} and up to {last}"
    if cluster_revision:
        return ""
    return f"timeline {line.number} is known to be complete only until {show_moment(line.complete_ms)}"


def _await_revision(archive: Archive, revision: int) -> None:
    _await_writer(archive, f"revision {revision}", lambda line: line.timeline.last_revision >= revision)


def _await_writer(archive: Archive, what: str, has_it: Callable[[Line], bool]) -> None:
    """Wait until the newest timeline *has_it*, unless its writer is overdue."""
    asked_ms, is_noted = time.time() * 1000, False
    while not has_it(line := archive.listing.candidates[-1]):
        interval_s = line.claim.within_s if line.claim and not line.claim.is_released else 0
        left_s = min(max(interval_s, STALE_S), _WAIT_S_MAX) - _age_s(line)
        # A writer that has passed the time of the request without this revision archives another store.
        if left_s < 0 or line.complete_ms > asked_ms + STALE_S * 1000:
            return
        if not is_noted:
            print_note(f"waiting for the writer to archive {what}; the last revision is {line.timeline.last_revision}")
            is_noted = True
        time.sleep(1.0)
        archive.listing.refresh()


def _age_s(line: Line) -> float:
    return time.time() - line.complete_ms / 1000


def _not_reached(point: Point, cluster_revision: int) -> str:
    if point.complete_ms:
        cluster = f", and the cluster has revision {cluster_revision}" if cluster_revision else ""
        return (
            f"the archive does not reach that moment: timeline {point.timeline} ends at "
            f"{show_moment(point.complete_ms)} with revision {point.revision}{cluster}"
        )
    return (
        f"the archive was interrupted at that moment, so the state then was one of the revisions {point.revision} "
        f"to {point.unsure_until}. `actcd archive history` and `diff` show their changes"
    )


def _refusal(given: Invocation, point: Point, cause: str, state: str) -> CommandError:
    flags = f"--timeline={point.timeline}", f"--revision={point.revision}"
    command = given.command_line(*flags, without=(AT, BEFORE_DELETE, TIMELINE))
    return CommandError(f"{cause}. Nothing was changed. To take the last archived {state}, run:\n  {command}")
