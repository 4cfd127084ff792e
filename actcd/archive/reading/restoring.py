"""Restore a state of an archive as etcd's buckets, or as a snapshot file for etcdutl and `actcd snapshot restore`.

All segments are read and checked before anything is written. Memory does not depend on the size of the store; segments
are copied to a temporary folder first (copies.py).
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.errors import ArchiveError, DamagedSegment
from actcd.archive.format.base import auth_version_in
from actcd.archive.format.catalog import AUTH, NotCovered, Timeline
from actcd.archive.format.joins import intact_cover
from actcd.archive.format.layout import AUTH_BUCKETS, UNREADABLE_AUTH
from actcd.archive.moments import show_moment
from actcd.archive.reading.copies import Copies
from actcd.archive.reading.points import auth_mark
from actcd.archive.reading.state import ALARM, KEY, Size, State, measure
from actcd.core.mvcc.backend import batches
from actcd.core.progress import ReportProgress, counted
from actcd.files.streams import new_file
from actcd.proto.rpc_pb2 import CORRUPT, AlarmMember
from actcd.storage.bbolt.load import Database
from actcd.storage.bbolt.writer import write_buckets

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from actcd.archive.format.catalog import Entry
    from actcd.archive.reading.archive import Archive
    from actcd.archive.reading.points import Point
    from actcd.archive.reading.state import Items


class Plan(NamedTuple):
    """A state whose segments were checked."""

    point: Point
    state: State
    size: Size
    warnings: tuple[str, ...]
    """Sentences for the operator, such as on damaged segments, or on users and leases of another revision."""


class OldUsers(ArchiveError):
    """The keys of a state can be restored, but not its users and roles."""


class CorruptBase(ArchiveError):
    """The base of a state was taken while its cluster had the alarm CORRUPT."""


class _Doubts(NamedTuple):
    """Reasons to refuse a state, unless the operator accepts them. Each is empty if it does not apply."""

    old_users: str
    corrupt: str


def prepare(
    archive: Archive,
    point: Point,
    folder: Path,
    progress: ReportProgress,
    *,
    accepts_old_users: bool = False,
    accepts_corrupt: bool = False,
) -> Plan:
    """Read and check the segments of the state at *point*, with temporary copies in *folder*.

    Other segments with the same revisions replace damaged ones. Raises ArchiveError, which names the damage and
    the last state before it, if there are none.
    """
    copies = Copies(archive.objects, folder, progress)
    read = partial(archive.listing.again, lambda: _prepare(archive, point, copies, progress))
    plan, doubts = read()
    if doubts.old_users:  # a listing has the users before the changes, and a running writer may have added both since
        archive.listing.refresh()
        plan, doubts = read()
    warnings = list(plan.warnings)
    if doubts.corrupt:
        if not accepts_corrupt:
            raise CorruptBase(
                f"{doubts.corrupt}, so its keys may be wrong. Choose an earlier state with --revision or --at, or "
                "restore this one with --accept-corrupt"
            )
        warnings.append(f"{doubts.corrupt}: check the data")
    if doubts.old_users:
        if not accepts_old_users:
            raise OldUsers(
                f"{doubts.old_users}. With --accept-old-users, the keys are restored with the users and roles that "
                "the archive has, and authentication may be off"
            )
        warnings.append(f"{doubts.old_users}; check the users, the roles and whether authentication is on")
    return plan._replace(warnings=tuple(warnings))


def _prepare(archive: Archive, point: Point, copies: Copies, progress: ReportProgress) -> tuple[Plan, _Doubts]:
    timeline = archive.timeline(point.timeline)
    archive.listing.check_overlap(timeline, point.revision)
    faults: dict[Entry, str] = {}
    try:
        cover = intact_cover(timeline, point.revision, copies.segment, faults)
    except NotCovered as error:
        if not faults:
            raise
        archive.listing.check_not_cold(timeline, point.revision)
        raise DamagedSegment(
            "; ".join((*faults.values(), _last_before(archive, timeline.without(faults), point)))
        ) from error
    warnings = [f"{each}; other segments contain the same revisions" for each in faults.values()]
    if cover.base.last_revision > point.revision:
        archive.listing.check_not_cold(timeline, point.revision)  # cold segments would give the exact state
        warnings.append(
            f"revision {point.revision} is only in the history of a later base: leases, users and roles are those of "
            f"revision {cover.base.last_revision}"
        )
        auth, old_users = dict[str, "Items"](), ""
    else:
        auth, old_users = _auth(archive, timeline, point, copies)
        if not old_users and (foreign := _foreign_auth(timeline, point, cover.changes, copies)):
            old_users = (
                f"the writer of revision {point.revision} had not seen the users and roles of {foreign.path}, so "
                "they may be those of a copy of the cluster"
            )
    segments = [copies.segment(each) for each in (cover.base, *cover.changes)]
    corrupt = ""
    if any(AlarmMember.FromString(key).alarm == CORRUPT for key, _ in segments[0].bucket(ALARM)):
        corrupt = f"the source had the alarm CORRUPT when the base of revision {cover.base.last_revision} was taken"
    size, after = Size(0, 0, 0), 0
    row_count = sum(segment.row_count for segment in segments)
    for segment in segments:
        size = measure(
            segment, after + 1, point.revision, size, lambda done: progress("revisions read", done, row_count)
        )
        after = segment.last_revision
    state = State(point.revision, segments[0], segments[1:], auth)
    return Plan(point, state, size, tuple(warnings)), _Doubts(old_users, corrupt)


def _auth(archive: Archive, timeline: Timeline, point: Point, copies: Copies) -> tuple[dict[str, Items], str]:
    """Return the buckets of users and roles at *point*, and why they are older ones, if they are."""
    mark = auth_mark(archive.listing, archive.listing.line(point.timeline), point.revision, point.requested_ms)
    damage = ""
    while entry := timeline.auth_at(point.revision, point.requested_ms):
        try:
            segment = copies.segment(entry)
        except DamagedSegment as error:
            if entry.kind == AUTH:  # a base does not mean that they were changed
                damage = damage or str(error)
            timeline = timeline.without({entry})
            continue
        buckets: dict[str, Items] = {name: list(segment.bucket(name)) for name in AUTH_BUCKETS}
        if damage or mark is None or (mark.revision, mark.time_ms) < (entry.last_revision, entry.time_ms):
            return buckets, damage
        if UNREADABLE_AUTH != mark.version <= auth_version_in(segment):  # a snapshot may be later than the poll
            return buckets, damage
        return buckets, (
            f"the users and roles that the source had since revision {mark.revision} of {show_moment(mark.time_ms)} "
            "are not in the archive"
        )
    return {}, damage


def _foreign_auth(timeline: Timeline, point: Point, changes: Sequence[Entry], copies: Copies) -> Entry | None:
    """Return the segment with the users and roles at *point* if the writer of the last *changes* knew only older ones.

    A writer marks new users as soon as it sees them, so such a segment is probably from another writer, which had lost
    the lock. The store of one of the two may be a copy.
    """
    entry = timeline.auth_at(point.revision, point.requested_ms)
    if not changes or entry is None or entry.last_revision == point.revision:
        return None
    mark = max(copies.segment(changes[-1]).stamp.auth, default=None)
    if mark is None or mark.time_ms >= entry.time_ms:
        return None
    with suppress(DamagedSegment):  # such a base is not used
        if UNREADABLE_AUTH != mark.version < auth_version_in(copies.segment(entry)):
            return entry
    return None


def _last_before(archive: Archive, intact: Timeline, point: Point) -> str:
    before = [min(last, point.revision) for first, last in intact.spans if first <= point.revision]
    if not before:
        return "the archive has no earlier state"
    time_ms = archive.time_ms(intact, before[-1])
    made = f" of {show_moment(time_ms)}" if time_ms else ""
    return f"the last state before that is revision {before[-1]}{made}: restore it with --revision {before[-1]}"


def database_of(plan: Plan, progress: ReportProgress) -> Database:
    """Return the state as etcd's buckets, which are read from the segments on demand. That may raise ArchiveError."""
    row_count = plan.size.row_count
    buckets = (
        (name.encode(), counted(items, progress, "revisions written", row_count) if name == KEY else items)
        for name, items in plan.state.buckets(progress=progress)
    )
    return Database(f"the archived state of revision {plan.point.revision}", buckets)


def write_snapshot(plan: Plan, path: Path, progress: ReportProgress) -> int:
    """Durably write the state to a new file, followed by its SHA-256 as in snapshots of etcd. Return the size in bytes.

    Raises ArchiveError, BoltError or OSError.
    """
    with new_file(path) as file:
        return write_buckets(file, _buckets(plan, progress), with_hash=True, progress=progress)


def _buckets(plan: Plan, progress: ReportProgress) -> Iterator[tuple[bytes, Iterator[list[bytes]]]]:
    for name, items in database_of(plan, progress).buckets:
        yield name, (list(chain.from_iterable(batch)) for batch in batches(items))
