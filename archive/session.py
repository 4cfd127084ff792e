"""One session of a recording: from what the archive has to the first fault.

Four threads share the recorder: one reads the watch, one writes segments, one renews the writer's lock, and one merges
segments and makes bases. All decisions are in recorder.py and upkeep.py.
"""

from __future__ import annotations

import io
import tempfile
import threading
from collections import deque
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.archive.base import write_base
from actcd.archive.catalog import BASE, CHANGES, Catalog, Entry, Timeline
from actcd.archive.errors import ArchiveError, DamagedSegment
from actcd.archive.options import Status
from actcd.archive.recorder import OtherHistory, Recorder, SteadyClock
from actcd.archive.source import (
    SNAPSHOT,
    auth_revision,
    checkpoint,
    cluster_and_revision,
    granted,
    save_snapshot,
    watch,
)
from actcd.archive.upkeep import base_reason, merge, merges, superseded
from actcd.client.errors import EtcdError, Unavailable
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import BinaryIO

    import structlog

    from actcd.archive.layout import Lease
    from actcd.archive.objects import Objects
    from actcd.archive.options import Options
    from actcd.archive.recorder import Now
    from actcd.archive.source import Source, Stream
    from actcd.archive.writer_lock import WriterLock

_PACE: Final = 0.7
"""Part of the interval after which the next segment is begun: the rest is for writing it."""
_LEASES_PACE: Final = 0.2
"""Part of the interval in which the TTLs of new leases are requested. Others follow with the next segment."""
_RETRY_S: Final = 0.5
_RETRY_S_MAX: Final = 10.0
_REPEATED_S: Final = 60.0
"""The same error is logged again after this time."""
_UPKEEP_S: Final = 60.0
_AUTH_CHECK_S: Final = 30.0
_AUTH_BASE_S: Final = 600.0
"""Shortest interval between bases that are made because users or roles were changed."""
_STOP_S: Final = 10.0
"""Time for the last changes when the recording is stopped."""


class LockLost(ArchiveError):
    """Another writer has taken over."""


class Errors:
    """Logs each error once, and then at intervals."""

    def __init__(self, logger: structlog.stdlib.BoundLogger, clocks: Callable[[], Now]) -> None:
        self._logger = logger
        self._clocks = clocks
        self._logged_ms = 0
        self.last = ""

    def note(self, error: Exception) -> None:
        text = str(error)
        now_ms = self._clocks().monotonic_ms
        if text != self.last or now_ms - self._logged_ms >= _REPEATED_S * 1000:
            self._logged_ms = now_ms
            self._logger.error("the archive is interrupted", error=text)
        self.last = text

    def clear(self) -> None:
        if self.last:
            self._logger.info("the archive continues")
            self.last = ""


