"""A view of the store as the bbolt file that etcd would have at this revision.

The view does not change, so the store can be written to at the same time. Runs on any thread. All buckets of etcd 3.5
are included, even if they are empty.
"""

from __future__ import annotations

import errno
from itertools import islice
from typing import TYPE_CHECKING, Final

from actcd.core.apply.stored_lease import without_checkpoint
from actcd.core.mvcc.key_encoding import Bucket, after
from actcd.core.mvcc.record_parts import parts_of, sizes_of
from actcd.core.progress import ReportProgress, ignore_progress
from actcd.core.steps import size_of
from actcd.core.version import storage_version
from actcd.files.streams import new_file
from actcd.storage.bbolt.builder import BoltBuilder, Unwritable
from actcd.storage.bbolt.writer import write_buckets

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from actcd.core.mvcc.view import View

KEY_BUCKET: Final = b"key"
_PAUSES_PER_STEP: Final = 16
"""Pauses of the dry run in one call of Export.prepare(), which then takes a few milliseconds."""


def export(
    view: View,
    path: Path,
    *,
    with_hash: bool = False,
    with_checkpoints: bool = True,
    progress: ReportProgress = ignore_progress,
) -> int:
    """Durably write *view* to a new file at *path*, and return its size in bytes. Raises OSError or Unwritable."""
    with new_file(path) as file:
        buckets = dict(_buckets(view, with_checkpoints=with_checkpoints))
        buckets[KEY_BUCKET] = _reported(buckets[KEY_BUCKET], view.revisions_bytes(), progress)
        return write_buckets(file, buckets.items(), with_hash=with_hash, progress=progress)


def _reported(lists: Iterator[list[bytes]], total_bytes: int, progress: ReportProgress) -> Iterator[list[bytes]]:
    written_bytes = 0
    for parts in lists:
        yield parts
        written_bytes += size_of(parts)
        progress("bytes written", written_bytes, total_bytes)


class Export:
    """The file as a stream, which is built while it is read and takes no disk space. Used by one thread at a time.

    The first page states the size of the file, so a dry run comes first. It takes the sizes of the records from their
    indexes. The view stays open until the last byte is read.
    """

    def __init__(self, view: View, *, with_checkpoints: bool = True) -> None:
        """*view* must be pinned."""
        self._plan = BoltBuilder()
        self._dry_run = _dry_run(view, self._plan, with_checkpoints=with_checkpoints)
        self._pieces = _pieces(view, self._plan, with_checkpoints=with_checkpoints)
        self._piece = b""
        self._read_bytes = 0
        """Position in the piece."""
        self.size_bytes = 0
        """Available when prepare() has finished."""
        self.storage_version = storage_version(view)
        """The layout version as in etcd 3.6 and later; empty before."""

    def prepare(self) -> bool:
        """Continue the dry run. Return True when the file can be read. Raises OSError."""
        try:
            if sum(1 for _ in islice(self._dry_run, _PAUSES_PER_STEP)) == _PAUSES_PER_STEP:
                return False
        except Unwritable as error:
            raise OSError(errno.EFBIG, str(error)) from error
        self.size_bytes = self._plan.size_bytes
        return True

    def read(self, size_bytes: int) -> bytes:
        """Return at most *size_bytes* of the next bytes; empty at the end. Raises OSError."""
        assert self.size_bytes, "not prepared"
        if self._read_bytes >= len(self._piece):
            self._piece, self._read_bytes = next(self._pieces, b""), 0
        self._read_bytes += size_bytes
        return self._piece[self._read_bytes - size_bytes : self._read_bytes]

    def close(self) -> None:
        """Release the view. Can be called repeatedly."""
        self._dry_run, self._pieces = iter(()), iter(())
        self._piece = b""


def _buckets(view: View, *, with_checkpoints: bool) -> list[tuple[bytes, Iterator[list[bytes]]]]:
    buckets = {KEY_BUCKET: view.revision_parts()}
    for bucket in Bucket:
        rows = view.reader.scan(bucket.prefix, after(bucket.prefix))
        if bucket is Bucket.LEASE and not with_checkpoints:
            rows = ((key, without_checkpoint(lease)) for key, lease in rows)
        buckets[bucket.bucket_name.encode()] = parts_of(rows, ())
    return [(name, buckets[name]) for name in sorted(buckets)]


def _dry_run(view: View, plan: BoltBuilder, *, with_checkpoints: bool) -> Iterator[None]:
    for name, lists in _buckets(view, with_checkpoints=with_checkpoints):
        yield from plan.skip_bucket(name, view.revision_part_sizes() if name == KEY_BUCKET else map(sizes_of, lists))
    plan.finish()


def _pieces(view: View, plan: BoltBuilder, *, with_checkpoints: bool) -> Iterator[bytes]:
    yield plan.head()
    builder = BoltBuilder()
    for name, lists in _buckets(view, with_checkpoints=with_checkpoints):
        yield from builder.bucket(name, lists)
    last = builder.finish()
    assert builder.head() == plan.head(), "the dry run differs from the file"
    yield last
