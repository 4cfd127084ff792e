"""Metrics of snapshots that are sent to or received from other members. The caller passes in the time."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Literal

from actcd.core.metrics import TRANSFER_BOUNDS_S, Histogram, Sample

if TYPE_CHECKING:
    from actcd.core.types import MemberId

FAMILIES: Final = {
    "send": (
        "etcd_network_snapshot_send_success",
        "etcd_network_snapshot_send_failures",
        "etcd_network_snapshot_send_inflights_total",
        "etcd_network_snapshot_send_total_duration_seconds",
    ),
    "receive": (
        "etcd_network_snapshot_receive_success",
        "etcd_network_snapshot_receive_failures",
        "etcd_network_snapshot_receive_inflights_total",
        "etcd_network_snapshot_receive_total_duration_seconds",
    ),
}


class SnapshotMetrics:
    """Metrics of the snapshots in one direction, for each other member. Belongs to one thread."""

    def __init__(self, direction: Literal["send", "receive"]) -> None:
        self._families = FAMILIES[direction]
        self._under_way: dict[MemberId, int] = {}
        self._done: dict[MemberId, int] = {}
        self._failed: dict[MemberId, int] = {}
        self._times: dict[MemberId, Histogram] = {}

    def began(self, member: MemberId) -> None:
        """Record the start of a transfer."""
        self._under_way[member] = self._under_way.get(member, 0) + 1

    def ended(self, member: MemberId, took_s: float, *, succeeded: bool) -> None:
        """Record the end of a transfer."""
        self._under_way[member] -= 1
        counts = self._done if succeeded else self._failed
        counts[member] = counts.get(member, 0) + 1
        if succeeded:
            self._times.setdefault(member, Histogram(TRANSFER_BOUNDS_S)).observe(took_s)

    def samples(self) -> list[Sample]:
        """Return the samples, for members with at least one transfer."""
        success, failures, under_way, times = self._families
        return [
            *(
                Sample(family, counts.get(member, 0), (f"{member:x}",))
                for family, counts in ((success, self._done), (failures, self._failed), (under_way, self._under_way))
                for member in self._under_way
            ),
            *(Sample(times, taken.distribution(), (f"{member:x}",)) for member, taken in self._times.items()),
        ]
