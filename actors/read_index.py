"""Linearizable reads, which must see everything that was committed before the request.

This is also needed to report reliably that something does not exist. Only a round that started after a read may answer
it (raft thesis 6.4), so reads that arrive during a round share the next one. Raft confirms an index, and the read is
answered when that index is applied on this member. In etcd, `readNotifier` and `applyWait` keep these reads.
"""

from __future__ import annotations

import heapq
from math import inf
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.raft import ReadIndex

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.messages.apply import ReportApplied
    from actcd.actors.messages.serve import ReadIndexResult
    from actcd.actors.runtime.address import Address, Delivery


ROUND_RETRY_S: Final = 0.5
"""Time after which a round without a response is requested again (etcd's interval)."""


class ReadIndexQueue[R]:
    """The pending reads of one actor. Belongs to its thread. All times are monotonic seconds."""

    def __init__(
        self,
        raft: Address[ReadIndex],
        reader: Address[ReadIndexResult],
        applied_query: Delivery[ReportApplied] | None = None,
    ) -> None:
        """*applied_query* asks for the applied index, if *reader* is not notified after each batch in any case."""
        self._raft = raft
        self._reader = reader
        self._applied_query = applied_query
        self.next: list[R] = []
        """Reads that arrived after the current round started."""
        self._round: list[R] = []
        """Reads that wait for the current round. Empty if there is none."""
        self._context = 0
        """The number of the latest round. Responses to earlier ones are ignored."""
        self.applied_round = 0
        """The number of the latest round whose index is applied."""
        self._began_s = self._asked_s = 0.0
        self.confirmed_s = -inf
        """The start of the last round that was confirmed. No later leader existed then."""
        self._confirmed: list[tuple[int, int, list[R]]] = []
        """A heap of (index, context, reads). The reads are answered when the index is applied."""

    @property
    def is_running(self) -> bool:
        """Whether a round waits for its confirmation."""
        return bool(self._round)

    @property
    def is_waiting(self) -> bool:
        return bool(self._round or self.next or self._confirmed)

    @property
    def next_round(self) -> int:
        """The number of the round for a read that is added now."""
        return self._context + 1

    def add(self, read: R, now_s: float) -> None:
        """Add a read, and start a round if none is running."""
        self.next.append(read)
        self.begin_round(now_s)

    def begin_round(self, now_s: float) -> None:
        """Start a round for all waiting reads, unless one is running. Its end calls this method again."""
        if self.next and not self._round:
            self._round, self.next = self.next, []
            self._context += 1
            self._began_s = now_s
            self._ask(now_s)

    def confirm(self, result: ReadIndexResult, now_s: float) -> None:
        """End the round that *result* belongs to, and start the next."""
        if result.context != self._context or not self._round:
            return  # a repeated request was answered twice
        heapq.heappush(self._confirmed, (result.index, self._context, self._round))
        self._round, self.confirmed_s = [], self._began_s
        self.begin_round(now_s)
        self._ask_applied()

    def repeat_round(self, now_s: float) -> None:
        """Request the current round from a new leader."""
        if self._round:
            self._ask(now_s)

    def take_applied(self, applied_index: int) -> list[R]:
        """Remove and return the reads that can be answered when *applied_index* is applied."""
        reads: list[R] = []
        while self._confirmed and self._confirmed[0][0] <= applied_index:
            _, context, of_round = heapq.heappop(self._confirmed)
            self.applied_round = max(self.applied_round, context)
            reads += of_round
        return reads

    def take_round(self) -> list[R]:
        """Remove and return the reads of the current round, which has failed."""
        reads, self._round = self._round, []
        return reads

    def round_age_s(self, now_s: float) -> float:
        """Return the duration of the current round, or 0 if there is none."""
        return now_s - self._began_s if self._round else 0.0

    def is_overdue(self, now_s: float) -> bool:
        """Whether a tick at *now_s* requests the current round again."""
        return bool(self._round) and now_s - self._asked_s > ROUND_RETRY_S

    def tick(self, now_s: float) -> None:
        """Repeat requests that may have been lost, and start a round for reads that are still waiting."""
        self.begin_round(now_s)
        if self.is_overdue(now_s):
            self._ask(now_s)
        self._ask_applied()

    def waiting(self) -> list[R]:
        """Return all reads: of the current round, of the next one, and those whose index is not applied yet."""
        return [*self._round, *self.next, *self.unapplied()]

    def unapplied(self) -> list[R]:
        """Return the reads whose round is confirmed, but whose index is not applied yet."""
        return [read for _, _, reads in self._confirmed for read in reads]

    def keep(self, wanted: Callable[[R], bool]) -> None:
        """Remove the reads for which *wanted* returns False."""
        self._round = [read for read in self._round if wanted(read)]
        self.next = [read for read in self.next if wanted(read)]
        self._confirmed = [
            (index, context, left)
            for index, context, reads in self._confirmed
            if (left := [read for read in reads if wanted(read)])
        ]
        heapq.heapify(self._confirmed)

    def take_all(self) -> list[R]:
        reads = self.waiting()
        self._round, self.next, self._confirmed = [], [], []
        return reads

    def _ask(self, now_s: float) -> None:
        self._asked_s = now_s
        self._raft.tell(ReadIndex(self._context, self._reader))

    def _ask_applied(self) -> None:
        if self._applied_query is not None and self._confirmed:
            self._applied_query.send()
