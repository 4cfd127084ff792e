"""Write a bbolt file in one pass over sorted items. Its head is written last."""

from __future__ import annotations

from typing import TYPE_CHECKING, BinaryIO

from actcd.storage.bbolt.builder import HEAD_PAGES_COUNT, BoltBuilder
from actcd.storage.bbolt.pages import PAGE_SIZE_BYTES

if TYPE_CHECKING:
    from collections.abc import Iterable


def write_buckets(
    file: BinaryIO,
    buckets: Iterable[tuple[bytes, Iterable[list[bytes]]]],
    page_size_bytes: int = PAGE_SIZE_BYTES,
) -> int:
    """Write *buckets*, each as the arguments of BoltBuilder.bucket(), to the empty *file*.

    Return its size in bytes. Raises OSError or Unwritable.
    """
    builder = BoltBuilder(page_size_bytes)
    file.seek(HEAD_PAGES_COUNT * page_size_bytes)
    for name, lists in buckets:
        file.writelines(builder.bucket(name, lists))
    file.write(builder.finish())
    file.seek(0)
    file.write(builder.head())
    file.flush()
    return builder.size_bytes
