"""Read a bbolt file from any source, without relying on its contents.

Every length and page number is checked against the file before it is used, and no page is visited twice. So reading
always ends, and needs memory for a single page, whatever the file contains. bbolt has checksums only in its meta pages:
this module ensures that the tree is complete and its keys are in ascending order, but cannot detect damaged values.
Only the SHA-256 at the end of a snapshot does that. Format: docs/internals/bbolt-format.md.
"""

from __future__ import annotations

import struct
from enum import Enum, auto
from hashlib import sha256
from typing import TYPE_CHECKING, NamedTuple, Self

from actcd.core.progress import ReportProgress, ignore_progress
from actcd.files.checksums import TABLE_END_BYTES, Checksums
from actcd.files.filesystem import DISK
from actcd.storage.bbolt.other_files import other_kind_of_file
from actcd.storage.bbolt.pages import (
    BRANCH_PAGE,
    BUCKET_ELEMENT,
    BUCKET_VALUE,
    ELEMENT_SIZE_BYTES,
    LEAF_PAGE,
    META_SIZE_BYTES,
    PAGE_HEADER,
    PAGE_HEADER_SIZE_BYTES,
    PAGE_SIZES_BYTES,
    SECTOR_SIZE_BYTES,
    TRAILER_SIZE_BYTES,
    BoltError,
    MalformedMeta,
    Meta,
    has_trailer,
)

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path
    from types import TracebackType

    from actcd.files.filesystem import File, FileSystem

_HASHED_BYTES_AT_ONCE = 1 << 20


class BoltCorrupt(BoltError):
    """The file is damaged, or is not a bbolt file. The text names the file, the offset and the error."""


class BadTrailer(BoltError):
    """The SHA-256 of a snapshot is missing or does not match its contents."""


class HashCheck(Enum):
    """What to do about the SHA-256 at the end of a file. After a check, all reads return the verified bytes."""

    REQUIRED = auto()
    IF_PRESENT = auto()
    SKIPPED = auto()
    UNLESS_CHECKSUMS = auto()
    """Like IF_PRESENT, but the file may end with a table of checksums instead, which its size shows."""


class _Bucket(NamedTuple):
    root: int
    inline: bytes
    at: int
    """Offset of the inline page in the file."""


class _Page:
    """A leaf or branch. Not a NamedTuple, which takes longer to create than a page to read."""

    def __init__(self, content: bytes, flags: int, element_count: int, at: int) -> None:
        self.content = content
        self.flags = flags
        self.element_count = element_count
        self.at = at
        """Offset in the file."""


