"""Recognizes an overload of one listener, and paces its writes until the overload ends.

An entry in the log is applied even if its client has left. A member that spends most of its time on such entries serves
few clients, and their retries keep it in that state. This wasted time is the only evidence of an overload, so a load in
which every write succeeds is never paced. Times are monotonic seconds, and a write without a deadline has an infinite
timeout.
"""

from __future__ import annotations

from typing import Final

EVIDENCE_S: Final = 0.1
"""An overload begins when the time spent on writes of departed clients exceeds all other time by this much."""

TARGET_S_MAX: Final = 0.5
"""Paced writes aim at a backlog of a fifth of their timeout, but at most this long."""

PERIOD_S_MAX: Final = 10.0
"""An overload ends after a period without failures. It is as long as the paced timeout, from 1 s to this limit."""


class Overload:
    def __init__(self) -> None:
        self.backlog_s = 0.0
        """How long entries wait to be applied after their sync: on this member, or on a majority if that is longer."""
        self.is_cause = True
        """Whether this member's clients cause a significant part of the load: of the time for applying, their writes
        take at least half of an equal share among the voters."""
        self.timeout_s = 0.0
        """The longest timeout of the writes that have failed recently; 0 without an overload. Writes with longer
        timeouts are not paced, so impatient clients cannot delay patient ones."""
        self.credit = 0.0
        """The number of paced writes that may be proposed."""
        self._foreign_s = 0.0
        """The backlog that remains without paced writes. Holding them back cannot shorten it."""
        self._excess_s = self._period_began_s = self._spent_s = 0.0
        self._next_timeout_s = 0.0
        """The longest timeout of the paced writes that have failed in this period."""

    def paces(self, timeout_s: float) -> bool:
        """Whether a write with this timeout needs credit.

        It may exceed the paced timeout by a tenth, because equal timeouts of clients vary in transit.
        """
        return timeout_s <= 1.1 * self.timeout_s

    def weigh(self, took_s: float, count: int, wasted_timeouts_s: list[float], now_s: float) -> None:
        """Look for an overload in *count* results, which took *took_s*.

        *wasted_timeouts_s* has the timeouts of the writes whose clients had left.
        """
        if not wasted_timeouts_s or not self.is_cause:
            self._excess_s = max(0.0, self._excess_s - took_s)
            return
        counted_s = min(took_s, EVIDENCE_S / 3)  # a single stall is no evidence
        self._excess_s = max(0.0, self._excess_s + counted_s * (2 * len(wasted_timeouts_s) / count - 1))
        if self._excess_s >= EVIDENCE_S:
            self._excess_s, self.credit, self._period_began_s = 0.0, 0.0, now_s
            self.timeout_s = self._next_timeout_s = max(self.timeout_s, *wasted_timeouts_s)

    def note_dropped(self, timeout_s: float) -> None:
        """Prolong the overload for writes with this timeout."""
        self._next_timeout_s = max(self._next_timeout_s, min(timeout_s, self.timeout_s))

    def spend(self, now_s: float) -> None:
        """Count a paced write that is proposed."""
        self.credit, self._spent_s = self.credit - 1.0, now_s

    def earn(self, timeout_s: float) -> None:
        """Add credit for a paced write that was answered in time: 1.5 without a backlog, and 1 at the target."""
        fullness = (
            max(self.backlog_s - self._foreign_s, 0.0) / min(timeout_s / 5, TARGET_S_MAX) if self.is_cause else 0.0
        )
        self.credit += max(0.0, 1.5 - 0.5 * fullness)

    def tick(self, now_s: float) -> None:
        is_foreign = now_s - self._spent_s > 2 * self.backlog_s  # twice, because other members report it late
        self._foreign_s = self.backlog_s if is_foreign else min(self._foreign_s, self.backlog_s)
        if self.backlog_s < self.timeout_s and (self.backlog_s <= self._foreign_s or not self.is_cause):
            self.credit = max(self.credit, 1.0)  # the writes in flight may be too few, or never end
        if now_s - self._period_began_s >= min(max(self.timeout_s, 1.0), PERIOD_S_MAX):
            self.timeout_s, self._next_timeout_s, self._period_began_s = self._next_timeout_s, 0.0, now_s
