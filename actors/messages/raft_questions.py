"""Questions about the raft core, for QueryRaft. Only RaftActor calls `answer`, which changes nothing."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.raft.role import Role
from actcd.core.seats.report import LogPosition

if TYPE_CHECKING:
    from actcd.core.raft.node import RaftNode
    from actcd.core.types import Index, MemberId

READY_SHARE: Final = 0.9
"""Part of the leader's log that a learner must have to be promoted (etcd's value)."""


class RaftStatus(NamedTuple):
    """The state of the core and, on a leader, of its replication to each member, with etcd's names."""

    def answer(self, node: RaftNode) -> dict[str, object]:
        return {
            "id": f"{node.id:x}",
            "term": node.term,
            "vote": f"{node.vote:x}",
            "commit": node.commit,
            "lead": f"{node.leader_id:x}",
            "raftState": f"State{node.role.value.title().replace('-', '')}",
            "applied": node.applied,
            "progress": {
                f"{member:x}": {
                    "match": progress.match,
                    "next": progress.next,
                    "state": f"State{progress.state.value.title()}",
                }
                for member, progress in node.progress.items()
            },
        }


class CurrentPosition(NamedTuple):
    def answer(self, node: RaftNode) -> LogPosition:
        return LogPosition(node.term, node.leader_id, node.log.last_term, node.log.last, node.commit, node.applied)


class LeadsWithOldMembers(NamedTuple):
    """Whether this member is the leader, and has committed a change of members that it has not applied yet."""

    def answer(self, node: RaftNode) -> bool:
        return node.role is Role.LEADER and node.has_unapplied_change()


class IsLearnerReady(NamedTuple):
    """Whether *learner* responds, and has nearly all of the leader's log.

    The answer is also True if it is not a learner, or if this member is not the leader. The checks of the change itself
    find these cases, which have errors of their own.
    """

    learner: MemberId
    is_connected: bool

    def answer(self, node: RaftNode) -> bool:
        progress = node.progress.get(self.learner)
        if progress is None or self.learner not in node.conf_state.learners:
            return True
        responds = self.is_connected and (progress.active or progress.was_active)
        return responds and progress.match >= node.log.last * READY_SHARE


class AwaitsSnapshot(NamedTuple):
    """Whether the core has accepted the snapshot at *snapshot_index*, and waits for its installation."""

    snapshot_index: Index

    def answer(self, node: RaftNode) -> bool:
        return node.awaits_snapshot(self.snapshot_index)
