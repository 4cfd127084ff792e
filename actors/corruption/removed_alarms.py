"""Disarms the CORRUPT alarms of removed members, which would otherwise block all writes for ever.

It proposes the same entry as `alarm disarm`, so that members running etcd follow. Each member does so, because the
leader may be an etcd.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.raft import Propose
from actcd.actors.messages.state_questions import ActiveAlarms
from actcd.core.types import RequestId
from actcd.proto.raft_internal_pb2 import InternalRaftRequest, RequestHeader
from actcd.proto.rpc_pb2 import AlarmRequest, AlarmType

if TYPE_CHECKING:
    from collections.abc import Sequence

    import structlog

    from actcd.actors.messages.serve import ProposalsDropped
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.types import MemberId

CHECK_S: Final = 1.0
"""Interval of the check. Proposals can be lost, and an alarm can be committed after the removal."""


class RemovedAlarms:
    def __init__(
        self,
        replies: PendingReplies,
        raft: Address[Propose],
        proposer: Address[ProposalsDropped],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        self._replies = replies
        self._raft = raft
        self._proposer = proposer
        self._logger = logger
        self.due_s = 0.0

    def tick(self, now_s: float, removed: Sequence[MemberId]) -> None:
        """Call it only while there is a leader, and a member that was *removed*."""
        if now_s >= self.due_s:
            self.due_s = now_s + CHECK_S
            self._replies.query(ActiveAlarms(), partial(self._disarm, removed))

    def _disarm(self, removed: Sequence[MemberId], alarms: Sequence[tuple[MemberId, int]]) -> None:
        for member in [member for member, kind in alarms if kind == AlarmType.CORRUPT and member in removed]:
            self._logger.info("disarming the CORRUPT alarm of a removed member", corrupt_id=f"{member:x}")
            alarm = AlarmRequest(action=AlarmRequest.DEACTIVATE, memberID=member, alarm=AlarmType.CORRUPT)
            data = InternalRaftRequest(header=RequestHeader(), alarm=alarm).SerializeToString()
            self._raft.tell(Propose([(RequestId(0), data)], self._proposer))
