"""Metrics of snapshot transfers between members."""

from __future__ import annotations

from actcd.core.metrics import Distribution
from actcd.core.snapshot_metrics import SnapshotMetrics
from actcd.core.types import MemberId


def test_each_transfer_is_counted_once_for_its_member() -> None:
    """Operators see failures, durations and current transfers per member."""
    transfers = SnapshotMetrics("receive")
    assert transfers.samples() == []
    for member in (1, 1, 0xAB):
        transfers.began(MemberId(member))
    transfers.ended(MemberId(1), 0.3, succeeded=True)
    transfers.ended(MemberId(1), 9.0, succeeded=False)
    found = {(sample.family, sample.labels): sample.value for sample in transfers.samples()}
    prefix = "etcd_network_snapshot_receive"
    assert (found[f"{prefix}_success", ("1",)], found[f"{prefix}_failures", ("1",)]) == (1, 1)
    assert (found[f"{prefix}_inflights_total", ("1",)], found[f"{prefix}_inflights_total", ("ab",)]) == (0, 1)
    times = found[f"{prefix}_total_duration_seconds", ("1",)]
    assert isinstance(times, Distribution)
    assert (sum(times.counts), times.total) == (1, 0.3)
