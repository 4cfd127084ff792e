"""Make the base of an archive from a snapshot of etcd or actcd."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ArchiveError
from actcd.archive.segment_writer import SegmentWriter
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.bbolt.reader import BoltFile
from actcd.storage.bbolt.status import check_trailer

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from actcd.archive.layout import Checkpoint
    from actcd.archive.segment_writer import Finished

KEY_BUCKET: Final = b"key"
META_BUCKET: Final = b"meta"
_COMPACTIONS: Final = frozenset((b"scheduledCompactRev", b"finishedCompactRev"))
_PUT_KEY_SIZE_BYTES: Final = 17


def write_base(
    snapshot: Path,
    write: Callable[[bytes], object],
    checkpoint: Callable[[int], Checkpoint | None],
    time_ms: int,
) -> Finished:
    """Write the contents of the file *snapshot* as a segment. Raises ArchiveError and OSError.

    *checkpoint* returns the hash of the source at a revision.
    """
    try:
        check_trailer(snapshot)
        with BoltFile(snapshot) as file:
            meta = list(file.items(META_BUCKET))
            compact = max((int.from_bytes(value[:8]) for key, value in meta if key in _COMPACTIONS), default=0)
            last = max(compact, 1)
            writer = SegmentWriter(write, compact_revision=compact, first_revision=last)
            for key, kv in file.items(KEY_BUCKET):
                last = max(last, int.from_bytes(key[:8]))
                writer.add(int.from_bytes(key[:8]), int.from_bytes(key[9:17]), len(key) > _PUT_KEY_SIZE_BYTES, kv)
            writer.add_bucket(META_BUCKET.decode(), meta)
            for name in file.buckets:
                if name not in {KEY_BUCKET, META_BUCKET}:
                    writer.add_bucket(name.decode(), file.items(name))
    except BoltError as error:
        raise ArchiveError(f"the source has sent a damaged snapshot: {error}") from error
    writer.add_time(last, time_ms)
    found = checkpoint(last)
    if found is not None:
        writer.add_checkpoint(found)
    return writer.finish(last)
