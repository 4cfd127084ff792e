"""What a client remembers of a long queue, so that it finds the first waiting job without reading the others.

The ids are divided into *sections* of a few jobs.  Counts show whether any number of sections has a waiting job: each
job has one key among the values, and each claim one there and one among the kinds.  So the *balance*, which is the
first count less twice the second, is the number of waiting jobs.  Other keys add a *surplus*, which a read finds out.

etcd's counts take time for each key.  So a long stretch without a waiting job is *quiet* for a second, in which only
the places are counted where producers add jobs.

Nothing here decides who gets a job.  Outdated knowledge costs further requests, or delays a job until it is dropped.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from copy import copy
from itertools import pairwise
from typing import TYPE_CHECKING, Final

from actcd.client.queues.layout import END, FIRST
from actcd.client.queues.page import PAGE_KEYS_MAX
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.client.queues.entries import Entry
    from actcd.client.queues.layout import Layout
    from actcd.client.queues.page import Page, Stretch

SECTION_KEYS: Final = 64
PARTS: Final = 4
"""Number of parts that one request counts."""
QUIET_KEYS_MIN: Final = 1024
QUIET_S: Final = 1.0
ENDS_MAX: Final = 16
"""A stretch with more priorities than this is never quiet, because each would need a count of its own."""
KEPT_S: Final = 300.0
"""Seconds after which all is read again, because a deletion by another program can hide a job in a balance."""
KEPT_S_PER_KEY: Final = 0.005
"""A client that finds no job does so sooner, and spends about a hundredth of its time on it."""


class Sections:
    """The sections of one queue.  Each list has an item for each section, so that long stretches need no loop."""

    def __init__(self, layout: Layout, now_s: float) -> None:
        self.layout = layout
        self.ends_s = now_s + KEPT_S
        self._began_s = now_s
        self._rests_on_counts = False
        self._reach = 2 * SECTION_KEYS
        """The limit of the next read of an unknown section."""
        self._starts = [FIRST]
        self._oldest: list[float] = [0]
        """The Layout.age() of the first job that was waiting; infinite if there was none."""
        self._seen = [0]
        """The revision up to which the section is known.  A job that has begun to wait since then is no older."""
        self._seen_s = [now_s]
        self._surpluses: list[float] = [-math.inf]
        """Infinite for a section that was never read, so that no balance equals it."""
        self._sizes = [PAGE_KEYS_MAX]
        """The estimated numbers of keys."""

    def __len__(self) -> int:
        return len(self._starts)

    def copy(self) -> Sections:
        """Return a copy that one search can change."""
        other = copy(self)
        vars(other).update((name, each[:]) for name, each in vars(self).items() if isinstance(each, list))
        return other

    def floor(self, stretch: Stretch) -> tuple[float, bytes]:
        """Return a rank before which no job in *stretch* comes."""
        span = self._span(stretch)
        return min(*self._oldest[span], self.layout.age(min(self._seen[span]))), stretch[0]

    @property
    def doubted_s(self) -> float:
        """The time from which a search that finds no job has to read all again."""
        return (
            min(self._began_s + KEPT_S_PER_KEY * sum(self._sizes), self.ends_s) if self._rests_on_counts else math.inf
        )

    @property
    def revision(self) -> int:
        """The revision up to which all sections are known."""
        return min(self._seen)

    def likeliest(self, stretch: Stretch) -> Stretch | None:
        """Return the section of *stretch* that had the first waiting job."""
        span = self._span(stretch)
        oldest = min(self._oldest[span])
        if oldest == math.inf:
            return None
        at = self._oldest.index(oldest, span.start)
        return self._starts[at], self._start(at + 1)

    def parts(self, stretch: Stretch) -> list[Stretch]:
        """Divide *stretch* into equal numbers of sections.  A single section is its only part."""
        span = self._span(stretch)
        step = math.ceil((span.stop - span.start) / PARTS)
        return [*pairwise([*self._starts[span.start : span.stop : step], stretch[1]])]

    def ends_if_quiet(self, stretch: Stretch, now_s: float) -> list[Stretch] | None:
        """Return the sections in which the queue or a priority ends; None if *stretch* is not quiet."""
        span = self._span(stretch)
        if min(self._oldest[span]) < math.inf or now_s >= min(self._seen_s[span]) + QUIET_S:
            return None
        ends: list[Stretch] = []
        at = span.start
        while at < span.stop and len(ends) <= ENDS_MAX:
            at = bisect_left(self._starts, self.layout.end_after(self._starts[at]), at + 1)
            if at <= span.stop:
                ends.append((self._starts[at - 1], self._start(at)))
        return ends if len(ends) <= ENDS_MAX and sum(self._sizes[span]) >= QUIET_KEYS_MIN else None

    def limit(self, section: Stretch) -> int:
        """Return the number of keys to read of *section*."""
        return self._reach if self._surpluses[self._span(section).start] == -math.inf else 2 * SECTION_KEYS

    def note_event(self, job_id: bytes, revision: int, now_s: float) -> bool:
        """Note that a watch shows a job that has begun to wait, and none before it; return whether that is news."""
        at = bisect_right(self._starts, job_id) - 1
        if revision <= self._seen[at]:
            return False
        self._seen = [max(each, revision - 1) for each in self._seen]
        self._seen_s = [now_s] * len(self)
        self._oldest[at] = self.layout.age(revision - 1)
        return True

    def note_page(self, section: Stretch, page: Page, waiting: Sequence[Entry], now_s: float) -> None:
        """Replace *section* by those of its *page*, which is not empty, and by an unknown one for the rest."""
        span, age = self._span(section), int(self.floor(section)[0])
        names, kinds, ids = [*page.keys], [*page.kinds], [each.rank[1] for each in waiting]
        starts = sorted({page.start, *(name[: self.layout.id_bytes] for name in names[SECTION_KEYS::SECTION_KEYS])})
        rows: list[tuple[bytes, float, int, float, int]] = []
        for start, end in pairwise([*starts, page.end]):
            size, claims_count = (bisect_left(each, end) - bisect_left(each, start) for each in (names, kinds))
            ages = [each.rank[0] for each in waiting[bisect_left(ids, start) : bisect_left(ids, end)]]
            surplus = size - 2 * claims_count - len(ages)
            rows.append((start, min(ages, default=math.inf), page.revision, surplus, size))
        if page.end != section[1]:
            rows.append((page.end, age, age, -math.inf, PAGE_KEYS_MAX))
            self._reach = min(4 * self._reach, PAGE_KEYS_MAX)
        columns = zip(*rows, strict=True)
        self._starts[span], self._oldest[span], self._seen[span], self._surpluses[span], self._sizes[span] = columns
        self._seen_s[span] = [now_s] * len(rows)

    def note_oldest(self, section: Stretch, age: int) -> None:
        """Note that no job in an unknown *section* is older than *age*."""
        at = self._span(section).start
        self._oldest[at] = self._seen[at] = age

    def count_request(self, parts: Sequence[Stretch]) -> rpc.TxnRequest:
        """Return the read of the balances of *parts*."""
        request = rpc.TxnRequest()
        for part in parts:
            start, end = map(self.layout.keys, part)
            for key, range_end in ((start.value, end.value), (start.kind, end.kind)):
                request.success.add(request_range=rpc.RangeRequest(key=key, range_end=range_end, count_only=True))
        return request

    def note_counts(self, parts: Sequence[Stretch], answer: rpc.TxnResponse, now_s: float) -> list[Stretch]:
        """Return the *parts* in which a job may be waiting, by the response to count_request()."""
        counts, others = [each.response_range.count for each in answer.responses], []
        for part, size, claims_count in zip(parts, counts[::2], counts[1::2], strict=True):
            span = self._span(part)
            if size - 2 * claims_count == sum(self._surpluses[span]):
                self._rests_on_counts, length = True, span.stop - span.start
                self._oldest[span] = [math.inf] * length
                self._seen[span] = [answer.header.revision] * length
                self._seen_s[span] = [now_s] * length
                self._sizes[span] = [size // length] * length
            else:
                others.append(part)
        return others

    def join_small(self) -> None:
        """Join neighbours that fit into one section, once any is empty."""
        if 0 not in self._sizes:
            return
        for at in range(len(self) - 1, 0, -1):
            pair = slice(at - 1, at + 1)
            if sum(self._sizes[pair]) <= SECTION_KEYS * 3 // 2:
                del self._starts[at]
                self._oldest[pair], self._seen[pair] = [min(self._oldest[pair])], [min(self._seen[pair])]
                self._seen_s[pair] = [min(self._seen_s[pair])]
                self._surpluses[pair], self._sizes[pair] = [sum(self._surpluses[pair])], [sum(self._sizes[pair])]

    def _start(self, at: int) -> bytes:
        return self._starts[at] if at < len(self) else END

    def _span(self, stretch: Stretch) -> slice[int, int, None]:
        return slice(bisect_left(self._starts, stretch[0]), bisect_left(self._starts, stretch[1]))


class KnownQueues:
    """The sections of all long queues that a client has searched lately.  Threads share it without a lock."""

    def __init__(self) -> None:
        self._sections: dict[Layout, Sections] = {}

    def recall(self, layout: Layout, now_s: float) -> Sections:
        """Return the sections for one search."""
        known = self._sections.get(layout)
        return known.copy() if known is not None and now_s < known.ends_s else Sections(layout, now_s)

    def keep(self, sections: Sections, now_s: float) -> None:
        """Remember the result of a search, even if it replaces a newer one."""
        if len(sections) == 1:
            self._sections.pop(sections.layout, None)
            return
        if sections.layout not in self._sections:
            self._sections = {layout: each for layout, each in self._sections.copy().items() if now_s < each.ends_s}
        self._sections[sections.layout] = sections.copy()
