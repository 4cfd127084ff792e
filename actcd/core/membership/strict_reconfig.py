"""The strict reconfiguration check, which protects the quorum before a membership change is proposed.

A change is rejected if the resulting cluster might have no quorum: too few members have ever started, or too few are
connected now. The result depends on what one member observes at the time, so it must not be part of applying the
change. Behaviour: the strict rules in the Cluster section of the etcd v3 API.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.errors import MemberNotEnoughStarted, UnhealthyCluster
from actcd.core.membership.change import context_of
from actcd.core.raft.messages import ConfChangeType

if TYPE_CHECKING:
    from collections.abc import Collection

    from actcd.core.membership.cluster import Cluster
    from actcd.core.raft.messages import ConfChange
    from actcd.core.types import MemberId

HEALTHY_AFTER_S = 5.0
"""Seconds that a connection must have existed without interruption to count as *steady*."""


def check_strict_reconfig(
    cluster: Cluster,
    change: ConfChange,
    *,
    local: MemberId,
    connected: Collection[MemberId],
    steady: Collection[MemberId],
) -> None:
    """Raise MemberNotEnoughStarted or UnhealthyCluster if *change*, which is valid, would endanger the quorum.

    *connected* are the members that *local* is connected to now, *steady* those that it has been connected to for
    `HEALTHY_AFTER_S`. *local* itself counts as steady.
    """
    voters = {member.id for member in cluster.voters}
    started = {member.id for member in cluster.voters if member.started}
    steady_count = len(voters & {local, *steady})
    match change.type:
        case ConfChangeType.ADD_LEARNER_NODE:
            _check_health(len(voters), steady_count)
        case ConfChangeType.ADD_NODE:
            if context_of(change).is_promote:
                # The promotion's own check ensures that the learner is up to date, so it counts as started.
                _check_started(len(started) + 1, len(voters) + 1)
                return
            if (len(voters), len(started)) != (1, 1):  # otherwise a cluster of one could never grow
                _check_started(len(started), len(voters) + 1)
            _check_health(len(voters), steady_count)
        case ConfChangeType.REMOVE_NODE:
            leaving = change.node_id
            if leaving not in voters:
                return
            _check_started(len(started - {leaving}), len(voters) - 1)
            if leaving != local and leaving not in connected:
                return  # a disconnected member does not contribute to the quorum
            if steady_count - 1 < 1 + (len(voters) - 1) // 2:
                raise UnhealthyCluster
        case ConfChangeType.UPDATE_NODE:
            pass


def quorum(voter_count: int) -> int:
    """Return the size of a majority."""
    return voter_count // 2 + 1


def _check_started(started_count: int, voter_count: int) -> None:
    if started_count < quorum(voter_count):
        raise MemberNotEnoughStarted


def _check_health(voter_count: int, steady_count: int) -> None:
    if voter_count > 1 and steady_count < quorum(voter_count + 1):
        raise UnhealthyCluster
