"""The reads of a queue: the search for its first waiting jobs, and the wait for one."""

from __future__ import annotations

from contextlib import suppress
from heapq import heappop, heappush
from itertools import batched
from typing import TYPE_CHECKING, Final, Protocol

from actcd.client.aio.lease import next_or_check
from actcd.client.cursor import Watched
from actcd.client.drivers.aio import now
from actcd.client.errors import Compacted, RequestTooLarge
from actcd.client.items import encode
from actcd.client.queues.entries import clean_up
from actcd.client.queues.layout import END, FIRST
from actcd.client.queues.page import PAGE_KEYS_MAX, Page, page_request
from actcd.client.queues.sections import QUIET_S, Sections
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from actcd.client.aio.connections import Connections
    from actcd.client.durations import Duration
    from actcd.client.queues.entries import Entry
    from actcd.client.queues.layout import Layout
    from actcd.client.queues.page import Stretch

CANDIDATES_MAX: Final = 16
"""Number of jobs to try after each search, so that several clients can take different ones at the same time."""
FOUND_MAX: Final = 256
GUESSES_MAX: Final = 2
"""Number of sections that a search reads in vain before it counts.  Other consumers may have emptied many."""
CLAIMS_PER_READ: Final = 8


class Stop(Protocol):
    """An Event of threading or asyncio."""

    def is_set(self) -> bool:
        """Whether the wait should end."""
        ...


async def take_first[T](
    connections: Connections,
    layout: Layout,
    take: Callable[[Sequence[Entry]], Awaitable[T | None]],
    timeout: Duration | None,
    stop: Stop | None = None,
) -> T | None:
    """Return the result of *take*, which takes the first of some jobs that it can; None if the wait has ended.

    *timeout* limits only the wait.  Each request has the client's.
    """
    search = _Search(connections, layout, connections.within(timeout).deadline_s, stop)
    while not search.is_stopped:
        if found := await search.run():
            wanted = connections.wanted_jobs
            candidates = ([each for each in found if each.keys.value not in wanted] or found)[:CANDIDATES_MAX]
            try:
                wanted.add(candidates[0].keys.value)
                if (taken := await take(candidates[:1])) is not None:
                    return taken
            finally:
                wanted.discard(candidates[0].keys.value)
            with suppress(RequestTooLarge):  # the server allows only smaller transactions
                if candidates[1:] and (taken := await take(candidates[1:])) is not None:
                    return taken
        elif not await search.wait():
            break
    return None


async def read_all(connections: Connections, layout: Layout) -> list[Entry]:
    """Return all jobs."""
    entries: list[Entry] = []
    start = FIRST
    while start != END:
        page, leased = await _read_page(connections, layout, (start, END), PAGE_KEYS_MAX)
        entries += page.entries(leased, only_waiting=False)
        start = page.end
    return entries


async def _read_page(connections: Connections, layout: Layout, stretch: Stretch, limit: int) -> tuple[Page, set[bytes]]:
    """Return a page that is not empty, and those of its unknown claims that have a lease."""
    while True:
        page = Page(layout, stretch, await connections.txn(page_request(layout, stretch, limit), repeatable=True))
        if page.end > page.start:
            break
        limit *= 4  # other keys that begin with one id have filled it
    leased: set[bytes] = set()
    for keys in batched(page.unknown_claims(), CLAIMS_PER_READ, strict=False):
        request = rpc.TxnRequest(success=[rpc.RequestOp(request_range=rpc.RangeRequest(key=key)) for key in keys])
        answer = await connections.txn(request, repeatable=True)
        leased.update(kv.key for each in answer.responses for kv in each.response_range.kvs if kv.lease)
    return page, leased


