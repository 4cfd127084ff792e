"""Write a bbolt file in one pass over sorted items. Its head is written last."""

from __future__ import annotations

from hashlib import sha256
from typing import TYPE_CHECKING, BinaryIO

from actcd.core import crc32c
from actcd.core.progress import ReportProgress, ignore_progress
from actcd.files.checksums import changed_on_disk
from actcd.storage.bbolt.builder import HEAD_PAGES_COUNT, BoltBuilder
from actcd.storage.bbolt.pages import PAGE_SIZE_BYTES

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

_READ_BYTES = 1 << 20


def write_buckets(
    file: BinaryIO,
    buckets: Iterable[tuple[bytes, Iterable[list[bytes]]]],
    page_size_bytes: int = PAGE_SIZE_BYTES,
    *,
    with_hash: bool = False,
    progress: ReportProgress = ignore_progress,
) -> int:
    """Write *buckets*, each as the arguments of BoltBuilder.bucket(), to the empty *file*.

    *with_hash* appends the SHA-256 of a snapshot, whose calculation is reported to *progress*. Return the size in
    bytes. Raises OSError or Unwritable.
    """
    builder, checksum = BoltBuilder(page_size_bytes), 0
    file.seek(HEAD_PAGES_COUNT * page_size_bytes)
    for piece in _pieces(builder, buckets):
        file.write(piece)
        checksum = crc32c.extend(checksum, piece)
    file.seek(0)
    file.write(builder.head())
    trailer_bytes = file.write(_hash(builder, file, checksum, progress)) if with_hash else 0
    file.flush()
    return builder.size_bytes + trailer_bytes


def _pieces(builder: BoltBuilder, buckets: Iterable[tuple[bytes, Iterable[list[bytes]]]]) -> Iterator[bytes]:
    for name, lists in buckets:
        yield from builder.bucket(name, lists)
    yield builder.finish()


def _hash(builder: BoltBuilder, rest: BinaryIO, written_checksum: int, progress: ReportProgress) -> bytes:
    """Return the SHA-256 of the file. It must not vouch for other bytes than were written."""
    digest, checksum = sha256(builder.head()), 0
    while data := rest.read(_READ_BYTES):
        digest.update(data)
        checksum = crc32c.extend(checksum, data)
        progress("bytes hashed", rest.tell(), builder.size_bytes)
    if checksum != written_checksum:
        raise changed_on_disk(rest.name)
    return digest.digest()
