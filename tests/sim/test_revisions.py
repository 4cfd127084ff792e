"""Under writes, the comparison of revisions at a start never takes a slow or silent member for a different one."""

from dataclasses import replace
from random import Random

import pytest

from actcd.actors.corruption import revisions
from actcd.actors.messages.peer_transport import PeerResponse
from actcd.core.alarms.revisions import RevisionReads
from actcd.services.http.peer_requests import CONFIRMED_MEMBERS_PATH
from tests.sim.cluster import Cluster
from tests.sim.schedule import Trace
from tests.sim.settings import from_seed
from tests.support.samples import sampled

STARTS_COUNT = 4
PATIENCE_S = 30.0


@pytest.fixture
def reads(monkeypatch):
    """The comparisons that any member has made."""
    made = []
    monkeypatch.setattr(revisions, "RevisionReads", lambda *given: made.append(RevisionReads(*given)) or made[-1])
    return made


def alarms_after_restarts(seed, *, is_silent=False, status=0):
    """Restart the members of a new cluster under writes, while one follower lags, and return the alarms.

    With *status*, that follower responds at once instead of catching up, as an etcd does with 404.
    """
    settings = replace(
        from_seed(seed),
        members=3,
        clock_rates=(1.0,) * 3,
        clients=3,
        watchers=0,
        think_s=0.05,
        faults=(),
        changes_members=False,
        authenticates=False,
        snapshot_count=100_000,
        catch_up_entries=5000,
    )
    cluster, random = Cluster(seed, Trace(0), settings=settings), Random(seed)
    schedule = cluster.schedule

    def reaches(condition):
        return schedule.run_until(schedule.now_s + PATIENCE_S, condition)

    def alarms():
        return [alarm for member in cluster.members for alarm in member.booted.applier.active_alarms()]

    assert reaches(lambda: cluster.floor > 5 and all(member.engine.open for member in cluster.members))
    slow, *others = sorted(cluster.members, key=lambda member: member.raft.leader_id == member.id)
    for other in others:
        link = cluster.network.link(other.id, slow.id)
        link.cut, link.extra_s = is_silent, random.uniform(0.5, 1.5)
    if status:
        handle = slow.peers.pages.handle
        slow.peers.pages.handle = lambda asked, then: (
            then(PeerResponse(status, b"")) if asked.path == CONFIRMED_MEMBERS_PATH else handle(asked, then)
        )
    starting = others if status or is_silent else [slow, *others]
    for member in (starting * STARTS_COUNT)[:STARTS_COUNT]:
        assert reaches(lambda floor=cluster.floor: alarms() or cluster.floor > floor + 5), "no writes"
        member.end(power=random.random() < 0.5)
        assert member.start()
        assert reaches(lambda member=member: alarms() or (member.engine and member.engine.open)), "it does not serve"
    cluster.network.heal()
    schedule.run_until(schedule.now_s + 6.0)  # until the next attempt
    return alarms()


@pytest.mark.parametrize("seed", sampled(range(1, 11), 1))
@pytest.mark.parametrize("peer", [{}, {"status": 404}, {"is_silent": True}], ids=["lagging", "etcd", "silent"])
def test_sound_members_serve_without_an_alarm(reads, seed, peer):
    assert alarms_after_restarts(seed, **peer) == []
    assert len(reads) >= 6 + STARTS_COUNT, "the restarts have compared nothing"
    assert not any(each.differ for each in reads)


def test_the_lag_would_raise_the_alarm_if_the_peer_only_claimed_to_have_caught_up():
    assert alarms_after_restarts(1, status=200)
