"""Restore a state of an archive as a snapshot file, which etcdutl and `actcd snapshot restore` accept.

All segments are read and checked before anything is written. Memory does not depend on the size of the store; segments
in a bucket are copied to a temporary folder first, because they are read twice.
"""

from __future__ import annotations

import os
from hashlib import sha256
from typing import TYPE_CHECKING, BinaryIO, Final, NamedTuple

from actcd.archive.catalog import NotCovered, Timeline
from actcd.archive.copies import Copies
from actcd.archive.errors import ArchiveError, DamagedSegment, NoSuchObject
from actcd.archive.layout import AUTH_BUCKETS
from actcd.archive.moments import show_moment
from actcd.archive.state import Size, State, measure
from actcd.storage.bbolt.writer import write_buckets
from actcd.wal.datasync import full_sync

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from pathlib import Path

    from actcd.archive.catalog import Entry
    from actcd.archive.reading import Archive, Point
    from actcd.archive.segment import Segment
    from actcd.archive.state import Items

    Progress = Callable[[str, int], None]

_READ_AT_ONCE: Final = 8 << 20
_ROWS_PER_REPORT: Final = 10_000


class Plan(NamedTuple):
    """A state whose segments were checked."""

    point: Point
    state: State
    size: Size
    warnings: tuple[str, ...]
    """Descriptions of damaged segments that others could replace."""


def prepare(archive: Archive, point: Point, folder: Path, progress: Progress) -> Plan:
    """Read and check the segments of the state at *point*, with temporary copies in *folder*.

    Other segments with the same revisions replace damaged ones. Raises ArchiveError, which names the damage and
    the last state before it, if there are none.
    """
    timeline = archive.timeline(point.timeline)
    copies = Copies(archive.objects, folder)
    damage: dict[Entry, str] = {}
    while True:
        sound = timeline.without(damage)
        try:
            cover = sound.cover(point.revision)
        except NotCovered as error:
            if not damage:
                raise
            raise ArchiveError("; ".join((*damage.values(), _last_before(archive, sound, point)))) from error
        segments: list[Segment] = []
        size = Size(0, 0, 0)
        for entry in (cover.base, *cover.changes):
            try:
                segment = copies.segment(entry)
                segment.check()
                if (segment.first_revision, segment.last_revision) != entry[:2]:
                    damage[entry] = f"{segment.name} contains other revisions than its name says"
                    break
                after = segments[-1].last_revision if segments else 0
                size = measure(segment, after + 1, point.revision, size, progress)
            except (DamagedSegment, NoSuchObject) as error:
                damage[entry] = str(error)
                break
            segments.append(segment)
        else:
            warnings = [f"{each}; other segments contain the same revisions" for each in damage.values()]
            auth = _auth(archive, sound, point, warnings)
            return Plan(point, State(point.revision, segments[0], segments[1:], auth), size, tuple(warnings))


def _auth(archive: Archive, timeline: Timeline, point: Point, warnings: list[str]) -> dict[str, Items]:
    """Return the buckets of users and roles at *point*. A damaged segment adds to *warnings*."""
    while entry := timeline.auth_at(point.revision, point.requested_ms):
        try:
            segment = archive.objects.segment(entry.path, entry.size_bytes)
            return {name: list(segment.bucket(name)) for name in AUTH_BUCKETS}
        except (DamagedSegment, NoSuchObject) as error:
            warnings.append(f"{error}; users, roles and whether authentication is on are those of an earlier moment")
            timeline = timeline.without({entry})
    return {}


def _last_before(archive: Archive, sound: Timeline, point: Point) -> str:
    before = [min(last, point.revision) for first, last in sound.spans if first <= point.revision]
    if not before:
        return "the archive has no earlier state"
    time_ms = archive.time_ms(sound, before[-1])
    made = f" of {show_moment(time_ms)}" if time_ms else ""
    return f"the last state before that is revision {before[-1]}{made}: restore it with --revision {before[-1]}"


def write_snapshot(state: State, path: Path, progress: Progress) -> int:
    """Durably write *state* to a new file, followed by its SHA-256 as in snapshots of etcd. Return the size in bytes.

    Raises ArchiveError, BoltError or OSError; then the file is removed.
    """
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    try:
        with os.fdopen(descriptor, "w+b") as file:
            write_buckets(file, ((name.encode(), _counted(items, progress)) for name, items in state.buckets()))
            size_bytes = _add_digest(file)
            file.flush()
            full_sync(descriptor)
            return size_bytes
    except BaseException:
        path.unlink(missing_ok=True)
        raise


def _counted(items: Iterable[tuple[bytes, bytes]], progress: Progress) -> Iterator[list[bytes]]:
    for count, item in enumerate(items, 1):
        yield list(item)
        if not count % _ROWS_PER_REPORT:
            progress("revisions written", count)


def _add_digest(file: BinaryIO) -> int:
    digest = sha256()
    file.seek(0)
    while data := file.read(_READ_AT_ONCE):
        digest.update(data)
    file.write(digest.digest())
    return file.tell()
