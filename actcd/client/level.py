"""The keys and folders directly below a prefix.  Pure: the caller makes each call.

A page that ends within a folder is followed by one that begins behind it.  Small folders are cheaper to read through
than to skip, so the size of a page follows the number of children on the previous one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.client.paging import Pager
from actcd.core.prefixes import prefix_end

if TYPE_CHECKING:
    from actcd.proto.kv_pb2 import KeyValue
    from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse

PAGE_KEYS_MAX: Final = 1000
FIRST_PAGE_KEYS: Final = 16
KEYS_PER_CHILD: Final = 400
BYTES_PER_CHILD: Final = 64 * 1024
"""Reading this many keys, or this many bytes, costs about as much as another call."""


class Level:
    """Changes a request for all keys of *prefix* from page to page."""

    def __init__(self, request: RangeRequest, prefix: bytes, separator: bytes) -> None:
        if not separator:
            raise ValueError("the separator is empty")
        request.limit = FIRST_PAGE_KEYS
        self._request = request
        self._prefix_length = len(prefix)
        self._separator = separator
        self._pager = Pager(request)
        self.has_next = True

    def children(self, page: RangeResponse) -> list[tuple[bytes, KeyValue | None]]:
        """Return the whole names of the children on *page*, each with its record, or None for a folder."""
        found: list[tuple[bytes, KeyValue | None]] = []
        folder = b""
        for kv in page.kvs:
            key = kv.key
            if folder and key.startswith(folder):
                continue
            at = key.find(self._separator, self._prefix_length)
            folder = key[: at + len(self._separator)] if at >= 0 else b""
            found.append((folder, None) if folder else (key, kv))
        self._pager.turn(page, prefix_end(folder) if folder else b"")
        self.has_next = page.more
        if found:
            per_child = min(KEYS_PER_CHILD, 2 + BYTES_PER_CHILD * len(page.kvs) // page.ByteSize())
            self._request.limit = min(per_child * len(found), PAGE_KEYS_MAX)
        return found
