"""Schedules for automatic compaction: etcd's two modes.

Every member asks its schedule once per interval, but only the leader compacts. The current time and revision are passed
in. Behaviour: etcd's auto-compaction-mode and -retention.
"""

from __future__ import annotations

from collections import deque
from typing import Protocol, override

COMPACT_EVERY_S_MAX = 3600.0
"""With a longer period, compactions still run once per hour."""

SAMPLES_PER_COMPACTION = 10
"""Number of revisions recorded between two compactions."""

REVISION_CHECK_S = 300.0
"""Interval in which a schedule by revision is checked."""


class Schedule(Protocol):
    """Decides when and at which revision to compact. Times are monotonic seconds."""

    interval_s: float
    """The interval in which to call due()."""

    def due(self, now_s: float, revision: int, *, leads: bool) -> int | None:
        """Return the revision to compact at now, or None. *revision* is the latest one."""

    def compacted(self, now_s: float, revision: int) -> None:
        """Record a compaction at *revision*. Until this call, due() returns it again in every interval."""


class PeriodicSchedule(Schedule):
    """Compacts at the revision of one period ago, once per period or per hour, whichever is more frequent."""

    def __init__(self, period_s: float, now_s: float) -> None:
        """*period_s* is greater than 0. The first compaction is one period after *now_s*."""
        self.interval_s = min(period_s, COMPACT_EVERY_S_MAX) / SAMPLES_PER_COMPACTION
        self._every_s = min(period_s, COMPACT_EVERY_S_MAX)
        self._wait_s = period_s
        self._last_s = now_s
        self._last_revision = 0
        # The first sample is the revision of one period ago.
        self._samples: deque[int] = deque(maxlen=int(period_s / self.interval_s + 1e-9) + 1)

    @override
    def due(self, now_s: float, revision: int, *, leads: bool) -> int | None:
        # Followers record samples, too, so that a new leader has them. The oldest sample is read before the new one is
        # added, because a whole period must have passed since then.
        oldest = self._samples[0] if self._samples else 0
        self._samples.append(revision)
        if not leads or not oldest or oldest == self._last_revision or now_s - self._last_s < self._wait_s:
            return None
        self._wait_s = self._every_s
        return oldest

    @override
    def compacted(self, now_s: float, revision: int) -> None:
        self._last_s, self._last_revision = now_s, revision


class RevisionSchedule(Schedule):
    """Keeps the last *retention* revisions. Checks every five minutes."""

    interval_s = REVISION_CHECK_S

    def __init__(self, retention: int) -> None:
        """*retention* is greater than 0."""
        self._retention = retention
        self._last_revision = 0

    @override
    def due(self, now_s: float, revision: int, *, leads: bool) -> int | None:
        del now_s
        wanted = revision - self._retention
        return wanted if leads and wanted > 0 and wanted != self._last_revision else None

    @override
    def compacted(self, now_s: float, revision: int) -> None:
        del now_s
        self._last_revision = revision
