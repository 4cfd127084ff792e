"""Planted bugs, which prove that the checks of service work.  They replace methods, so they need the sources."""

from __future__ import annotations

from typing import NamedTuple

from actcd.actors.serve.actor import ServeActor
from actcd.core.raft.lag import LagLevel
from actcd.core.raft.messages import MessageType


class Plant(NamedTuple):
    illness: str
    symptom: str
    """A part of the expected failure."""
    target: str
    replacement: object


def _send_without_term(node, message):
    node._messages.append(message._replace(term=0) if message.type is MessageType.PROPOSE else message)


def _refuse_when_behind(actor, message, notice_lag=ServeActor._notice_lag):
    notice_lag(actor, message._replace(level=LagLevel.FAR_BEHIND) if message.level is LagLevel.BEHIND else message)


PLANTS = {
    "time-out-during-syncs": Plant(
        "leader-dies-beside-a-slow-voter-with-the-highest-id",
        "an election took",
        "actcd.core.raft.node.RaftNode._waits_for_disk",
        lambda node: node.disk_stalled or bool(node.writes and node.leader_id),
    ),
    "drop-late-votes": Plant(
        "leader-dies-beside-a-slow-voter-with-the-highest-id",
        "no progress",
        "actcd.core.raft.candidate.Candidate.on_late_vote",
        lambda *_: None,
    ),
    "answer-for-revoked-leases": Plant(
        "leases-are-reused-ahead-of-the-leader",
        "has a TTL after its revocation",
        "actcd.core.lease.revocations.Revocations.__contains__",
        lambda *_: False,
    ),
    "expire-a-reused-id": Plant(
        "leases-are-reused-ahead-of-the-leader",
        "is gone, but was granted",
        "actcd.core.lease.revocations.Revocations.is_granted_again",
        lambda *_: False,
    ),
    "drop-an-early-change": Plant(
        "members-change-ahead-of-the-leader",
        "request timed out",
        "actcd.core.raft.leader.Leader._is_early_change",
        lambda *_: False,
    ),
    "judge-by-old-members": Plant(
        "members-change-ahead-of-the-leader", "member not found", "actcd.actors.current_members.WAIT_S_MAX", 0
    ),
    "wait-in-the-pipeline": Plant(
        "clients-return-with-ended-leases",
        "wait behind others",
        "actcd.actors.lease.actor.LeaseActor._may_wait",
        lambda *_: True,
    ),
    "renew-for-dead-clients": Plant(
        "leader-behind-a-firewall", "still exists", "actcd.actors.lease.forwarding.Forwarding.withdraw", lambda *_: None
    ),
    "refuse-after-a-short-delay": Plant(
        "follower-sync-is-late",
        "failed: etcdserver: member is behind",
        "actcd.actors.serve.actor.ServeActor._notice_lag",
        _refuse_when_behind,
    ),
    "compare-with-the-commit-index": Plant(
        "all-apply-a-long-entry",
        "is behind",
        "actcd.core.raft.replication.Replication.best_applied",
        lambda self: self._node.commit,
    ),
    "refuse-inner-steps": Plant(
        "follower-sync-outlasts-requests",
        "a call for a lock",
        "actcd.services.concurrency.runner.TRANSIENT_ERRORS",
        frozenset(),
    ),
    "clean-up-once": Plant(
        "follower-cut-off-for-long",
        "has left its key",
        "actcd.services.concurrency.release.mod_revision_of",
        lambda _kv: 0,
    ),
    "keep-an-undialled-leader": Plant(
        "leader-takes-no-dials", "has not renewed", "actcd.core.raft.reach.Reach.tick", lambda _self: False
    ),
    "gather-until-idle": Plant(
        "disks-busy",
        "takes more than",
        "actcd.actors.raft.proposals.Proposals._may_gather",
        lambda self: bool(self._node.progress and self._node.writes),
    ),
    "repeat-nothing": Plant(
        "leader-paused", "takes more than", "actcd.core.raft.open_proposals.OpenProposals.take_lost", lambda *_: []
    ),
    "repeat-without-term": Plant(
        "leader-moved-past-late-proposals", "and again at", "actcd.core.raft.node.RaftNode.send", _send_without_term
    ),
    "wait-for-a-dead-leader": Plant(
        "leader-killed", "takes more than", "actcd.core.raft.node.RaftNode.report_gone", lambda *_: None
    ),
    "renew-at-the-former-leader": Plant(
        "leader-loses-power",
        "has not renewed",
        "actcd.actors.lease.forwarding.Forwarding.follow",
        lambda self, role, _now_s: setattr(self, "_role", role),
    ),
    "renew-unconfirmed": Plant("leader-wakes-cut-off", "promised", "actcd.core.lease.tenure.CONFIRMED_SHARE", 1e9),
    "keep-renewals-without-leader": Plant(
        "partial-partition", "was lost", "actcd.actors.serve.leader_requirement.RENEWAL_METHODS", frozenset()
    ),
    "expire-in-pauses": Plant(
        "all-paused", "was lost", "actcd.core.lease.awake_time.AwakeTime.at", lambda _self, now_s: now_s
    ),
    "hand-over-at-any-stall": Plant(
        "shared-storage-stalls",
        "elections",
        "actcd.core.raft.leader.Leader.disk_stalled",
        lambda self: self.hand_over("stalled"),
    ),
    "keep-clients-when-behind": Plant(
        "follower-disk-hangs", "has received nothing", "actcd.core.raft.lag.Lag.tick", lambda *_: None
    ),
}
