"""Which recent revisions have created or deleted keys. All others leave the set of keys as it is.

Neighbouring revisions with such changes are kept as one span, so that a bulk load needs hardly any memory. Belongs to
the store's thread. The arrays are only appended to or replaced, so copies share them.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from typing import Final

GAP_MAX: Final = 64
"""Maximum number of revisions between two changes of one span. Reading them takes as long as starting a new read."""
CHANGES_PER_SPAN: Final = 256
"""A span with this many changes ends with their revision, so that counts of whole spans are nearly exact."""


class Churn:
    """The creations and deletions after the revision *known_after*. Any earlier revision may have some."""

    __slots__ = ("_begun_count", "_count", "_counts", "_firsts", "_known_after", "_last", "_lasts", "_lasts_count")

    def __init__(self, known_after: int) -> None:
        self._known_after = known_after
        self._firsts = array("q")
        self._lasts = array("q")
        """The ends of all spans but the newest, which is _last."""
        self._lasts_count = 0
        """The number of these ends that belong to this object. The store appends more to the array of its copies."""
        self._counts = array("q")
        """The number of changes before each span."""
        self._last = self._count = self._begun_count = 0

    def add(self, main: int) -> None:
        """Count a creation or deletion in the newest revision."""
        if main != self._last:
            if not self._count or main > self._last + GAP_MAX or self._count >= self._begun_count + CHANGES_PER_SPAN:
                if self._count:
                    self._lasts.append(self._last)
                    self._lasts_count += 1
                self._firsts.append(main)
                self._counts.append(self._count)
                self._begun_count = self._count
            self._last = main
        self._count += 1

    def count_after(self, revision: int) -> int:
        """Return the approximate number of changes after *revision*; 0 only if there is none."""
        unknown_count = max(0, self._known_after - revision)
        if revision >= self._last:
            return unknown_count
        return unknown_count + self._count - self._counts[self._spans_until(revision)]

    def spans(self, revision: int, newest: int) -> list[tuple[int, int]]:
        """Return the first and last revisions of spans that contain all changes after *revision*, up to *newest*."""
        at = self._spans_until(revision)
        lasts = [*self._lasts[at : self._lasts_count], self._last]
        spans = [(0, self._known_after), *zip(self._firsts[at:], lasts, strict=False)]
        clipped = [(max(first, revision + 1), min(last, newest)) for first, last in spans]
        return [(first, last) for first, last in clipped if first <= last]

    def forget(self, revision: int) -> None:
        """Drop the spans that end at or before *revision*."""
        count = self._spans_until(revision)
        if count:
            self._known_after = self._lasts[count - 1]
            self._firsts, self._lasts, self._counts = self._firsts[count:], self._lasts[count:], self._counts[count:]
            self._lasts_count -= count

    def copy(self) -> Churn:
        """Return a copy for reading, on any thread."""
        copied = Churn(self._known_after)
        copied._firsts, copied._lasts, copied._counts = self._firsts, self._lasts, self._counts
        copied._lasts_count, copied._last, copied._count = self._lasts_count, self._last, self._count
        return copied

    def _spans_until(self, revision: int) -> int:
        return bisect_right(self._lasts, revision, 0, self._lasts_count)
