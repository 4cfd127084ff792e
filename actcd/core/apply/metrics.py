"""Metrics of applying entries: number of changes, and the time that the store takes for them."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from actcd.core.apply.entry_kinds import METRIC_LABELS
from actcd.core.metrics import APPLY_BOUNDS_S, COMPACTION_BOUNDS_MS, PAUSE_BOUNDS_MS, SYNC_BOUNDS_S, Histogram, Sample
from actcd.core.wire import tags
from actcd.core.wire.varint import read_varint

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.core.errors import EtcdError
    from actcd.core.raft.messages import Entry
    from actcd.core.types import RequestId

OTHER: Final = "Other"
"""An entry that this release does not know."""


def operation(data: bytes) -> str:
    """Return the name of the request in an entry.  The id and the header may precede it."""
    at = 0
    try:
        while True:
            start = at
            _, at = read_varint(data, at)
            tag = data[start:at]
            if tag == tags.ENTRY_ID:
                _, at = read_varint(data, at)
            elif tag == tags.ENTRY_HEADER:
                size, at = read_varint(data, at)
                at += size
            else:
                return METRIC_LABELS.get(tag, OTHER)
    except IndexError:
        return OTHER


def _common_success(entries: Sequence[Entry], outcomes: Sequence[tuple[RequestId, bytes | EtcdError]]) -> str | None:
    """Return the name of the request in all *entries*, if it is the same one, and none was refused."""
    tag = entries[0].data[:1]
    for entry in entries:
        if not entry.data.startswith(tag):
            return None
    for outcome in outcomes:
        if not isinstance(outcome[1], bytes):
            return None
    return METRIC_LABELS.get(tag)


class OperationCounts:
    """Operations on the store, counted as in etcd: one each, however many keys it finds or deletes."""

    __slots__ = ("deletes", "put_bytes", "puts", "ranges", "txns")

    def __init__(self) -> None:
        self.ranges = self.deletes = self.txns = 0
        self.puts = self.put_bytes = 0
        """The keys that were put, and the size of their KeyValues."""

    def add(self, *, ranges: int = 0, puts: int = 0, deletes: int = 0) -> None:
        """Count operations that ran together. More than one is a transaction, whatever the request was."""
        self.ranges += ranges
        self.deletes += deletes
        if ranges + puts + deletes > 1:
            self.txns += 1


class ApplyMetrics:
    """Belongs to ApplyActor. Times are in monotonic seconds unless stated otherwise."""

    def __init__(self) -> None:
        self.slow_count = 0
        """Number of batches that exceeded the threshold for slow ones."""
        self.commit_times = Histogram(SYNC_BOUNDS_S)
        self.compaction_began_s: float | None = None
        self._compaction_last_s = 0
        self._pauses = Histogram(PAUSE_BOUNDS_MS)
        self._compaction_times = Histogram(COMPACTION_BOUNDS_MS)
        self._apply_times: dict[tuple[str, str, str], Histogram] = {}

    def applied(
        self, entries: Sequence[Entry], outcomes: Sequence[tuple[RequestId, bytes | EtcdError]], took_s: float
    ) -> None:
        """Count a batch that was applied in *took_s*. The time is divided equally among its entries.

        A single entry is applied too quickly to be worth reading the clock.
        """
        share_s = took_s / len(entries)
        if kind := _common_success(entries, outcomes):
            self._apply_times_of(kind, "true").observe(share_s, len(entries))
            return
        requests = [METRIC_LABELS.get(entry.data[:1]) or operation(entry.data) for entry in entries if entry.data]
        refused = []
        if len(outcomes) == len(requests):  # otherwise some changed the members or had been applied before
            refused = [at for at, (_, outcome) in enumerate(outcomes) if type(outcome) is not bytes]
        counts = Counter(requests)
        for kind, count in Counter([requests[at] for at in refused]).items():
            counts[kind] -= count
            self._apply_times_of(kind, "false").observe(share_s, count)
        for kind, count in counts.items():
            if count:
                self._apply_times_of(kind, "true").observe(share_s, count)

    def _apply_times_of(self, kind: str, success: str) -> Histogram:
        labels = ("v3", kind, success)
        times = self._apply_times.get(labels)
        if times is None:
            times = self._apply_times[labels] = Histogram(APPLY_BOUNDS_S)
        return times

    def compaction_step(self, took_s: float, now_s: float, wall_s: float, *, finished: bool) -> None:
        """Count one step of the current compaction."""
        assert self.compaction_began_s is not None, "no compaction has begun"
        self._pauses.observe(took_s * 1000.0)
        if finished:
            self._compaction_times.observe((now_s - self.compaction_began_s) * 1000.0)
            self._compaction_last_s = int(wall_s)
            self.compaction_began_s = None

    def samples(self, operations: OperationCounts) -> list[Sample]:
        """Return the samples for /metrics. *operations* are the store's counts."""
        return [
            Sample("etcd_mvcc_put_total", operations.puts),
            Sample("etcd_mvcc_delete_total", operations.deletes),
            Sample("etcd_mvcc_txn_total", operations.txns),
            Sample("etcd_mvcc_range_total", operations.ranges),
            Sample("etcd_debugging_mvcc_range_total", operations.ranges),
            Sample("etcd_debugging_mvcc_total_put_size_in_bytes", operations.put_bytes),
            Sample("etcd_server_slow_apply_total", self.slow_count),
            Sample("etcd_disk_backend_commit_duration_seconds", self.commit_times.distribution()),
            Sample("etcd_debugging_disk_backend_commit_write_duration_seconds", self.commit_times.distribution()),
            *(
                Sample("etcd_server_apply_duration_seconds", times.distribution(), labels)
                for labels, times in self._apply_times.items()
            ),
            Sample("etcd_debugging_mvcc_db_compaction_last", self._compaction_last_s),
            Sample("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", self._pauses.distribution()),
            Sample(
                "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", self._compaction_times.distribution()
            ),
        ]
