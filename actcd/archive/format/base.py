"""Make segments from a snapshot of etcd or actcd: a base, or users and roles alone."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ArchiveError
from actcd.archive.format.layout import AUTH_BUCKETS, AuthMark, AuthVersion, Row
from actcd.archive.format.segment_writer import SegmentWriter
from actcd.core.tuples import make_tuple
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.bbolt.reader import BoltFile, HashCheck

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from pathlib import Path

    from actcd.archive.format.encryption import Recipients
    from actcd.archive.format.layout import Checkpoint, Stamp
    from actcd.archive.format.segment import Segment
    from actcd.archive.format.segment_writer import Finished

KEY_BUCKET: Final = b"key"
META_BUCKET: Final = b"meta"
_COMPACTIONS: Final = frozenset((b"scheduledCompactRev", b"finishedCompactRev"))
_PUT_KEY_SIZE_BYTES: Final = 17


def write_base(
    snapshot: Path,
    write: Callable[[bytes], object],
    checkpoint: Callable[[int], Checkpoint | None],
    time_ms: int,
    stamp: Stamp,
    recipients: Recipients | None,
) -> tuple[Finished, AuthVersion]:
    """Write the contents of the file *snapshot* as a segment. Raises ArchiveError and OSError.

    *checkpoint* returns the hash of the source at a revision.
    """
    with _opened(snapshot) as file:
        meta = list(file.items(META_BUCKET))
        compact = max((int.from_bytes(value[:8]) for key, value in meta if key in _COMPACTIONS), default=0)
        last = max(compact, 1)
        writer = SegmentWriter(write, compact_revision=compact, first_revision=last, recipients=recipients)
        writer.extend(_rows(file))
        last = max(last, writer.last_revision)
        writer.add_bucket(META_BUCKET.decode(), meta)
        auth = _add_auth(file, writer)
        for name in file.buckets:
            if name not in {KEY_BUCKET, META_BUCKET} and name.decode() not in AUTH_BUCKETS:
                writer.add_bucket(name.decode(), file.items(name))
    writer.add_time(last, time_ms)
    writer.stamp = stamp._replace(auth=(AuthMark(last, time_ms, auth),))
    found = checkpoint(last)
    if found is not None:
        writer.add_checkpoint(found)
    return writer.finish(last), auth


def _rows(file: BoltFile) -> Iterator[Row]:
    for key, kv, _ in file.located_items(KEY_BUCKET):
        revision, sub = int.from_bytes(key[:8]), int.from_bytes(key[9:17])
        yield make_tuple(Row, (revision, sub, len(key) > _PUT_KEY_SIZE_BYTES, kv))


def write_auth(
    snapshot: Path, write: Callable[[bytes], object], revision: int, time_ms: int, recipients: Recipients | None
) -> AuthVersion:
    """Write the users and roles in the file *snapshot* as a segment. Raises ArchiveError and OSError."""
    with _opened(snapshot) as file:
        writer = SegmentWriter(write, compact_revision=0, recipients=recipients)
        auth = _add_auth(file, writer)
    writer.stamp = writer.stamp._replace(auth=(AuthMark(revision, time_ms, auth),))
    writer.finish(revision)
    return auth


def auth_version_of(items: Iterable[tuple[bytes, bytes]]) -> AuthVersion:
    """Return the version in the *items* of the bucket `auth`."""
    found = dict(items)
    return AuthVersion(max(int.from_bytes(found.get(b"authRevision", b"")), 1), found.get(b"authEnabled") == b"\1")


def auth_version_in(segment: Segment) -> AuthVersion:
    """Return the version of the users and roles in a base or a segment of them. No key is needed."""
    return segment.stamp.auth[-1].version if segment.stamp.auth else auth_version_of(segment.bucket("auth"))


def _add_auth(file: BoltFile, writer: SegmentWriter) -> AuthVersion:
    buckets = {name: list(file.items(name.encode())) for name in AUTH_BUCKETS}
    for name, items in buckets.items():
        writer.add_bucket(name, items)
    return auth_version_of(buckets["auth"])


@contextmanager
def _opened(snapshot: Path) -> Iterator[BoltFile]:
    try:
        with BoltFile(snapshot, hash_check=HashCheck.REQUIRED) as file:
            yield file
    except BoltError as error:
        raise ArchiveError(
            f"the source has sent a damaged snapshot, or its temporary file is damaged: {error}"
        ) from error
