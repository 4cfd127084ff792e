"""Raises the NOSPACE alarm for a write that has exceeded the quota when it was applied."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.actors.messages.raft import Propose
from actcd.actors.read_index import ReadIndexQueue
from actcd.core.types import RequestId

if TYPE_CHECKING:
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.serve import ReadIndexResult
    from actcd.actors.runtime.address import Address
    from actcd.core.apply.applier import Applier


class QuotaAlarm:
    """Belongs to ApplyActor.

    The write may be an old one, and the cluster may have freed the space since. So the member first catches up, as for
    a linearizable read, and then raises the alarm only if its store has not shrunk.
    """

    def __init__(self, applier: Applier, raft: Address[RaftMessage], actor: Address[ReadIndexResult]) -> None:
        self._applier = applier
        self._raft = raft
        self._reads: ReadIndexQueue[int] = ReadIndexQueue(raft, actor)
        """Each read is the size of the data after a write that has exceeded the quota."""

    def note_excess(self, now_s: float) -> None:
        """Begin to catch up, after the write."""
        self._reads.add(self._applier.data_bytes, now_s)

    def confirm(self, result: ReadIndexResult, now_s: float) -> None:
        self._reads.confirm(result, now_s)
        self.raise_if_due()

    @property
    def is_waiting(self) -> bool:
        return self._reads.is_waiting

    def tick(self, now_s: float) -> None:
        self._reads.tick(now_s)
        self.raise_if_due()

    def raise_if_due(self) -> None:
        """Decide on the reads that are complete, unless a compaction is still changing the size."""
        applier = self._applier
        if applier.store.compaction.running:
            return
        sizes_bytes = self._reads.take_applied(applier.store.applied_index)
        if sizes_bytes and applier.data_bytes >= min(sizes_bytes):
            self._raft.tell(Propose([(RequestId(0), applier.nospace_alarm())], IgnoreRef()))


class IgnoreRef:
    """Drops replies that are not needed."""

    def tell(self, _message: object) -> None:
        """Drop the message."""
