"""Which checkpoints of long leases a member proposes, and which renewals wait until a checkpoint is cleared.

With its default settings, etcd applies checkpoints and never clears one. As the leader it then answers a renewal with
the whole TTL, but grants only the checkpointed time. So checkpoints are safe only in a cluster without etcd.
"""

from __future__ import annotations

from enum import Enum, auto
from math import inf
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from actcd.core.lease.lessor import Checkpoint, Lessor
    from actcd.core.types import LeaseId, RequestId


CHECKPOINTS_PER_ENTRY_MAX: Final = 1000
"""Maximum number of checkpoints in one entry (etcd's limit). At most one such entry is proposed per tick."""

CLEARING_RETRY_S: Final = 2.0
"""Time after which the same checkpoints are cleared again, because the proposal may be lost."""


class EtcdPresence(Enum):
    """Whether members of the cluster run etcd."""

    NONE = auto()
    UNKNOWN = auto()
    FOLLOWER = auto()
    LEADER = auto()


class Checkpoints[Renewal]:
    """The checkpoints that this member has proposed, and the renewals that depend on them."""

    def __init__(self, lessor: Lessor) -> None:
        self._lessor = lessor
        self.clearing: dict[LeaseId, list[Renewal]] = {}
        """The leases whose checkpoint is being cleared, with the renewals that wait for that."""
        self._proposed: dict[RequestId, Sequence[Checkpoint]] = {}
        """Checkpoints that are proposed, but neither applied nor rejected yet."""
        self._leader_checkpoints = False
        """Whether the current leader has written a checkpoint. An etcd that does so also clears them."""
        self._cleared: tuple[Sequence[Checkpoint], float] = (), -inf
        """The last checkpoints that were cleared because of an etcd, and when."""

    def due(self, etcd: EtcdPresence, now_s: float) -> Sequence[Checkpoint]:
        """Return the checkpoints that the primary proposes now, for its own term only."""
        if self._lessor.primary and etcd is EtcdPresence.NONE:
            return self._lessor.due_checkpoints(now_s, CHECKPOINTS_PER_ENTRY_MAX)
        return ()

    def clearings(self, etcd: EtcdPresence, now_s: float) -> Sequence[Checkpoint]:
        """Return the checkpoints to clear because of an etcd. A follower may do so, too: no lease gets shorter."""
        is_led_by_etcd = etcd is EtcdPresence.LEADER and not self._leader_checkpoints
        if not is_led_by_etcd and not (etcd is EtcdPresence.FOLLOWER and self._lessor.primary):
            return ()
        clearings = self._lessor.clearings(CHECKPOINTS_PER_ENTRY_MAX)
        last, last_s = self._cleared
        if not clearings or (clearings == last and now_s - last_s < CLEARING_RETRY_S):
            return ()
        self._cleared = clearings, now_s
        return clearings

    def proposed(self, request_id: RequestId, checkpoints: Sequence[Checkpoint]) -> None:
        self._proposed[request_id] = checkpoints

    def completed(self, request_id: RequestId) -> None:
        self._proposed.pop(request_id, None)

    def dropped(self, request_id: RequestId) -> list[LeaseId]:
        """Let the checkpoints of a dropped proposal become due again. Return the leases whose clearing has failed."""
        uncleared = []
        for lease, remaining_s in self._proposed.pop(request_id, ()):
            if remaining_s:
                self._lessor.checkpoint_refused(lease)
            else:
                uncleared.append(lease)
        return uncleared

    def applied(self, checkpoints: Iterable[tuple[LeaseId, int]]) -> list[LeaseId]:
        """Pass applied checkpoints to the lessor. Return the leases whose checkpoint they clear."""
        cleared = []
        for lease, remaining_s in checkpoints:
            self._lessor.checkpoint(lease, remaining_s)
            self._leader_checkpoints |= remaining_s > 0
            if not remaining_s:
                cleared.append(lease)
        return cleared

    def begin_term(self) -> None:
        self._leader_checkpoints = False

    def demote(self) -> list[Renewal]:
        """Forget the proposals of the ended term. Return the waiting renewals, which the next primary must answer."""
        self._proposed.clear()
        clearing, self.clearing = self.clearing, {}
        return [renewal for renewals in clearing.values() for renewal in renewals]
