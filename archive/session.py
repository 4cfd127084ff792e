"""One session of a recording: its jobs (jobs/) run on threads, from the end of the archive until the first fault."""

from __future__ import annotations

import threading
from functools import partial
from typing import TYPE_CHECKING

from actcd.archive.base import auth_version_of
from actcd.archive.errors import ArchiveError, DamagedSegment, ObjectsError
from actcd.archive.jobs.auth import keep_auth
from actcd.archive.jobs.maintain import Maintenance
from actcd.archive.jobs.probe import probe
from actcd.archive.jobs.receive import receive
from actcd.archive.jobs.shared import SessionEnded
from actcd.archive.jobs.upload import STOP_S, upload
from actcd.archive.recorder import Recorder, SteadyClock

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.archive.catalog import Timeline
    from actcd.archive.jobs.shared import Shared
    from actcd.archive.objects import Objects
    from actcd.archive.source import AuthVersion
    from actcd.archive.writer_lock import WriterLock


class LockLost(ArchiveError):
    """Another writer has taken over."""


def resume(
    objects: Objects, timeline: Timeline, revision: int, now_ms: int, logger: structlog.stdlib.BoundLogger
) -> tuple[Recorder, AuthVersion | None]:
    """Return a recorder that continues *timeline*, and the version of its users and roles. Raises ObjectsError.

    An empty timeline begins after the store's *revision*.
    """
    entries = sorted((*timeline.bases, *timeline.changes), key=lambda each: (each.last_revision, each.kind))
    if not entries:
        return Recorder(revision, (), SteadyClock(now_ms), has_base=False), None
    clock = SteadyClock(max(each.time_ms for each in (*entries, *timeline.auth)))
    last, auth = entries[-1].last_revision, None
    try:
        rows = list(objects.segment(entries[-1].path, entries[-1].size_bytes).rows(last, last))
        if entry := timeline.auth_at(last):
            auth = auth_version_of(objects.segment(entry.path, entry.size_bytes).bucket("auth"))
    except DamagedSegment as error:
        logger.warning("a segment is damaged, so a new base follows", error=str(error))
        return Recorder(last, (), clock, has_base=False), None
    return Recorder(last, rows, clock, has_base=timeline.latest() >= last), auth


def run_session(shared: Shared, lock: WriterLock) -> None:
    """Record until `shared.end` is called. Raises the error that has ended the session."""
    jobs: dict[str, Callable[[], None]] = {
        "receive": partial(receive, shared),
        "probe": partial(probe, shared),
        "auth": partial(keep_auth, shared),
        "maintain": Maintenance(shared).run,
        "lock": partial(_keep_lock, shared, lock),
    }
    # Daemon threads, so that a call that hangs does not keep the process alive.
    threads = [
        threading.Thread(target=_guarded, args=(shared, job), name=f"archive-{name}", daemon=True)
        for name, job in jobs.items()
    ]
    shared.logger.info(
        "recording changes", url=shared.objects.url, timeline=shared.timeline, revision=shared.recorder.next_revision
    )
    for thread in threads:
        thread.start()
    try:
        _guarded(shared, partial(upload, shared))
    finally:
        shared.end(None)
        for thread in threads:
            thread.join(STOP_S)
    if shared.fault is not None:
        raise shared.fault


def _guarded(shared: Shared, job: Callable[[], None]) -> None:
    try:
        job()
    except SessionEnded:
        pass
    except Exception as error:  # noqa: BLE001 - raised again by run_session()
        shared.end(error)


def _keep_lock(shared: Shared, lock: WriterLock) -> None:
    while not shared.ending.wait(min(shared.poll_s, 1.0)):
        with shared.changed:  # a full buffer stops the watch, and would stop that of another writer, too
            revision = shared.recorder.received_revision if shared.recorder.has_room else 0
        try:
            if not lock.update(shared.now_s(), revision):
                raise LockLost(lock.holder)
        except ObjectsError as error:
            shared.errors.note("lock", error)
        else:
            shared.errors.clear("lock")
