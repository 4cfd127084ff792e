"""The last ten minutes of a member, computed from its metrics.

Between two readings, counters become rates and histograms become quantiles.  Pure: times and metrics are passed in.
"""

from __future__ import annotations

from collections import deque
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.extension import Distribution

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from actcd.extension import Sample

KEPT_S: Final = 600.0
MINUTE_S: Final = 60.0
READS: Final = frozenset(("Range", "ReadonlyTxn"))
DURATIONS: Final = "actcd_request_duration_seconds"
SYNCS: Final = "etcd_disk_wal_fsync_duration_seconds"
APPLIES: Final = "etcd_server_apply_duration_seconds"
ROUND_TRIPS: Final = "etcd_network_peer_round_trip_time_seconds"


class Point(NamedTuple):
    """Rates and durations since the previous point."""

    at_s: float
    """Seconds since 1970."""
    reads: float
    """Per second, like the next two."""
    writes: float
    failed: float
    median_s: float | None
    """None without requests."""
    p99_s: float | None
    watchers: float
    files_bytes: float
    data_bytes: float
    sync_s: float
    """Duration of the longest disk sync, rounded up to the histogram's bucket; 0 without syncs."""
    apply_s: float
    """Longest time to apply a batch of changes, rounded up to the histogram's bucket; 0 without any."""
    has_leader: bool


class Snapshot:
    """The metrics at one moment, by family."""

    def __init__(self, samples: Iterable[Sample]) -> None:
        self._samples: dict[str, list[Sample]] = {}
        for sample in samples:
            self._samples.setdefault(sample.family, []).append(sample)

    def of(self, family: str) -> Sequence[Sample]:
        return self._samples.get(family, ())

    def times(self, family: str) -> dict[tuple[str, ...], Distribution]:
        """Return the histograms of *family* by their labels.

        Those of several actors with the same labels are added.
        """
        found: dict[tuple[str, ...], Distribution] = {}
        for _, value, labels in self.of(family):
            assert isinstance(value, Distribution), family
            found[labels] = found[labels].plus(value) if labels in found else value
        return found

    def total(self, family: str) -> float:
        """Return the sum of *family* over all labels."""
        return sum(each.value for each in self.of(family) if not isinstance(each.value, Distribution))


class MetricsHistory:
    """The points of the last KEPT_S seconds."""

    def __init__(self) -> None:
        self._points: deque[Point] = deque()
        self._last_s: float | None = None
        self._times: dict[tuple[str, ...], Distribution] = {}
        """Histograms since the start, by family and labels."""

    def add(self, now_s: float, wall_s: float, seen: Snapshot) -> None:
        """Add the metrics at *now_s*, which is monotonic, and *wall_s*, in seconds since 1970."""
        last_s, self._last_s = self._last_s, now_s
        before, self._times = self._times, {**self._times}
        for family in (DURATIONS, SYNCS, APPLIES):
            for labels, times in seen.times(family).items():
                key = family, *labels
                self._times[key] = grown(before[key], times) if key in before else times
        if last_s is None or now_s <= last_s:
            return
        new = {key: difference(times, before.get(key)) for key, times in self._times.items()}
        while self._points and self._points[-1].at_s >= wall_s:
            self._points.pop()  # the clock was set back
        self._points.append(point(new, seen, now_s - last_s, wall_s))
        while self._points[0].at_s < wall_s - KEPT_S:
            self._points.popleft()

    def since(self, wall_s: float) -> list[Point]:
        """Return the points after *wall_s*, oldest first; all of them if the clock was set back since *wall_s*."""
        if self._points and wall_s > self._points[-1].at_s:
            return [*self._points]
        return [each for each in self._points if each.at_s > wall_s]

    def cause(self, ended_s: float, took_s: float) -> str:
        """Return what a request that ended at *ended_s* has probably waited for; empty if that is unknown."""
        since = [each for each in self._points if each.at_s > ended_s - took_s]
        meanwhile = since[: sum(each.at_s < ended_s for each in since) + 1]  # including the first point after its end
        if not meanwhile:
            return ""
        if not all(each.has_leader for each in meanwhile):
            return "a leader"
        sync_s = max(each.sync_s for each in meanwhile)
        apply_s = max(each.apply_s for each in meanwhile)
        if max(sync_s, apply_s) < took_s / 3:
            return ""
        return f"{'a disk sync' if sync_s >= apply_s else 'changes to be applied'}, up to {max(sync_s, apply_s):.2g} s"


