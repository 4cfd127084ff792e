"""Build the pages of a bbolt file in one pass over sorted items, bucket by bucket, with a few pages in memory.

A tree is built from left to right: a full page is emitted, and its first key is added to the level above. So the leaves
are in the file in key order, and only the head of the file depends on later pages. As in bbolt, small buckets are
stored inline. No I/O. Format: docs/internals/bbolt-format.md.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.storage.bbolt.pages import (
    BRANCH_PAGE,
    BUCKET_ELEMENT,
    BUCKET_VALUE,
    ELEMENT_SIZE_BYTES,
    FREELIST_PAGE,
    KEY_SIZE_BYTES_MAX,
    LEAF_PAGE,
    META_PAGE,
    PAGE_HEADER,
    PAGE_HEADER_SIZE_BYTES,
    PAGE_SIZE_BYTES,
    VALUE_SIZE_BYTES_MAX,
    BoltError,
    Meta,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

HEAD_PAGES_COUNT: Final = 3
"""Two meta pages and the freelist."""
_FREELIST_AT: Final = 2
_TRANSACTION_ID: Final = 2
"""An even number: a transaction's meta page is its number modulo two, and the other page gets the previous number."""
_PIECE_SIZE_BYTES: Final = 128 << 10
"""Pages are joined as soon as they have this size, while their parts are in the processor's cache."""
_ITEMS_PER_PAGE_MIN: Final = 2
_BRANCHES_PER_PAGE_MIN: Final = 2
_SMALL_COUNT: Final = 4096
_SMALL: Final = [number.to_bytes(4, "little") for number in range(_SMALL_COUNT)]
"""Encoded numbers. A lookup is faster than struct.pack()."""
_ZEROS: Final = bytes(PAGE_SIZE_BYTES)
_pack_header: Final = PAGE_HEADER.pack


class Unwritable(BoltError):
    """An item exceeds the limits of bbolt's format."""


