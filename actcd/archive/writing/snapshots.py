"""Segments that are made from a snapshot of the store, and wait in a temporary file until they are uploaded."""

from __future__ import annotations

import tempfile
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.errors import ObjectsError
from actcd.archive.format.base import write_auth, write_base
from actcd.archive.format.catalog import AUTH, BASE, Entry
from actcd.archive.writing.recognition import check_digests, check_position
from actcd.archive.writing.source import SNAPSHOT, checkpoint, save_snapshot
from actcd.client.errors import Unavailable
from actcd.files.checksums import ScratchFile
from actcd.files.errors import naming
from actcd.proto.rpc_pb2 import SnapshotRequest

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import BinaryIO

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.format.encryption import Recipients
    from actcd.archive.format.layout import AuthVersion, Stamp
    from actcd.archive.writing.recognition import Landmarks
    from actcd.archive.writing.source import Source


class SegmentFile(NamedTuple):
    """A segment in a file without a name, which disappears however the process ends: it contains secrets."""

    entry: Entry
    auth: AuthVersion
    file: ScratchFile

    def upload(self, objects: Objects) -> None:
        """Write it to the archive, and close the file. After ObjectsError, this can be repeated.

        If the file is damaged, this raises OSError and closes it, too: the segment has to be made again.
        """
        try:
            objects.put_segment(self.entry.path, self.file)
        except ObjectsError as error:
            if self.file.failure is None:
                raise
            self.file.close()
            raise self.file.failure from error
        self.file.close()


class SegmentMaker(NamedTuple):
    """Makes segments of one timeline. The methods raise ArchiveError, EtcdError and OSError."""

    source: Source
    timeline: int
    folder: str
    recipients: Recipients | None

    def base(self, known: Landmarks, stamp: Stamp, time_ms: Callable[[], int]) -> SegmentFile:
        """Make a base, and check that it is of the *known* store."""
        with self._snapshot(known) as (snapshot, file):
            at_ms, hashed = time_ms(), partial(checkpoint, self.source)
            made, auth = write_base(snapshot, file.append, hashed, at_ms, stamp, self.recipients)
            if made.last_revision < known.revision:
                raise Unavailable(
                    f"the snapshot is of revision {made.last_revision}, and {known.revision} was seen before"
                )
            entry = Entry(made.first_revision, made.last_revision, at_ms, self.timeline, BASE, made.size_bytes)
            return SegmentFile(entry, auth, file)

    def auth(self, known: Landmarks, time_ms: int) -> SegmentFile:
        """Make a segment with the users and roles of the *known* store, which counts from its revision on."""
        with self._snapshot(known) as (snapshot, file):
            version = write_auth(snapshot, file.append, known.revision, time_ms, self.recipients)
            return SegmentFile(Entry(known.revision, known.revision, time_ms, self.timeline, AUTH), version, file)

    @contextmanager
    def _snapshot(self, known: Landmarks) -> Iterator[tuple[Path, ScratchFile]]:
        """Download a snapshot. The second file is for the segment, and stays open unless the block fails."""
        folder = self.folder or tempfile.gettempdir()
        with naming(folder), tempfile.TemporaryFile(dir=folder) as snapshot, ExitStack() as unless_made:
            with closing(self.source.stream(SNAPSHOT, SnapshotRequest(), last=True)) as stream:
                save_snapshot(stream, snapshot)
            check_position(self.source, known)
            check_digests(self.source, known)
            yield _path_of(snapshot), unless_made.enter_context(ScratchFile(folder))
            unless_made.pop_all()


def _path_of(file: BinaryIO) -> Path:
    file.flush()
    file.seek(0)
    return Path(f"/dev/fd/{file.fileno()}")
