"""The remaining time of a lease after a change of leaders, with and without checkpoints."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

import pytest

from actcd.net.rpc import OK
from actcd.proto.rpc_pb2 import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from tests.sim.connections import Call
from tests.sim.quiet import leader_of, quiet_cluster

if TYPE_CHECKING:
    from actcd.net.rpc import Status
    from tests.sim.cluster import Cluster
    from tests.sim.member import SimMember

TTL_S = 30
PASSED_S = 15.0
SLACK_S = 4
"""For the last checkpoint, an election, and the election timeout by which a new leader extends leases."""


def ask(cluster: Cluster, member: SimMember, method: str, payload: bytes) -> bytes:
    """Make one call and return its response."""
    answers: list[tuple[Status, bytes]] = []
    Call(cluster, member, method, "test", payload, lambda status, message: answers.append((status, message)))
    assert cluster.schedule.run_until(cluster.schedule.now_s + 10.0, lambda: bool(answers))
    [(status, message)] = answers
    assert status is OK, status
    return message


def left_s(cluster: Cluster, member: SimMember) -> int:
    """Return the remaining time of the lease according to *member*."""
    request = LeaseTimeToLiveRequest(ID=7).SerializeToString()
    answer = ask(cluster, member, "/etcdserverpb.Lease/LeaseTimeToLive", request)
    return LeaseTimeToLiveResponse.FromString(answer).TTL


@pytest.mark.parametrize("checkpoint_s", [1.0, inf], ids=["checkpoints", "none"])
def test_the_remaining_time_of_a_lease_survives_its_leader(
    monkeypatch: pytest.MonkeyPatch, checkpoint_s: float
) -> None:
    """A lease expires after its TTL, however often the leader changes.  etcd needs a feature gate for that.

    Without checkpoints, the next leader knows only the TTL, and has to start again with all of it.
    """
    cluster = quiet_cluster(monkeypatch, checkpoint_s)
    schedule = cluster.schedule
    leader = leader_of(cluster)
    granted = ask(
        cluster, leader, "/etcdserverpb.Lease/LeaseGrant", LeaseGrantRequest(ID=7, TTL=TTL_S).SerializeToString()
    )
    assert LeaseGrantResponse.FromString(granted).TTL == TTL_S
    granted_s = schedule.now_s
    schedule.run_until(granted_s + PASSED_S)
    assert left_s(cluster, leader) <= TTL_S - PASSED_S + 1
    leader.end(power=False)
    successor = leader_of(cluster)
    assert successor is not leader
    left = left_s(cluster, successor)
    known = checkpoint_s < inf
    assert (left <= TTL_S - PASSED_S + SLACK_S) == known
    expected_s = TTL_S - PASSED_S if known else TTL_S
    ends_s = schedule.now_s + expected_s + SLACK_S

    def gone() -> bool:
        return 7 not in {lease for lease, _, _ in successor.booted.applier.stored_leases()}

    assert not schedule.run_until(granted_s + TTL_S - 1, gone), "it ended before its time"
    assert schedule.run_until(ends_s, gone)
