"""The state that the jobs of a session share, and the end of the session."""

from __future__ import annotations

import tempfile
import threading
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ObjectsError
from actcd.archive.source import SNAPSHOT, save_snapshot
from actcd.proto.rpc_pb2 import SnapshotRequest

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import BinaryIO

    import structlog

    from actcd.archive.catalog import Entry
    from actcd.archive.error_log import ErrorLog
    from actcd.archive.objects import Objects
    from actcd.archive.options import Options
    from actcd.archive.recorder import Now, Recorder
    from actcd.archive.source import AuthVersion, Source, Stream

RETRY_S: Final = 0.5
"""Pause after a failed request. It does not grow, so that the archive catches up as soon as an outage ends."""


class SessionEnded(Exception):
    """Ends a job in the middle of its work."""


@dataclass
class Shared:
    """Used by all threads of a session."""

    source: Source
    objects: Objects
    options: Options
    logger: structlog.stdlib.BoundLogger
    clocks: Callable[[], Now]
    errors: ErrorLog
    cluster_id: int
    timeline: int
    recorder: Recorder
    auth: AuthVersion | None
    """The version of the newest users and roles in the archive; None if it is unknown."""
    changed: threading.Condition = field(default_factory=threading.Condition)
    """Guards the recorder and the set of streams."""
    ending: threading.Event = field(default_factory=threading.Event)
    fault: Exception | None = None
    _streams: set[Stream] = field(default_factory=set)

    @property
    def poll_s(self) -> float:
        """Interval of the requests for changes that no watch reports."""
        return max(self.options.every_s / 2, 0.05)

    def now_s(self) -> float:
        """Return the monotonic time."""
        return self.clocks().monotonic_ms / 1000

    def time_ms(self) -> int:
        """Return the current time of the archive, in ms since 1970."""
        with self.changed:
            return self.recorder.time_ms(self.clocks())

    def end(self, fault: Exception | None) -> None:
        """End all jobs. Changes that were received are still written, unless there is a *fault*."""
        with self.changed:
            self.fault = self.fault or fault
            self.ending.set()
            streams = list(self._streams)
            self.changed.notify_all()
        for stream in streams:
            stream.close()

    @contextmanager
    def opened(self, stream: Stream) -> Iterator[Stream]:
        """Close *stream* after the block, or when the session ends."""
        with self.changed:
            self._streams.add(stream)
        try:
            if self.ending.is_set():
                raise SessionEnded
            yield stream
        finally:
            with self.changed:
                self._streams.discard(stream)
            stream.close()

    def temporary_file(self) -> BinaryIO:
        """Create a file without a name, which disappears however the process ends: snapshots contain secrets."""
        return tempfile.TemporaryFile(dir=self.options.folder or None)

    @contextmanager
    def snapshot(self) -> Iterator[Path]:
        """Download a snapshot of the source to a temporary file. Raises EtcdError and OSError."""
        with self.temporary_file() as file:
            with self.opened(self.source.stream(SNAPSHOT, SnapshotRequest(), last=True)) as stream:
                save_snapshot(stream, file)
            if self.ending.is_set():
                raise SessionEnded
            yield path_of(file)

    def put_from_snapshot(self, entry: Entry, file: BinaryIO) -> None:
        """Upload a segment until that succeeds, so that an outage of the bucket costs the source no more snapshots."""
        with self.changed:  # the watch has to confirm that the snapshot belongs to this timeline
            self.changed.wait_for(lambda: self.ending.is_set() or self.recorder.has_confirmed(entry.last_revision))
        while not self.ending.is_set():
            try:
                self.objects.put(entry.path, path_of(file))
            except ObjectsError as error:
                self.errors.note(entry.kind, error)
                self.ending.wait(RETRY_S)
            else:
                return
        raise SessionEnded


def path_of(file: BinaryIO) -> Path:
    """Return a path of *file*, which has no name."""
    file.flush()
    file.seek(0)
    return Path(f"/dev/fd/{file.fileno()}")