class BoltBuilder:
    """Builds one file. Used by one thread at a time.

    The file consists of head(), the pieces of bucket() for each bucket, and that of finish(). The head is known last.
    A caller that needs it first makes a dry run with another builder, in which skip_bucket() may replace bucket().
    """

    def __init__(self, page_size_bytes: int = PAGE_SIZE_BYTES) -> None:
        self.page_size_bytes = page_size_bytes
        self._next_page = HEAD_PAGES_COUNT
        self._root = 0
        self._held: list[bytes] = []
        self._held_bytes = 0
        self._pieces: list[bytes] = []
        self._buckets: dict[bytes, bytes] = {}

    @property
    def size_bytes(self) -> int:
        """The current size of the file."""
        return self._next_page * self.page_size_bytes

    def bucket(self, name: bytes, lists: Iterable[list[bytes]]) -> Iterator[bytes]:
        """Add a bucket. In its *lists*, keys in ascending order alternate with their values. Raises Unwritable."""
        tree = _Tree(self, flags=0)
        for parts in lists:
            tree.extend(parts)
            yield from self._pieces
            self._pieces.clear()
        self._end_bucket(name, tree)

    def skip_bucket(self, name: bytes, lists: Iterable[list[int]]) -> Iterator[None]:
        """Like bucket(), but only count the pages, given the sizes of keys and values. Pauses after each list."""
        tree = _Tree(self, flags=0)
        for sizes in lists:
            tree.skip(sizes)
            self._pieces.clear()
            yield
        tree.end_skipping()
        self._end_bucket(name, tree)

    def _end_bucket(self, name: bytes, tree: _Tree) -> None:
        assert name not in self._buckets, name
        inline = tree.inline(self.page_size_bytes // 4)
        self._buckets[name] = BUCKET_VALUE.pack(0 if inline else tree.finish(), 0) + inline

    def finish(self) -> bytes:
        """Add the root bucket, and return the last piece."""
        tree = _Tree(self, flags=BUCKET_ELEMENT)
        tree.extend([part for item in sorted(self._buckets.items()) for part in item])
        self._root = tree.finish()
        self._end_piece()
        return b"".join(self._pieces)

    def head(self) -> bytes:
        """Return the first pages of the finished file."""
        pages: list[bytes] = []
        for page in (0, 1):
            meta = Meta(self.page_size_bytes, self._root, _FREELIST_AT, self._next_page, _TRANSACTION_ID - page)
            pages.append(PAGE_HEADER.pack(page, META_PAGE, 0, 0) + meta.encode())
        # Without a freelist, bbolt would scan the whole file each time it opens it. An empty one costs nothing.
        pages.append(PAGE_HEADER.pack(_FREELIST_AT, FREELIST_PAGE, 0, 0))
        return b"".join([page.ljust(self.page_size_bytes, b"\0") for page in pages])

    def add_page(self, flags: int, count: int, content: list[bytes], content_size_bytes: int) -> int:
        """Add a page, which may span several, and return its id."""
        size_bytes = PAGE_HEADER_SIZE_BYTES + content_size_bytes
        page = self.skip_page(size_bytes)
        pages = self._next_page - page
        self._held.append(_pack_header(page, flags, count, pages - 1))
        self._held += content
        self._held.append(_zeros(pages * self.page_size_bytes - size_bytes))
        self._held_bytes += pages * self.page_size_bytes
        if self._held_bytes >= _PIECE_SIZE_BYTES:
            self._end_piece()
        return page

    def skip_page(self, size_bytes: int) -> int:
        """Count a page of *size_bytes* with its header, and return its id."""
        page = self._next_page
        self._next_page += -(-size_bytes // self.page_size_bytes)
        return page

    def _end_piece(self) -> None:
        self._pieces.append(b"".join(self._held))
        self._held.clear()
        self._held_bytes = 0


class _LeafSpace:
    """Decides where leaves end, from the sizes of their items alone."""

    def __init__(self, page_size_bytes: int) -> None:
        self.ended_bytes = 0
        """Size of the previous leaf with its header."""
        self._page_size_bytes = self._room_bytes = page_size_bytes
        self._used_bytes = PAGE_HEADER_SIZE_BYTES
        self._count = 0

    def begins_leaf(self, key_size: int, value_size: int) -> bool:
        """Count the next item, and return whether the previous leaf ends before it. Raises Unwritable."""
        if not 0 < key_size <= KEY_SIZE_BYTES_MAX or value_size > VALUE_SIZE_BYTES_MAX:
            raise Unwritable(f"a key of {key_size} and a value of {value_size} bytes cannot be stored in a bbolt file")
        size_bytes = ELEMENT_SIZE_BYTES + key_size + value_size
        begins = self._used_bytes + size_bytes > self._room_bytes and self._count >= _ITEMS_PER_PAGE_MIN
        if begins:
            self.ended_bytes = self._used_bytes
            self._used_bytes, self._room_bytes, self._count = PAGE_HEADER_SIZE_BYTES, self._page_size_bytes, 0
        self._used_bytes += size_bytes
        self._count += 1
        if self._used_bytes > self._room_bytes:
            self._room_bytes = -(-self._used_bytes // self._page_size_bytes) * self._page_size_bytes
        return begins


class _Tree:
    """The tree of one bucket, which grows to the right."""

    def __init__(self, builder: BoltBuilder, *, flags: int) -> None:
        self._builder = builder
        self._flags = flags
        self._space = _LeafSpace(builder.page_size_bytes)
        self._parts: list[bytes] = []
        """Keys and values that are in no page yet."""
        self._skipped: list[int] = []
        """Their sizes, during a dry run."""
        self._levels: list[_Level] = [_Level()]

    def extend(self, parts: list[bytes]) -> None:
        space, first = self._space, 0
        for at in range(0, len(parts), 2):
            if space.begins_leaf(len(parts[at]), len(parts[at + 1])):
                self._end_leaf(self._parts + parts[first:at] if self._parts else parts[first:at])
                first = at
        self._parts += parts[first:]

    def skip(self, sizes: list[int]) -> None:
        """Like extend(), but only count the leaves. The branches get keys of zeros."""
        space, first = self._space, 0
        for at in range(0, len(sizes), 2):
            if space.begins_leaf(sizes[at], sizes[at + 1]):
                first_key_size = self._skipped[0] if self._skipped else sizes[first]
                self._add_child(0, _zeros(first_key_size), self._builder.skip_page(space.ended_bytes))
                self._skipped.clear()
                first = at
        self._skipped += sizes[first:]

    def end_skipping(self) -> None:
        """Fill the last leaf with zeros, so that the tree can be finished."""
        self._parts = [bytes(size) for size in self._skipped]

    def inline(self, size_bytes_max: int) -> bytes:
        """Return the whole bucket as one page; empty if that would exceed *size_bytes_max*."""
        if self._levels[0].pages:
            return b""
        content, size_bytes = _leaf(self._parts, self._flags)
        if PAGE_HEADER_SIZE_BYTES + size_bytes > size_bytes_max:
            return b""
        return b"".join((PAGE_HEADER.pack(0, LEAF_PAGE, len(self._parts) // 2, 0), *content))

    def finish(self) -> int:
        """Add the last page of each level, and return the id of the root."""
        self._end_leaf(self._parts)
        level = 0
        while level < len(self._levels) - 1 or len(self._levels[level].pages) > 1:
            self._end_branch(level, len(self._levels[level].pages))
            level += 1
        return self._levels[level].pages[0]

    def _end_leaf(self, parts: list[bytes]) -> None:
        if self._parts:
            self._parts = []
        content, size_bytes = _leaf(parts, self._flags)
        page = self._builder.add_page(LEAF_PAGE, len(parts) // 2, content, size_bytes)
        self._add_child(0, parts[0] if parts else b"", page)

    def _add_child(self, number: int, key: bytes, page: int) -> None:
        level = self._levels[number]
        level.keys.append(key)
        level.pages.append(page)
        level.size_bytes += ELEMENT_SIZE_BYTES + len(key)
        # A branch needs at least two children, so the last two are always kept for the next page.
        full = level.size_bytes > self._builder.page_size_bytes - PAGE_HEADER_SIZE_BYTES
        if full and len(level.pages) >= 2 * _BRANCHES_PER_PAGE_MIN:
            self._end_branch(number, len(level.pages) - _BRANCHES_PER_PAGE_MIN)

    def _end_branch(self, number: int, count: int) -> None:
        level = self._levels[number]
        keys, pages = level.keys[:count], level.pages[:count]
        level.keys, level.pages = level.keys[count:], level.pages[count:]
        content, size_bytes = _branch(keys, pages)
        level.size_bytes -= size_bytes
        page = self._builder.add_page(BRANCH_PAGE, count, content, size_bytes)
        if number + 1 == len(self._levels):
            self._levels.append(_Level())
        self._add_child(number + 1, keys[0], page)


class _Level:
    """The pages of one level that have no parent yet, each with its first key and its id."""

    __slots__ = ("keys", "pages", "size_bytes")

    def __init__(self) -> None:
        self.keys: list[bytes] = []
        self.pages: list[int] = []
        self.size_bytes = 0


def _leaf(parts: list[bytes], flags: int) -> tuple[list[bytes], int]:
    """Return the contents of a leaf in pieces, and their size: its element table, then each key with its value."""
    table_size_bytes = position = ELEMENT_SIZE_BYTES * len(parts) // 2  # a position is relative to its own element
    table: list[bytes] = []
    encoded_flags = _u32(flags)
    for at in range(0, len(parts), 2):
        key_size, value_size = len(parts[at]), len(parts[at + 1])
        table.append(b"%b%b%b%b" % (encoded_flags, _u32(position), _u32(key_size), _u32(value_size)))
        position += key_size + value_size - ELEMENT_SIZE_BYTES
    table += parts
    return table, table_size_bytes + position


def _zeros(count: int) -> bytes:
    return _ZEROS[:count] if count <= PAGE_SIZE_BYTES else bytes(count)


def _u32(number: int) -> bytes:
    return _SMALL[number] if number < _SMALL_COUNT else number.to_bytes(4, "little")


def _branch(keys: list[bytes], pages: list[int]) -> tuple[list[bytes], int]:
    """Return the contents of a branch in pieces, and their size: its element table, then the keys."""
    table_size_bytes = position = ELEMENT_SIZE_BYTES * len(keys)
    table: list[bytes] = []
    for at, key in enumerate(keys):
        table.append(b"%b%b%b" % (_u32(position), _u32(len(key)), pages[at].to_bytes(8, "little")))
        position += len(key) - ELEMENT_SIZE_BYTES
    return table + keys, table_size_bytes + position
