"""The consequences of applied entries outside the store. The applier collects them; ApplyActor carries them out."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.types import RequestId, Revision

if TYPE_CHECKING:
    from actcd.core.errors import EtcdError
    from actcd.core.lease.lease_events import LeaseEvent
    from actcd.core.raft.messages import ConfChange, ConfChangeV2


class ScheduledCompaction(NamedTuple):
    """A compaction that was applied. The old revisions are removed in the background."""

    revision: Revision
    previous: int
    """The compact revision before this compaction."""
    asked: RequestId | None
    """The request that waits until the old revisions are removed (``physical``), if any."""


class Effects:
    """The consequences of a batch outside the store. Each list is in the order of the entries."""

    __slots__ = (
        "became_full",
        "cluster_changed",
        "compactions",
        "conf_changes",
        "leases",
        "outcomes",
        "over_quota",
        "version_fell",
    )

    def __init__(self) -> None:
        self.outcomes: list[tuple[RequestId, bytes | EtcdError]] = []
        self.leases: list[LeaseEvent] = []
        self.conf_changes: list[ConfChange | ConfChangeV2 | None] = []
        self.compactions: list[ScheduledCompaction] = []
        self.cluster_changed = False
        """Whether members, their attributes or the cluster's version have changed."""
        self.version_fell = False
        """Whether the cluster version was lowered, which makes a raft snapshot necessary.

        When an older etcd starts on this data, it applies the log after the latest snapshot, and refuses to run if it
        finds the higher version there."""
        self.over_quota = False
        """Whether a write exceeded the store's quota, so that the alarm must be raised."""
        self.became_full = False
        """Whether a NOSPACE alarm was raised while there was none."""