class _Search:
    """The searches and waits of one call."""

    def __init__(self, connections: Connections, layout: Layout, deadline_s: float, stop: Stop | None) -> None:
        self._connections = connections
        self._layout = layout
        self._deadline_s = deadline_s
        self._stop = stop
        self._sections = connections.known_queues.recall(layout, now())
        self._open: list[tuple[tuple[float, bytes], Stretch]] = []
        """A heap of the stretches that may have waiting jobs, by their floors."""
        self._found: list[Entry] = []
        self._guesses_count = 0

    @property
    def is_stopped(self) -> bool:
        """Whether the program wants no further job."""
        return self._stop is not None and self._stop.is_set()

    async def run(self) -> list[Entry]:
        """Return the first waiting jobs."""
        self._open, self._found, self._guesses_count = [], [], 0
        quiet = await self._look_at([(FIRST, END)], skips_quiet=True)
        if not self._found and self._deadline_s < now() + QUIET_S:  # a longer wait watches the quiet ones
            await self._look_at(quiet, skips_quiet=False)
        self._sections.join_small()
        self._connections.known_queues.keep(self._sections, now())
        return [*filter(self._is_first, self._found)]

    async def _look_at(self, stretches: list[Stretch], *, skips_quiet: bool) -> list[Stretch]:
        """Look at the stretch that may have the best job, until none can have a better one; return the quiet ones."""
        sections, quiet = self._sections, []
        self._add(*stretches)
        while self._open and not (self._found and self._is_first(self._found[0])):
            _, stretch = heappop(self._open)
            parts = sections.parts(stretch)
            if len(parts) == 1:
                await self._read(stretch)
            elif self._guesses_count < GUESSES_MAX and (section := sections.likeliest(stretch)):
                self._add((stretch[0], section[0]), (section[1], stretch[1]))
                await self._read(section)
            elif skips_quiet and (ends := sections.ends_if_quiet(stretch, now())) is not None:
                quiet.append(stretch)
                await self._count(ends)
            else:
                await self._count(parts)
        return quiet

    async def _count(self, parts: list[Stretch]) -> None:
        if parts:
            answer = await self._connections.txn(self._sections.count_request(parts), repeatable=True)
            self._add(*self._sections.note_counts(parts, answer, now()))

    def _add(self, *stretches: Stretch) -> None:
        for stretch in stretches:
            if stretch[0] != stretch[1]:
                heappush(self._open, (self._sections.floor(stretch), stretch))

    def _is_first(self, entry: Entry) -> bool:
        return not self._open or entry.rank <= self._open[0][0]

    async def _read(self, section: Stretch) -> None:
        connections, layout = self._connections, self._layout
        page, leased = await _read_page(connections, layout, section, self._sections.limit(section))
        for job_id in page.leftovers():
            await connections.txn(clean_up(layout.keys(job_id)), repeatable=True)
        waiting = [*page.entries(leased, only_waiting=True)]
        self._sections.note_page(section, page, waiting, now())
        self._found = sorted(self._found + waiting)[:FOUND_MAX]
        self._guesses_count += not waiting
        rest = (page.end, section[1])
        if self._found and rest[0] != rest[1] and not layout.has_priorities:
            self._sections.note_oldest(rest, await self._oldest_revision(rest))
        self._add(rest)

    async def _oldest_revision(self, stretch: Stretch) -> int:
        """Return the lowest revision in *stretch*.  Ids do not show it, because the clocks of producers differ."""
        start, end = (self._layout.keys(each).value for each in stretch)
        request = rpc.RangeRequest(key=start, range_end=end, limit=1, keys_only=True)
        request.sort_target, request.sort_order = rpc.RangeRequest.MOD, rpc.RangeRequest.ASCEND
        answer = await self._connections.read(request)
        return answer.kvs[0].mod_revision if answer.kvs else answer.header.revision

    async def wait(self) -> bool:
        """Wait until a job may have begun to wait since the search; return False if the call is over."""
        until_s = min(self._deadline_s, self._sections.doubted_s)
        with suppress(Compacted):
            if now() < until_s and await self._watch(until_s):
                return True
            if now() < self._sections.doubted_s:
                return False
        self._sections = Sections(self._layout, now())
        return True

    async def _watch(self, until_s: float) -> bool:
        layout, removed = self._layout, None
        watched = Watched(layout.keys(FIRST).value, layout.keys(END).value)
        async with self._connections.watch(watched, self._sections.revision + 1) as watch:
            while not self.is_stopped:
                left_s = max(until_s - now(), 0.0)
                event = await (watch.next(left_s) if self._stop is None else next_or_check(watch, left_s))
                if event is None:
                    self._connections.check_open()
                    if now() >= until_s:
                        break
                    continue
                if job_id := layout.id_of(encode(event.key)):
                    is_free = event.is_create
                    removed = (job_id, event.revision)  # if it is deleted, the next event is that of its claim
                else:
                    job_id = layout.id_of_claim(encode(event.key))
                    is_free = event.is_delete and (job_id, event.revision) != removed
                if job_id and is_free and self._sections.note_event(job_id, event.revision, now()):
                    return True
        return False
