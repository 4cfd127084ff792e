"""Record a cluster into an archive, until it is stopped.

A recording consists of sessions (session.py). After a fault, the next one continues from the end of the archive.
"""

from __future__ import annotations

import secrets
import threading
import time
from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from actcd.archive.catalog import Catalog, Timeline
from actcd.archive.error_log import ErrorLog
from actcd.archive.errors import ArchiveError
from actcd.archive.identity import Refused, claim
from actcd.archive.jobs.shared import RETRY_S, Shared
from actcd.archive.layout import codecs
from actcd.archive.options import Status
from actcd.archive.recorder import Now, OtherHistory
from actcd.archive.session import LockLost, resume, run_session
from actcd.archive.source import cluster_and_revision
from actcd.archive.writer_lock import RENEW_S, WriterLock
from actcd.client.errors import EtcdError

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.archive.objects import Objects
    from actcd.archive.options import Options
    from actcd.archive.source import Source

_STANDBY_TIMEOUT_S = 0.5
"""For the reads of a writer that stands by. Short, because the lock is not polled meanwhile."""


def read_clocks() -> Now:
    """Return the current time."""
    return Now(time.time_ns() // 1_000_000, time.monotonic_ns() // 1_000_000)


class Recording:
    """Writes the history of *source* to *objects*."""

    def __init__(
        self,
        source: Source,
        objects: Objects,
        options: Options,
        logger: structlog.stdlib.BoundLogger,
        clocks: Callable[[], Now] = read_clocks,
    ) -> None:
        self._source = source
        self._objects = objects
        self._options = options
        self._logger = logger
        self._clocks = clocks
        self._stopping = threading.Event()
        self._lock = WriterLock(objects, options.name, secrets.token_hex(8), options.every_s)
        self._session: Shared | None = None
        self._claimed = False
        self._new_timeline = False
        self._errors = ErrorLog(logger, clocks)
        self._idle = Status()
        """The state when the last session ended, or another writer was active."""
        self._idle_ms: int | None = clocks().monotonic_ms
        """The monotonic time of that state, from which the lag grows. None: another writer is active."""

    @property
    def url(self) -> str:
        """The archive's place."""
        return self._objects.url

    def stop(self) -> None:
        """Write the changes received so far, and let `run` return. Called by any thread."""
        self._stopping.set()
        session = self._session
        if session is not None:
            session.end(None)

    def status(self) -> Status:
        """Return the present state. Called by any thread."""
        session, idle_ms, found = self._session, self._idle_ms, self._idle
        if session is not None:
            found = _status_of(session)
        elif idle_ms is not None:
            found = found._replace(lag_s=found.lag_s + (self._clocks().monotonic_ms - idle_ms) / 1000)
        return found._replace(error=self._errors.current)

    def run(self) -> None:
        """Record until `stop` is called, then close the source.

        Raises Refused if the archive is that of another cluster, and MissingPackages.
        """
        try:
            codecs()
            self._run()
        finally:
            self._release()
            self._source.close()

    def _run(self) -> None:
        while not self._stopping.is_set():
            try:
                self._record()
            except OtherHistory as error:
                self._new_timeline = True
                self._logger.warning("the store's history is not that of the archive", reason=str(error))
            except LockLost:
                self._logger.warning("another writer has taken over the archive", writer=self._lock.holder)
            except Refused:
                raise
            except (ArchiveError, EtcdError, OSError) as error:
                self._errors.note("session", error)
                if self._idle_ms is None:
                    self._idle_ms = self._clocks().monotonic_ms
                if isinstance(error, EtcdError):  # another writer may be able to reach the cluster
                    self._release()
                self._stopping.wait(RETRY_S)

    def _release(self) -> None:
        with suppress(ArchiveError):
            self._lock.release()

    def _record(self) -> None:
        cluster_id, _ = cluster_and_revision(self._source)
        created = datetime.fromtimestamp(self._clocks().wall_ms // 1000, UTC).isoformat()
        if claim(self._objects, cluster_id, created, may_create=not self._claimed):
            self._logger.info("created an archive", url=self._objects.url, cluster_id=f"{cluster_id:x}")
        self._claimed = True
        if not self._wait_for_lock():
            return
        timeline = Catalog.of(self._objects.list()).newest
        if self._new_timeline:
            timeline = Timeline(timeline.number + 1, ())
            self._new_timeline = False
        _, revision = cluster_and_revision(self._source)
        recorder, auth = resume(self._objects, timeline, revision, self._clocks().wall_ms, self._logger)
        self._errors.clear()
        self._session = session = Shared(
            self._source,
            self._objects,
            self._options,
            self._logger,
            self._clocks,
            self._errors,
            cluster_id,
            timeline.number,
            recorder,
            auth,
        )
        try:
            if not self._stopping.is_set():  # `stop` may have been called before the session existed
                run_session(session, self._lock)
        finally:
            self._idle, self._idle_ms = _status_of(session)._replace(writing=False), self._clocks().monotonic_ms
            self._session = None

    def _wait_for_lock(self) -> bool:
        """Return True when the lock is held, or False when the recording is stopped."""
        revision = 0
        while not self._lock.update(self._clocks().monotonic_ms / 1000, revision):
            if self._idle_ms is not None:
                self._errors.clear()
                self._logger.info("another writer writes the archive", writer=self._lock.holder)
                self._idle, self._idle_ms = Status(), None
            if self._stopping.wait(min(self._options.every_s / 2, RENEW_S)):
                return False
            try:
                _, revision = cluster_and_revision(self._source, _STANDBY_TIMEOUT_S)
            except EtcdError:
                revision = 0  # without a quorum, this writer would do no better
        return True


def _status_of(session: Shared) -> Status:
    with session.changed:
        recorder = session.recorder
        return Status(True, recorder.lag_s(session.clocks()), recorder.lag_revisions, recorder.archived_revision)
