"""A simulated cluster without faults."""

from __future__ import annotations

from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING

from actcd.core.raft.role import Role
from tests.sim.cluster import Cluster
from tests.sim.schedule import Trace
from tests.sim.settings import from_seed

if TYPE_CHECKING:
    import pytest

    from tests.sim.member import SimMember


def quiet_cluster(monkeypatch: pytest.MonkeyPatch, checkpoint_s: float = inf) -> Cluster:
    """Return three members without clients or faults, whose clocks run at the same rate."""
    quiet = replace(
        from_seed(1),
        members=3,
        clients=0,
        watchers=0,
        drop_rate=0.0,
        duplicate_rate=0.0,
        clock_rates=(1.0, 1.0, 1.0),
        faults=(),
        lease_checkpoint_s=checkpoint_s,
        changes_members=False,
    )
    monkeypatch.setattr("tests.sim.cluster.settings_of", lambda _seed, _plant: quiet)
    return Cluster(1, Trace(None))


def leader_of(cluster: Cluster, timeout_s: float = 30.0) -> SimMember:
    """Advance the time until there is a leader that serves clients, and return it."""

    def leading() -> list[SimMember]:
        return [
            each
            for each in cluster.members
            if each.running and each.raft.role is Role.LEADER and each.engine is not None and each.engine.open
        ]

    schedule = cluster.schedule
    assert schedule.run_until(schedule.now_s + timeout_s, lambda: bool(leading()))
    return leading()[0]
