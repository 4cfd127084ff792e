"""Members in the simulation fall behind, are replaced, and catch up."""

from __future__ import annotations

from dataclasses import replace

import pytest

from actcd.core.raft.role import Role
from actcd.testing.history.revisions import Failure
from tests.sim.cluster import Cluster
from tests.sim.member import SimMember
from tests.sim.schedule import Trace
from tests.sim.settings import from_seed

PATIENCE_S = 60.0


def cluster_of(monkeypatch: pytest.MonkeyPatch, trace: Trace, *, changes_members: bool = False) -> Cluster:
    """Return three members with short logs, two clients that write, and no faults."""
    quiet = replace(
        from_seed(1),
        members=3,
        clients=2,
        watchers=0,
        think_s=0.02,
        drop_rate=0.0,
        duplicate_rate=0.0,
        clock_rates=(1.0, 1.0, 1.0),
        catch_up_entries=5,
        changes_members=changes_members,
        faults=(),
    )
    monkeypatch.setattr("tests.sim.cluster.settings_of", lambda _seed, _plant: quiet)
    return Cluster(1, trace)


def follower_of(cluster: Cluster) -> SimMember:
    """Advance the time until there is a leader, and return a follower."""

    def leads() -> bool:
        return any(member.raft.role is Role.LEADER for member in cluster.members)

    assert cluster.schedule.run_until(PATIENCE_S, leads)
    return next(member for member in cluster.members if member.raft.role is not Role.LEADER)


def test_a_member_that_was_down_gets_a_snapshot(monkeypatch: pytest.MonkeyPatch) -> None:
    """The leader's log is too short, so the member catches up by a snapshot, and gets the same store."""
    trace = Trace(None)
    cluster = cluster_of(monkeypatch, trace)
    away = follower_of(cluster)
    away.end(power=False)
    cluster.schedule.run_until(cluster.schedule.now_s + 5.0)
    for client in cluster.clients:
        client.stop()
    assert away.start()
    assert cluster.schedule.run_until(
        cluster.schedule.now_s + PATIENCE_S,
        lambda: len({member.backend.digest_now() for member in cluster.members}) == 1,
    )
    assert any(f"{away.name}   installs a snapshot" in line for line in trace.lines)
    for member in cluster.members:
        member.check_whole()


def test_a_member_without_its_disk_is_replaced(monkeypatch: pytest.MonkeyPatch) -> None:
    """It does not return with its old id.  A new member with the same name gets all the data."""
    cluster = cluster_of(monkeypatch, Trace(0), changes_members=True)
    lost = follower_of(cluster)
    operator = cluster.operator
    assert operator is not None
    lost.lose_disk()
    assert cluster.schedule.run_until(
        cluster.schedule.now_s + PATIENCE_S, lambda: lost not in cluster.members and not operator.unfinished
    )
    assert operator.changed
    assert all(member.running for member in cluster.members)


def test_an_emptied_member_that_starts_first_stops_before_it_votes(monkeypatch: pytest.MonkeyPatch) -> None:
    """With its vote, the member that was down would lead without committed entries, which the checks would report."""
    cluster = cluster_of(monkeypatch, Trace(0))
    schedule = cluster.schedule
    follower_of(cluster)
    schedule.run_until(schedule.now_s + 2.0)
    away = follower_of(cluster)
    away.end(power=False)
    schedule.run_until(schedule.now_s + 1.0)
    lost, kept = (member for member in cluster.members if member is not away)
    for member in (lost, kept):
        member.end(power=False)
    emptied = cluster.members[cluster.members.index(lost)] = SimMember(lost.number, cluster)
    assert emptied.start()
    assert away.start()
    with pytest.raises(Failure, match=f"of {emptied.name} crashed: OwnDataLost.*knows it from an earlier start"):
        schedule.run_until(schedule.now_s + PATIENCE_S)
