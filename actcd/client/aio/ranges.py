"""Reads of many keys, in pages that all show one revision."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final, NamedTuple, NoReturn, Protocol, Self

from actcd.client.drivers.aio import Lock, Startable, opened
from actcd.client.items import Child, Item, child_of, item_of
from actcd.client.level import Level
from actcd.client.log import warn_of_slash
from actcd.client.methods import LOCAL_RANGE, RANGE
from actcd.client.paging import Pager
from actcd.client.revision_filter import RevisionFilter
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from actcd.client.aio.connections import Connections
    from actcd.client.durations import Duration

PAGE_KEYS: Final = 1000


class Page[T](NamedTuple):
    """One page of a range."""

    items: list[T]
    revision: int
    """The revision of all pages."""
    keys_count: int
    """The number of keys from this page to the end of the range, regardless of the limit and of filters."""


class Source[T](Protocol):
    """The reads that an AsyncRange iterates over."""

    interval: tuple[bytes, bytes]
    has_next: bool

    async def read(self) -> Page[T]:
        """Return the next page."""


class Pages:
    """The reads of one range.  Only the ascending order of keys can be continued, so other orders have one page."""

    def __init__(self, connections: Connections, request: rpc.RangeRequest, timeout_s: Duration | None = None) -> None:
        self._connections = connections
        self._request = request
        self.interval = request.key, request.range_end
        self._timeout_s = timeout_s
        self._left_count = request.limit or None
        self._is_sorted = request.sort_order != rpc.RangeRequest.NONE
        self._pager = Pager(request)
        self._filter = RevisionFilter.of(request)
        self.has_next = True

    async def read(self) -> Page[Item]:
        """Return the next page."""
        request = self._request
        own_filter = self._filter if self._filter is not None and self._filter.is_in_client else None
        if not self._is_sorted:
            request.limit = PAGE_KEYS if own_filter else min(self._left_count or PAGE_KEYS, PAGE_KEYS)
        method = LOCAL_RANGE if request.serializable else RANGE
        answer = await self._connections.call(method, request, *self.interval, self._timeout_s)
        self._pager.turn(answer)
        kvs = list(filter(own_filter.matches, answer.kvs))[: self._left_count] if own_filter else answer.kvs[:]
        if self._filter is not None:
            self._filter.add_page(len(kvs), answer.count)
            self._filter.prepare(request)
            if not (own_filter and self._filter.is_in_client):  # the server's filter passes an unknown number of keys
                self._pager.widen()
        if self._left_count is not None:
            self._left_count -= len(kvs)
        self.has_next = answer.more and not self._is_sorted and self._left_count != 0
        return Page(list(map(item_of, kvs)), request.revision, answer.count)


class LevelPages:
    """The reads of the children of *prefix*.  *request* asks for all of its keys."""

    def __init__(
        self,
        connections: Connections,
        request: rpc.RangeRequest,
        prefix: bytes,
        separator: bytes,
        timeout_s: Duration | None,
    ) -> None:
        self._connections = connections
        self._request = request
        self.interval = request.key, request.range_end
        self._timeout_s = timeout_s
        self._level = Level(request, prefix, separator)
        self.has_next = True

    async def read(self) -> Page[Child]:
        """Return the next page."""
        request = self._request
        method = LOCAL_RANGE if request.serializable else RANGE
        answer = await self._connections.call(method, request, *self.interval, self._timeout_s)
        found = [child_of(name, kv) for name, kv in self._level.children(answer)]
        self.has_next = self._level.has_next
        return Page(found, request.revision, answer.count)


async def read_pages(connections: Connections, request: rpc.RangeRequest) -> AsyncIterator[Page[Item]]:
    """Yield the pages of *request*; at least one."""
    pages = Pages(connections, request)
    while pages.has_next:
        yield await pages.read()


class AsyncRange[T = Item](Startable):
    """An iterator over the items of a range, or the children of a prefix.  Nothing is read before it is used."""

    def __init__(self, pages: Source[T]) -> None:
        self._pages = pages
        self._first: Page[T] | None = None
        self._items: deque[T] = deque()
        self._reading = Lock()
        self._is_closed = False

    @property
    def revision(self) -> int:
        """The revision at which the items are read.  A watch from the next one misses no change."""
        return self._first_page().revision

    @property
    def total(self) -> int:
        """The number of keys in the range, regardless of the limit and of filters."""
        return self._first_page().keys_count

    async def start(self) -> None:
        """Read the first page, unless that has happened."""
        if self._first is None:
            await self._fill()

    async def close(self) -> None:
        """End the iteration."""
        self._is_closed = True
        self._items.clear()

    def __bool__(self) -> NoReturn:
        raise TypeError("a range is neither true nor false: use count(), or make a list of the items")

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        while not self._is_closed:
            try:
                return self._items.popleft()
            except IndexError:
                pass
            if not await self._fill():
                break
        raise StopAsyncIteration

    async def _fill(self) -> bool:
        """Read the next page, unless another task has done so meanwhile.  Return whether items may be left."""
        async with self._reading:
            if self._pages.has_next and not (self._items or self._is_closed):
                page = await self._pages.read()
                if not (page.keys_count or self._first):
                    warn_of_slash("range", *self._pages.interval)
                self._first = self._first or page._replace(items=[])
                self._items.extend(page.items)
            return bool(self._items) or self._pages.has_next

    def _first_page(self) -> Page[T]:
        opened(self)
        if self._first is None:
            raise ValueError("the range is not read yet: it has to be awaited or iterated first")
        return self._first