class Session:
    """The recording of one timeline, until something fails or ends it."""

    def __init__(
        self,
        source: Source,
        objects: Objects,
        options: Options,
        logger: structlog.stdlib.BoundLogger,
        clocks: Callable[[], Now],
        errors: Errors,
        lock: WriterLock,
        timeline: Timeline,
    ) -> None:
        self._source = source
        self._objects = objects
        self._options = options
        self._logger = logger
        self._clocks = clocks
        self._errors = errors
        self._lock = lock
        self._timeline = timeline
        self._number = timeline.number
        self._recorder = Recorder(0, (), SteadyClock())
        self._changed = threading.Condition()
        """Guards the recorder, and the set of streams."""
        self._ending = threading.Event()
        self._fault: Exception | None = None
        self._streams: set[Stream] = set()
        self._auth_revision = 0
        self._base_ms = 0
        """When the last base was made, by the clock that only goes on."""
        self._replaced: set[str] = set()
        """Segments that were superseded a round ago."""

    def prepare(self, revision: int) -> None:
        """Continue the timeline, or begin it after the store's *revision*. Raises ObjectsError."""
        timeline = self._timeline
        entries = sorted((*timeline.bases, *timeline.changes), key=lambda each: (each.last_revision, each.kind))
        if not entries:
            self._recorder = Recorder(revision, (), SteadyClock(), has_base=False)
            return
        clock = SteadyClock(max(each.time_ms for each in entries))
        last = entries[-1].last_revision
        try:
            rows = list(self._objects.segment(entries[-1].path, entries[-1].size_bytes).rows(last, last))
            if timeline.bases:
                self._auth_revision = self._auth_revision_of(timeline.bases[-1], timeline.bases[-1].size_bytes)
        except DamagedSegment as error:
            self._logger.warning("a segment is damaged, so a new base follows", error=str(error))
            self._recorder = Recorder(last, (), clock, has_base=False)
        else:
            self._recorder = Recorder(last, rows, clock, has_base=timeline.latest() >= last)

    def status(self) -> Status:
        with self._changed:
            recorder = self._recorder
            return Status(True, recorder.lag_s(self._clocks()), recorder.lag_revisions, recorder.archived_revision)

    def run(self) -> None:
        """Record. Raises the error that has ended the session."""
        threads = [
            threading.Thread(target=self._guarded, args=(work,), name=f"archive-{work.__name__.strip('_')}")
            for work in (self._receive, self._keep_lock, self._keep_up)
        ]
        for thread in threads:
            thread.daemon = True  # a call that hangs does not keep the process alive
            thread.start()
        self._logger.info(
            "recording changes", url=self._objects.url, timeline=self._number, revision=self._recorder.next_revision
        )
        try:
            self._guarded(self._write)
        finally:
            self.end(None)
            for thread in threads:
                thread.join(_STOP_S)
        if self._fault is not None:
            raise self._fault

    def end(self, fault: Exception | None) -> None:
        """End all threads. Changes that were received are still written, unless there is a *fault*."""
        with self._changed:
            if self._fault is None:
                self._fault = fault
            self._ending.set()
            streams = list(self._streams)
            self._changed.notify_all()
        for stream in streams:
            stream.close()

    def _guarded(self, work: Callable[[], None]) -> None:
        try:
            work()
        except Exception as error:  # noqa: BLE001 - raised again by run()
            self.end(error)

    # -- the watch ---------------------------------------------------------------------------------------------------

    def _receive(self) -> None:
        retry_s = _RETRY_S
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._ending.is_set() or self._recorder.has_room)
                if self._ending.is_set():
                    return
                revision = self._recorder.next_revision
            try:
                with self._opened(watch(self._source, revision)) as stream:
                    for answer in stream:
                        if not self._take(rpc.WatchResponse.FromString(answer)):
                            break
                        retry_s = _RETRY_S
                    else:
                        raise Unavailable("the watch has ended")
            except EtcdError as error:
                if self._ending.is_set():
                    return
                self._errors.note(error)
                self._ending.wait(retry_s)
                retry_s = min(2 * retry_s, _RETRY_S_MAX)
            finally:
                with self._changed:
                    self._recorder.disconnect(self._clocks())

    @contextmanager
    def _opened(self, stream: Stream) -> Iterator[Stream]:
        """Let `end` close the *stream*."""
        with self._changed:
            self._streams.add(stream)
            ending = self._ending.is_set()
        try:
            if ending:
                stream.close()
            yield stream
        finally:
            with self._changed:
                self._streams.discard(stream)
            stream.close()

    def _take(self, response: rpc.WatchResponse) -> bool:
        """Take a response. Return whether the watch goes on."""
        revision = response.header.revision
        received = self._recorder.received_revision
        if response.created and revision < received:
            _, current = cluster_and_revision(self._source)
            if current < received:
                raise OtherHistory(f"the store is at revision {current}, and was at {received} before")
            raise Unavailable("the member lags behind the others")
        with self._changed:
            recorder = self._recorder
            if response.compact_revision:
                first = recorder.received_revision + 1
                recorder.skip(response.compact_revision)
                self._logger.warning(
                    "changes were compacted before they could be archived",
                    first_revision=first,
                    last_revision=response.compact_revision,
                )
                return False
            if response.canceled:
                raise Unavailable(f"the watch was ended: {response.cancel_reason}")
            if response.created:
                recorder.connect(revision, self._clocks())
                self._errors.clear()
            waited = recorder.has_changes
            recorder.take(response.events, revision, self._clocks())
            if recorder.has_segment or not waited:
                self._changed.notify_all()
            return not recorder.is_full

    # -- segments of changes -----------------------------------------------------------------------------------------

    def _write(self) -> None:
        """Write segments in their order. After a failure they wait, together with those of later changes."""
        recorder = self._recorder
        waiting: deque[tuple[Entry, bytes]] = deque()
        retry_s = due_ms = stop_ms = 0.0
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._ending.is_set() or waiting or recorder.has_changes)
                if self._ending.is_set():
                    stop_ms = stop_ms or self._now_ms() + _STOP_S * 1000
                    due_ms = 0.0 if not retry_s else due_ms
                    if self._fault or self._now_ms() > stop_ms or not (waiting or recorder.has_changes):
                        return
            began_ms = self._now_ms()
            if recorder.has_changes:
                waiting.append(self._pack(began_ms))
            if began_ms >= due_ms:
                try:
                    self._put(waiting)
                    retry_s, due_ms = 0.0, began_ms + 1000 * self._options.every_s * _PACE
                except ArchiveError as error:
                    self._errors.note(error)
                    retry_s = min(2 * retry_s, _RETRY_S_MAX) or _RETRY_S
                    due_ms = self._now_ms() + 1000 * retry_s
            self._pause((due_ms - self._now_ms()) / 1000, is_failing=retry_s > 0)

    def _pause(self, wait_s: float, *, is_failing: bool) -> None:
        """Wait, but not if there are changes for a whole segment, or if the last ones can be written now."""
        with self._changed:
            self._changed.wait_for(
                lambda: (self._ending.is_set() and not is_failing) or self._recorder.has_segment, max(wait_s, 0.0)
            )

    def _pack(self, now_ms: float) -> tuple[Entry, bytes]:
        """Return the next segment and its content."""
        with self._changed:
            cut = self._recorder.cut()
        for jump in cut.jumps:
            self._logger.warning(
                "the clock was changed, so recorded times are inexact", by_s=jump.jump_ms / 1000, revision=jump.revision
            )
        data = cut.encode(self._new_leases(now_ms + 1000 * self._options.every_s * _LEASES_PACE))
        with self._changed:
            self._recorder.packed(len(data))
        return Entry(cut.first_revision, cut.last_revision, cut.time_ms, self._number, CHANGES), data

    def _put(self, waiting: deque[tuple[Entry, bytes]]) -> None:
        while waiting:
            entry, data = waiting[0]
            self._objects.put(entry.path, data)
            waiting.popleft()
            with self._changed:
                self._recorder.archived()
                self._changed.notify_all()
        self._errors.clear()

    def _now_ms(self) -> int:
        return self._clocks().monotonic_ms

    def _new_leases(self, until_ms: float) -> Iterator[Lease]:
        """Yield the leases of new changes, as many as can be requested until then."""
        while self._now_ms() < until_ms:
            with self._changed:
                lease = next(iter(self._recorder.new_leases), None)
            if lease is None:
                return
            try:
                found = granted(self._source, lease)
            except EtcdError:
                return
            with self._changed:
                self._recorder.new_leases.pop(lease, None)
            if found is not None:
                yield found

    # -- the lock ----------------------------------------------------------------------------------------------------

    def _keep_lock(self) -> None:
        while not self._ending.wait(1.0):
            try:
                if not self._lock.update(self._now_ms() / 1000):
                    raise LockLost(self._lock.holder)
            except ArchiveError as error:
                if isinstance(error, LockLost):
                    raise
                self._errors.note(error)

    # -- merges and bases --------------------------------------------------------------------------------------------

    def _keep_up(self) -> None:
        upkeep_ms = auth_ms = self._now_ms()
        reason = ""
        retry_s = _RETRY_S
        while not self._ending.is_set():
            now_ms = self._now_ms()
            try:
                if now_ms - upkeep_ms >= _UPKEEP_S * 1000:
                    upkeep_ms = now_ms
                    reason = self._merge() or reason
                if now_ms - auth_ms >= _AUTH_CHECK_S * 1000:
                    auth_ms = now_ms
                    reason = self._auth_reason() or reason
                if self._recorder.needs_base:
                    reason = "the archive does not contain the whole state"
                if reason:
                    self._make_base(reason)
                reason, retry_s = "", _RETRY_S
            except (ArchiveError, EtcdError, OSError) as error:
                self._errors.note(error)
                self._ending.wait(retry_s)
                retry_s = min(2 * retry_s, _RETRY_S_MAX)
            self._ending.wait(1.0)

    def _merge(self) -> str:
        """Merge small segments, and delete those that were merged before. Return why a base is needed, or nothing."""
        timelines = Catalog.of(self._objects.list(f"{self._number:04}")).timelines
        if not timelines or not timelines[0].bases:
            return ""
        (timeline,) = timelines
        replaced = {each.path for each in superseded(timeline)}
        self._objects.delete(sorted(replaced & self._replaced))
        self._replaced = replaced
        with self._changed:
            now_ms = self._recorder.time_ms(self._clocks())
        for group in merges(timeline, now_ms):
            if self._ending.is_set():
                break
            out = io.BytesIO()
            merge((self._objects.segment(each.path, each.size_bytes) for each in group), out.write)
            entry = group[-1]._replace(first_revision=group[0].first_revision)
            self._objects.put(entry.path, out.getvalue())
        return base_reason(timeline, now_ms, self._options.base_every_s)

    def _auth_reason(self) -> str:
        if self._now_ms() - self._base_ms < _AUTH_BASE_S * 1000:
            return ""
        return "users or roles were changed" if auth_revision(self._source) != self._auth_revision else ""

    def _make_base(self, reason: str) -> None:
        began_ms = self._now_ms()
        with self._temporary_file() as snapshot, self._temporary_file() as segment:
            received = self._recorder.received_revision
            with self._opened(self._source.stream(SNAPSHOT, rpc.SnapshotRequest(), last=True)) as stream:
                save_snapshot(stream, snapshot)
            if self._ending.is_set():
                return
            with self._changed:
                time_ms = self._recorder.time_ms(self._clocks())
            made = write_base(_path(snapshot), segment.write, partial(checkpoint, self._source), time_ms)
            if made.last_revision < received:
                raise Unavailable(f"the snapshot is of revision {made.last_revision}, and {received} was seen before")
            with self._changed:  # the watch notices if another store has taken the place of this one
                self._changed.wait_for(
                    lambda: self._ending.is_set() or self._recorder.received_revision >= made.last_revision
                )
            if self._ending.is_set():
                return
            entry = Entry(made.first_revision, made.last_revision, time_ms, self._number, BASE)
            self._objects.put(entry.path, _path(segment))
            self._auth_revision = self._auth_revision_of(entry, made.size_bytes)
        self._base_ms = self._now_ms()
        with self._changed:
            self._recorder.archived_base(made.last_revision)
        self._logger.info(
            "archived the whole state",
            reason=reason,
            revision=made.last_revision,
            rows=made.row_count,
            size_bytes=made.size_bytes,
            took_s=(self._base_ms - began_ms) / 1000,
        )

    def _temporary_file(self) -> BinaryIO:
        """Create a file without a name, which disappears however the process ends: snapshots contain secrets."""
        return tempfile.TemporaryFile(dir=self._options.folder or None)

    def _auth_revision_of(self, base: Entry, size_bytes: int) -> int:
        found = dict(self._objects.segment(base.path, size_bytes).bucket("auth"))
        return int.from_bytes(found.get(b"authRevision", b""))


def _path(file: BinaryIO) -> Path:
    """Return a path of *file*, which has no name."""
    file.flush()
    file.seek(0)
    return Path(f"/dev/fd/{file.fileno()}")