class BoltFile:
    """An open bbolt file, which must not be changed while it is open.

    Used by one thread at a time; a context manager.
    """

    def __init__(
        self,
        path: Path,
        fs: FileSystem = DISK,
        hash_check: HashCheck = HashCheck.IF_PRESENT,
        progress: ReportProgress = ignore_progress,
        stage: str = "bytes read",
    ) -> None:
        """Open *path*, and read its list of buckets. Raises BoltCorrupt, BadTrailer or OSError.

        *progress* gets the check of the hash, and then the reading of the pages as *stage*.
        """
        self._path = path
        self._progress = progress
        self._stage = stage
        self._visited_bytes = 0
        self._table: Checksums | None = None
        self._file: File | None = fs.open_to_read(path)
        try:
            size_bytes = self._file.size()
            self.trailer_size_bytes = TRAILER_SIZE_BYTES if has_trailer(size_bytes) else 0
            """Size of the trailer after the database."""
            self._size_bytes = size_bytes - self.trailer_size_bytes
            self._read_at = self._file.read_at
            if hash_check is HashCheck.REQUIRED or (hash_check is not HashCheck.SKIPPED and self.trailer_size_bytes):
                checksums = Checksums(self._file, path)
                self._check_hash(self._file, checksums)
                self._read_at = checksums.read_at
            elif hash_check is HashCheck.UNLESS_CHECKSUMS and size_bytes % SECTOR_SIZE_BYTES == TABLE_END_BYTES:
                self._table = self._load_table(self._file)
                self._read_at = self._table.read_at
            self.meta = self._read_meta()
            self._visited = bytearray(self.meta.page_count)
            self._read_once: set[bytes] = set()
            self._buckets = self._read_buckets()
        except BaseException as error:
            self.close()
            if isinstance(error, BoltError | OSError) and (what := other_kind_of_file(path)):
                raise BoltError(f"{path} is not a snapshot: {what}") from error
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, _type: type[BaseException] | None, _error: BaseException | None, _at: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Close the file. Can be called repeatedly."""
        file, self._file = self._file, None
        if file is not None:
            file.close()

    def _read(self, at: int, size: int) -> bytes:
        assert self._file is not None, "closed"
        try:
            return self._read_at(at, size)
        except OSError:
            # A second read shows whether the file is damaged, or only the first read has failed.
            if self._table is not None and not self._table.is_intact(at, size):
                raise self._corrupt(at, "a block differs from the one that was received") from None
            raise

    def _load_table(self, file: File) -> Checksums:
        table = Checksums(file, self._path)
        if not table.load_table(self._size_bytes):
            raise self._corrupt(self._size_bytes, "its table of checksums is invalid")
        return table

    def _check_hash(self, file: File, checksums: Checksums) -> None:
        """Compare the hash, and add the hashed bytes to *checksums*."""
        path, end = self._path, self._size_bytes
        if not self.trailer_size_bytes:
            raise BadTrailer(
                f"{path} has no hash at its end: expected a size of {TRAILER_SIZE_BYTES} modulo {SECTOR_SIZE_BYTES}, "
                f"found {end} bytes. A file copied from a data directory has none: use --skip-hash-check"
            )
        digest = sha256()
        for at in range(0, end, _HASHED_BYTES_AT_ONCE):
            digest.update(data := file.read_at(at, min(end - at, _HASHED_BYTES_AT_ONCE)))
            checksums.add(data)
            self._progress("bytes hashed", checksums.size_bytes, end)
        if digest.digest() != (stored := file.read_at(end, TRAILER_SIZE_BYTES)):
            raise BadTrailer(
                f"{path} is damaged: expected sha256 {stored.hex()}, as its last {TRAILER_SIZE_BYTES} bytes say, found "
                f"{digest.hexdigest()}"
            )

    @property
    def size_bytes(self) -> int:
        """The size of the database without free space at the end of the file, as reported by bbolt."""
        return self.meta.page_count * self.meta.page_size

    @property
    def buckets(self) -> tuple[bytes, ...]:
        """The names of the buckets, sorted."""
        return tuple(self._buckets)

    def items(self, bucket: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Return the keys and values of *bucket* in order; none if it does not exist.

        The iterator raises BoltCorrupt if the file is damaged. Each bucket can be read only once.
        """
        for key, value, _ in self.located_items(bucket):
            yield key, value

    def located_items(self, bucket: bytes) -> Iterator[tuple[bytes, bytes, int]]:
        """Like items(), but each item also has its offset in the file."""
        found = self._buckets.get(bucket)
        if found is None:
            return
        assert bucket not in self._read_once, bucket
        self._read_once.add(bucket)
        for key, value, flags, at in self._elements(found):
            if flags:
                raise self._corrupt(at, f"an element of bucket {bucket!r} has the flags {flags:#x}")
            yield key, value, at

    # -- the meta pages ----------------------------------------------------------------------------------------------

    def _read_meta(self) -> Meta:
        """Return the newest valid meta page. A crash may have torn one of the two."""
        first, fault = self._try_meta(0)
        sizes = PAGE_SIZES_BYTES if first is None else (first.page_size,)
        seconds = [self._try_meta(size_bytes)[0] for size_bytes in sizes if size_bytes < self._size_bytes]
        metas = [meta for meta in (first, *seconds) if meta is not None]
        if not metas:
            raise self._corrupt(0, f"there is no valid meta page, so the file is damaged or not a bbolt file: {fault}")
        newest = max(metas, key=lambda meta: meta.transaction_id)
        if newest.page_count * newest.page_size > self._size_bytes:
            raise self._corrupt(
                self._size_bytes,
                f"the file is cut off: expected {newest.page_count} pages of {newest.page_size} bytes, "
                f"found {self._size_bytes} bytes",
            )
        return newest

    def _try_meta(self, at: int) -> tuple[Meta | None, str]:
        content = self._read(at, PAGE_HEADER_SIZE_BYTES + META_SIZE_BYTES)
        try:
            meta = Meta.decode(content[PAGE_HEADER_SIZE_BYTES:])
        except MalformedMeta as error:
            return None, str(error)
        if meta.page_size not in PAGE_SIZES_BYTES:
            return None, f"its page size is {meta.page_size} bytes"
        return meta, ""

    def _read_buckets(self) -> dict[bytes, _Bucket]:
        buckets: dict[bytes, _Bucket] = {}
        for name, value, flags, at in self._elements(_Bucket(self.meta.root, b"", 0)):
            if flags != BUCKET_ELEMENT:
                raise self._corrupt(at, f"an element of the root has the flags {flags:#x}, so it is no bucket")
            if len(value) < BUCKET_VALUE.size:
                raise self._corrupt(at, f"the bucket {name!r} has {len(value)} bytes, too few for its header")
            root, _ = BUCKET_VALUE.unpack_from(value)
            buckets[name] = _Bucket(root, value[BUCKET_VALUE.size :], at + len(name) + BUCKET_VALUE.size)
        return buckets

    # -- pages -------------------------------------------------------------------------------------------------------

    def _elements(self, bucket: _Bucket) -> Iterator[tuple[bytes, bytes, int, int]]:
        """Yield key, value, flags and offset of each element of a bucket, and check that the keys are ascending."""
        previous = b""
        pages = iter((self._inline_page(bucket),)) if bucket.root == 0 else self._leaves(bucket.root)
        for page in pages:
            content, count, page_at = page.content, page.element_count, page.at
            size_bytes = len(content)
            table_end = PAGE_HEADER_SIZE_BYTES + ELEMENT_SIZE_BYTES * count
            element = PAGE_HEADER_SIZE_BYTES
            table: Iterator[tuple[int, int, int, int]] = struct.iter_unpack("<4I", content[element:table_end])
            for flags, position, key_size, value_size in table:
                start = element + position
                middle = start + key_size
                end = middle + value_size
                if start < table_end or end > size_bytes:
                    raise self._corrupt(page_at + element, f"an element lies at {start} to {end} of {size_bytes} bytes")
                key = content[start:middle]
                if key <= previous:
                    raise self._corrupt(page_at + element, f"the key {key!r} follows {previous!r}")
                yield key, content[middle:end], flags, page_at + start
                previous = key
                element += ELEMENT_SIZE_BYTES

    def _inline_page(self, bucket: _Bucket) -> _Page:
        content, at = bucket.inline, bucket.at
        if len(content) < PAGE_HEADER_SIZE_BYTES:
            raise self._corrupt(at, f"an inline bucket of {len(content)} bytes has no page")
        _, flags, count, _ = PAGE_HEADER.unpack_from(content)
        if flags != LEAF_PAGE:
            raise self._corrupt(at, f"expected an inline leaf, found the flags {flags:#x}")
        if PAGE_HEADER_SIZE_BYTES + ELEMENT_SIZE_BYTES * count > len(content):
            raise self._corrupt(at, f"an inline page of {len(content)} bytes cannot hold {count} elements")
        return _Page(content, flags, count, at)

    def _leaves(self, root: int) -> Iterator[_Page]:
        """Yield the leaves below the page *root*, from left to right."""
        waiting, size_bytes = [(root, -1)], self.size_bytes
        while waiting:
            number, named_at = waiting.pop()
            page = self._page(number, named_at)
            self._visited_bytes += len(page.content)
            self._progress(self._stage, self._visited_bytes, size_bytes)
            if page.flags == LEAF_PAGE:
                yield page
            else:
                waiting.extend(reversed(self._children(page)))

    def _children(self, page: _Page) -> list[tuple[int, int]]:
        """Return the child pages of a branch, each with the offset of its reference."""
        numbers = iter(struct.unpack_from("<" + "IIQ" * page.element_count, page.content, PAGE_HEADER_SIZE_BYTES))
        if page.element_count == 0:
            raise self._corrupt(page.at, "a branch page has no children")
        first = page.at + PAGE_HEADER_SIZE_BYTES
        return [
            (number, first + ELEMENT_SIZE_BYTES * position)
            for position, (_, _, number) in enumerate(zip(numbers, numbers, numbers, strict=True))
        ]

    def _page(self, number: int, named_at: int) -> _Page:
        """Read a leaf or branch page. *named_at* is the offset of its reference (-1: a meta page or a bucket)."""
        page_size, page_count = self.meta.page_size, self.meta.page_count
        at = number * page_size
        if not 2 <= number < page_count:
            raise self._corrupt(max(named_at, 0), f"page {number} does not exist; expected pages 2 to {page_count - 1}")
        content = self._read(at, page_size)
        if len(content) < page_size:
            raise self._corrupt(at, f"page {number} is cut off after {len(content)} bytes")
        header: tuple[int, int, int, int] = PAGE_HEADER.unpack_from(content)
        found, flags, count, overflow = header
        if found != number:
            raise self._corrupt(at, f"expected page {number}, found page {found}")
        if flags not in (LEAF_PAGE, BRANCH_PAGE):
            raise self._corrupt(at, f"expected a leaf or a branch page, found the flags {flags:#x}")
        if overflow >= page_count - number:
            raise self._corrupt(at, f"page {number} extends over {overflow} more pages, beyond the file's end")
        for each in range(number, number + overflow + 1):
            if self._visited[each]:
                raise self._corrupt(at, f"page {number} is referenced twice in the tree")
            self._visited[each] = 1
        if overflow:
            content = self._long_page(number, flags, count, overflow)
        if PAGE_HEADER_SIZE_BYTES + ELEMENT_SIZE_BYTES * count > len(content):
            raise self._corrupt(at, f"page {number} of {len(content)} bytes cannot hold {count} elements")
        return _Page(content, flags, count, at)

    def _long_page(self, number: int, flags: int, count: int, overflow: int) -> bytes:
        """Read a page that spans several, after checking that its elements need this space."""
        page_size = self.meta.page_size
        at = number * page_size
        table = self._read(at + PAGE_HEADER_SIZE_BYTES, ELEMENT_SIZE_BYTES * count)
        size_bytes = PAGE_HEADER_SIZE_BYTES + len(table)
        for element in struct.iter_unpack("<4I" if flags == LEAF_PAGE else "<2IQ", table[: len(table) // 16 * 16]):
            size_bytes += sum(element[2:]) if flags == LEAF_PAGE else element[1]
        if size_bytes < overflow * page_size:
            raise self._corrupt(
                at, f"page {number} extends over {overflow} more pages, but its elements come to {size_bytes} bytes"
            )
        content = self._read(at, (overflow + 1) * page_size)
        if len(content) < (overflow + 1) * page_size:
            raise self._corrupt(at, f"page {number} is cut off after {len(content)} bytes")
        return content

    def _corrupt(self, at: int, reason: str) -> BoltCorrupt:
        return BoltCorrupt(f"{self._path} is damaged at offset {at}: {reason}")
