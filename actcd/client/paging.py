"""Reads of a range in pages, in the ascending order of keys.  Pure: the caller makes each call.

etcd counts all keys of a request's range, whatever its limit.  If each page asked for the whole rest, a long range
would take quadratic time, and a higher limit would leave the size of a page unbounded.  So requests keep their limit,
and end after a *window* of a few pages.  Its end is a guess, for which keys are read as numbers.  A wrong guess costs
only time: each window begins where the previous one has ended.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse

WINDOW_PAGES: Final = 4
"""The pages that a window should have."""
WINDOW_PAGES_MAX: Final = 12
"""A window with more pages is narrowed."""
GROWTH: Final = 8
"""The factor that widens the window after one with few keys.  It is squared after each empty one."""
DIGITS_COUNT: Final = 512
"""The leading bytes of a key that make its number."""


class Pager:
    """Changes one request from page to page."""

    def __init__(self, request: RangeRequest, *, keeps_revision: bool = True) -> None:
        """If it *keeps_revision*, all pages have the revision of the first."""
        self._request = request
        self._keeps_revision = keeps_revision
        self._end = request.range_end
        self._left_count = 0
        self._last: int | None = None
        """The number of the last key that was read."""
        self._width = 0
        self._window_count = 0
        """The keys of this window."""
        self._growth = GROWTH
        self._gap = 0
        """The distance between the two keys around the last empty window.  Groups of keys are often equally spaced."""

    def turn(self, page: RangeResponse, skip_to: bytes = b"") -> None:
        """Make the request ask for the keys after *page*, but none before *skip_to*, which is at most the range's end.

        The page's `count` and `more` then refer to the whole rest of the range; `count` may include skipped keys.
        The page may be empty though there is more.
        """
        request, kvs = self._request, page.kvs
        if self._keeps_revision and request.revision <= 0:
            request.revision = page.header.revision
        is_last_window = request.range_end == self._end
        if skip_to == self._end or (is_last_window and not page.more):
            page.more = False
            return
        in_window_count, goes_on = page.count, page.more and (is_last_window or skip_to < request.range_end)
        if not is_last_window:
            page.count, page.more = max(self._left_count, page.count), True
        self._left_count = page.count - len(kvs)
        self._window_count = max(self._window_count, in_window_count)
        request.key = max(kvs[-1].key + b"\0" if goes_on else request.range_end, skip_to)
        if not kvs:
            self._open_window(max(self._growth * self._width, 2 * self._gap))
            self._growth *= self._growth
            return
        before, self._last = self._last, _number(kvs[-1].key)
        if before is None:
            return
        if self._growth > GROWTH:
            self._growth, self._gap = GROWTH, _number(kvs[0].key) - before
        if not goes_on:
            self._open_window(self._width * (GROWTH if 2 * self._window_count < WINDOW_PAGES * request.limit else 1))
        elif in_window_count > WINDOW_PAGES_MAX * request.limit:
            self._open_window(WINDOW_PAGES * (self._last - before))

    def widen(self) -> None:
        """Make the next request reach to the end of the range."""
        self._request.range_end = self._end

    def _open_window(self, width: int) -> None:
        request = self._request
        self._width, self._window_count = width, 0
        end = _number(request.key) + width
        end_max = 256**DIGITS_COUNT if self._end == b"\0" else _number(self._end)
        if width and end < end_max and self._left_count > WINDOW_PAGES_MAX * request.limit:
            request.range_end = end.to_bytes(DIGITS_COUNT).rstrip(b"\0")
        else:
            self.widen()


def _number(key: bytes) -> int:
    """Return a number for *key*.  A key with a higher number is later in the order of keys."""
    return int.from_bytes(key[:DIGITS_COUNT].ljust(DIGITS_COUNT, b"\0"))


def pages_of(
    request: RangeRequest, read: Callable[[RangeRequest], RangeResponse], *, keeps_revision: bool = True
) -> Iterator[RangeResponse]:
    """Yield the pages of *request*; at least one.  Its limit is the size of a page, and may change between two."""
    pager = Pager(request, keeps_revision=keeps_revision)
    while True:
        page = read(request)
        pager.turn(page)
        if page.kvs or not page.more:
            yield page
        if not page.more:
            return