class LastMinute:
    """A cumulative histogram, reduced to the last minute, or to the last two readings if they are further apart."""

    def __init__(self) -> None:
        self._seen: deque[tuple[float, Distribution]] = deque()

    def add(self, now_s: float, seen: Distribution) -> None:
        """Add the histogram at *now_s*, which is monotonic.

        If it has restarted from zero, discard the earlier ones.
        """
        if self._seen and sum(seen.counts) < sum(self._seen[-1][1].counts):
            self._seen.clear()
        self._seen.append((now_s, seen))
        while len(self._seen) > 2 and self._seen[1][0] < now_s - MINUTE_S:
            self._seen.popleft()

    def quantile(self, share: float) -> float | None:
        """Return the quantile *share* of the observations; None if there are none."""
        if not self._seen:
            return None
        first, last = self._seen[0][1], self._seen[-1][1]
        return quantile(last if len(self._seen) == 1 else difference(last, first), share)


def point(new: Mapping[tuple[str, ...], Distribution], seen: Snapshot, took_s: float, wall_s: float) -> Point:
    """Return the point for the last *took_s* seconds.  *new* contains their observations, by family and labels."""
    counts = {"reads": 0, "writes": 0, "failed": 0}
    longest = {SYNCS: 0.0, APPLIES: 0.0}
    times: Distribution | None = None
    for (family, *labels), each in new.items():
        if family in longest:
            longest[family] = max(longest[family], quantile(each, 1.0) or 0.0)
            continue
        kind, well = labels
        counts["failed" if well == "false" else "reads" if kind in READS else "writes"] += sum(each.counts)
        times = each if times is None else times.plus(each)
    return Point(
        at_s=wall_s,
        reads=counts["reads"] / took_s,
        writes=counts["writes"] / took_s,
        failed=counts["failed"] / took_s,
        median_s=quantile(times, 0.5),
        p99_s=quantile(times, 0.99),
        watchers=seen.total("etcd_debugging_mvcc_watcher_total"),
        files_bytes=seen.total("actcd_store_files_bytes"),
        data_bytes=seen.total("etcd_mvcc_db_total_size_in_bytes"),
        sync_s=longest[SYNCS],
        apply_s=longest[APPLIES],
        has_leader=seen.total("etcd_server_has_leader") > 0,
    )


def grown(before: Distribution, now: Distribution) -> Distribution:
    """Return *now*, but no count less than *before*.

    A busy actor may not report its metrics in time, so its observations are missing from *now*.
    """
    return now._replace(counts=tuple(max(old, new) for old, new in zip(before.counts, now.counts, strict=True)))


def difference(after: Distribution, before: Distribution | None) -> Distribution:
    """Return the observations between *before* and *after*.  None for *before* means the start."""
    if before is None:
        return after
    counts = tuple(new - old for new, old in zip(after.counts, before.counts, strict=True))
    return Distribution(after.bounds, counts, after.total - before.total)


def quantile(times: Distribution | None, share: float) -> float | None:
    """Return the quantile *share* of the observations, computed as in Prometheus; None if there are none.

    Observations are assumed to be evenly distributed within a bucket.  Those above all bounds count as the last bound.
    """
    count = 0 if times is None else sum(times.counts)
    if times is None or not count:
        return None
    wanted, below, lower = share * count, 0, 0.0
    for bound, inside in zip(times.bounds, times.counts, strict=False):
        if below + inside >= wanted:
            return lower + (bound - lower) * (wanted - below) / inside
        below += inside
        lower = bound
    return lower


class ArchiveState(NamedTuple):
    """One archive."""

    url: str
    lag_s: float | None
    """Age of the newest state that is in the archive completely.  None if the writer could not start."""
    lag_revisions: int
    is_writer: bool
    """Whether this member writes it, and not another one."""
    timeline: int = 0
    """The timeline of this member's store; 0 if it has none."""
    failing_count: int = 0

    @property
    def is_lag_known(self) -> bool:
        """Until a writer has found its timeline, the lag counts from the start of its process, and is a minimum."""
        if self.lag_s is None:
            return False
        return self.is_writer or bool(self.timeline) or not (self.lag_s or self.failing_count)


def archives_in(seen: Snapshot) -> list[ArchiveState]:
    """Return the archives in the metrics of a member."""
    lag_s, revisions, writer, timeline, failing = (
        {each.labels[0]: each.value for each in seen.of(f"actcd_archive_{name}") if isinstance(each.value, float | int)}
        for name in ("lag_seconds", "lag_revisions", "writer", "timeline", "failing_jobs")
    )
    return [
        ArchiveState(
            url,
            0.0 if lag_s.get(url) == inf else lag_s.get(url),  # JSON has no infinity; is_lag_known is False for it
            int(revisions.get(url, 0)),
            bool(writer.get(url)),
            int(timeline.get(url, 0)),
            int(failing.get(url, 0)),
        )
        for url in sorted(lag_s.keys() | failing.keys())
    ]
