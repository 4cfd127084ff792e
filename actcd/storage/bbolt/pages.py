"""The parts of a bbolt file: page header, meta page, element tables, trailer.

This module only defines their encoding; builder.py and reader.py use it. All numbers are little-endian, as on all
common machines. Format: docs/internals/bbolt-format.md.
"""

from __future__ import annotations

from struct import Struct
from typing import Final, NamedTuple, Self

PAGE_HEADER: Final = Struct("<QHHI")
"""Page id, flags, number of elements, and number of additional pages that this one spans."""
PAGE_HEADER_SIZE_BYTES: Final = 16
ELEMENT_SIZE_BYTES: Final = 16
"""Size of an element table's entry, both in leaves (flags, position, key size, value size) and in branches (position,
key size, page id)."""
BUCKET_VALUE: Final = Struct("<QQ")
"""Root page (0: the page follows inline), and a sequence number that etcd does not use."""

BRANCH_PAGE: Final = 0x01
LEAF_PAGE: Final = 0x02
META_PAGE: Final = 0x04
FREELIST_PAGE: Final = 0x10
BUCKET_ELEMENT: Final = 0x01
"""Flag of a leaf element whose value is a bucket."""

PAGE_SIZE_BYTES: Final = 4096
"""Page size of the files that we write."""
PAGE_SIZES_BYTES: Final = tuple(1 << shift for shift in range(9, 25))
"""Page sizes of the files that we read. bbolt uses that of the machine on which a file was created, or a configured
one."""
KEY_SIZE_BYTES_MAX: Final = 32768
VALUE_SIZE_BYTES_MAX: Final = (1 << 31) - 2

TRAILER_SIZE_BYTES: Final = 32
"""Snapshots that were sent over the network end with the SHA-256 of the file."""
SECTOR_SIZE_BYTES: Final = 512
"""The size of a database is a multiple of this, so any other size indicates a trailer."""

_MAGIC: Final = 0xED0CDAED
_VERSION: Final = 2
_META: Final = Struct("<IIIIQQQQQ")
_CHECKSUM: Final = Struct("<Q")
META_SIZE_BYTES: Final = _META.size + _CHECKSUM.size


class BoltError(Exception):
    """A bbolt file cannot be read or written. The text is for the operator."""


class MalformedMeta(BoltError):
    """The meta page is invalid. The text gives the reason."""


class Meta(NamedTuple):
    """The contents of a meta page: the root of the tree, and the size of the file."""

    page_size: int
    root: int
    freelist: int
    page_count: int
    """Also called the high-water mark: all pages in use are below it."""
    transaction_id: int

    def encode(self) -> bytes:
        """Return the contents of the meta page after its header."""
        page_size, root, freelist, page_count, transaction_id = self
        body = _META.pack(_MAGIC, _VERSION, page_size, 0, root, 0, freelist, page_count, transaction_id)
        return body + _CHECKSUM.pack(fnv_1a(body))

    @classmethod
    def decode(cls, content: bytes) -> Self:
        """Decode a meta page. Raises MalformedMeta."""
        if len(content) < META_SIZE_BYTES:
            raise MalformedMeta(f"it ends after {len(content)} of {META_SIZE_BYTES} bytes")
        magic, version, page_size, _, root, _, freelist, page_count, transaction_id = _META.unpack_from(content)
        if magic != _MAGIC:
            raise MalformedMeta(f"expected the magic number {_MAGIC:#x}, found {magic:#x}")
        if version != _VERSION:
            raise MalformedMeta(f"expected version {_VERSION}, found {version}")
        (stored,) = _CHECKSUM.unpack_from(content, _META.size)
        computed = fnv_1a(content[: _META.size])
        if stored != computed:
            raise MalformedMeta(f"expected the checksum {computed:#x}, found {stored:#x}")
        return cls(page_size, root, freelist, page_count, transaction_id)


def fnv_1a(data: bytes) -> int:
    """Return the 64-bit FNV-1a hash of *data*."""
    value = 0xCBF29CE484222325
    for byte in data:
        value = (value ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return value


def has_trailer(size_bytes: int) -> bool:
    """Return whether a file of this size has a SHA-256 after the database."""
    return size_bytes % SECTOR_SIZE_BYTES == TRAILER_SIZE_BYTES
