"""Three server processes: what a cluster guarantees while members are killed, cut off, replaced or restarted.

No acknowledged write is lost, a minority returns no stale data, and in the end all members hold the same.
"""

import os
import signal
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from queue import SimpleQueue
from random import Random
from typing import Any, Final

import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, Stubs, connect
from tests.e2e.cluster import (
    ELECTION_MS,
    Cluster,
    MemberProcess,
    SharedCluster,
    Writer,
    cluster_of,
    expect_all,
    members_of,
    put_many,
)
from tests.e2e.harness import actcd, run_etcdctl, wait_for

pytestmark = pytest.mark.e2e

CYCLE_COUNT: Final = int(os.environ.get("ACTCD_CLUSTER_CYCLES", "6"))
"""Number of rounds in which members are killed."""


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedCluster]:
    """The cluster that the tests of this module share."""
    with closing(SharedCluster(tmp_path_factory.mktemp("shared"), [actcd()] * 3)) as clusters:
        yield clusters


@pytest.fixture
def cluster(shared: SharedCluster) -> Cluster:
    """Three members that are ready."""
    return shared.whole()


def put(endpoint: str, key: bytes, value: bytes = b"v", timeout_s: float = CALL_TIMEOUT_S) -> int:
    """Put at one member and return the revision."""
    with connect(endpoint) as client:
        return int(client.kv.Put(rpc_pb2.PutRequest(key=key, value=value), timeout=timeout_s).header.revision)


def get(endpoint: str, key: bytes, timeout_s: float = CALL_TIMEOUT_S, *, serializable: bool = False) -> list[bytes]:
    """Return the values of *key* at one member: none or one."""
    with connect(endpoint) as client:
        request = rpc_pb2.RangeRequest(key=key, serializable=serializable)
        return [kv.value for kv in client.kv.Range(request, timeout=timeout_s).kvs]


def test_every_member_accepts_writes_and_reads_those_of_others(cluster: Cluster) -> None:
    for writer in cluster.members:
        put(writer.endpoint, b"key", writer.name.encode())
        assert {get(reader.endpoint, b"key")[0] for reader in cluster.members} == {writer.name.encode()}
    cluster.wait_until_equal()


def test_writes_resume_after_the_leader_is_killed(cluster: Cluster) -> None:
    """After the leader is killed, writes resume within two election timeouts plus the vote, and none is lost."""
    leader = cluster.leader()
    writer = Writer([member.endpoint for member in cluster.members if member is not leader])
    writer.wait_for_more(50)
    writer.gap_s = 0.0
    leader.kill()
    writer.wait_for_more(50)
    gap_s = writer.gap_s
    cluster.restart(leader)
    writer.wait_for_more(20)
    writer.stop()
    assert gap_s < 2 * ELECTION_MS / 1000 + 1.0
    cluster.wait_until_equal()
    for member in cluster.members:
        expect_all(member, writer.acknowledged)


def test_a_minority_serves_no_stale_reads(cluster: Cluster) -> None:
    """A leader that is cut off acknowledges nothing.

    The others elect a new one, and after the heal all hold the same.
    """
    old = cluster.leader()
    others = [member for member in cluster.members if member is not old]
    put(old.endpoint, b"key", b"before")
    cluster.isolate(old)
    wait_for(lambda: bool(put_or_nothing(others[0].endpoint, b"key", b"after")), 20.0, "the majority writes")
    with pytest.raises(grpc.RpcError):
        put(old.endpoint, b"other", timeout_s=2.0)  # it may take effect later if the leader is just stepping down
    with pytest.raises(grpc.RpcError):
        get(old.endpoint, b"key", timeout_s=2.0)
    wait_for(lambda: old not in cluster.leaders(), 20.0, "the old leader has stepped down")
    with pytest.raises(grpc.RpcError):
        put(old.endpoint, b"key", b"lost", timeout_s=0.5)
    assert get(old.endpoint, b"key", serializable=True) == [b"before"]
    assert get(others[1].endpoint, b"key") == [b"after"]
    cluster.heal()
    wait_for(lambda: get_or_nothing(old.endpoint, b"key") == [b"after"], 20.0, "the old leader has caught up")
    cluster.wait_until_equal()


@pytest.mark.extended
def test_no_write_is_lost_when_minorities_are_killed(cluster: Cluster) -> None:
    """Random minorities are killed under load: the others go on, and killed members return with all their writes."""
    random = Random(7)
    writer = Writer([member.endpoint for member in cluster.members])
    for _ in range(CYCLE_COUNT):
        victim = random.choice(cluster.members)
        writer.wait_for_more(10)
        victim.kill()
        writer.wait_for_more(10)
        cluster.restart(victim)
    writer.wait_for_more(10)
    writer.stop()
    cluster.wait_until_equal()
    for member in cluster.members:
        expect_all(member, writer.acknowledged)


def test_no_write_is_lost_when_all_members_are_killed(cluster: Cluster) -> None:
    """After all members are killed and restarted, every acknowledged write is there."""
    writer = Writer([member.endpoint for member in cluster.members])
    writer.wait_for_more(100)
    for member in cluster.members:
        member.kill()
    writer.stop()
    for member in cluster.members:
        member.launch()
    for member in cluster.members:
        member.wait_until_ready()
    cluster.wait_until_equal()
    expect_all(cluster.members[0], writer.acknowledged)


@pytest.mark.extended
def test_no_request_fails_during_a_rolling_restart(cluster: Cluster) -> None:
    """During a rolling restart, no request fails for a client that tries other members."""
    writer = Writer([member.endpoint for member in cluster.members])
    for member in cluster.members:
        writer.wait_for_more(20)
        member.stop()
        cluster.restart(member)
    writer.wait_for_more(20)
    writer.stop()
    assert set(writer.failures) <= {"StatusCode.UNAVAILABLE", "StatusCode.DEADLINE_EXCEEDED", "StatusCode.UNKNOWN"}
    cluster.wait_until_equal()
    expect_all(cluster.members[0], writer.acknowledged)


def test_a_stopping_leader_transfers_its_leadership(tmp_path: Path) -> None:
    """A leader that is stopped transfers its leadership, so that clients need not wait for an election timeout."""
    election_s = 4.0  # far longer than a transfer takes on a busy machine
    with cluster_of(3, tmp_path, {"election-timeout": int(election_s * 1000)}) as cluster:
        leader = cluster.leader()
        # Requests that are forwarded during a transfer are dropped, as in etcd, so the client has to retry soon.
        writer = Writer([member.endpoint for member in cluster.members if member is not leader], timeout_s=1.0)
        writer.wait_for_more(20)
        writer.gap_s = 0.0
        assert leader.stop() == -signal.SIGTERM
        writer.wait_for_more(20)
        writer.stop()
        assert writer.gap_s < election_s


def test_leases_work_at_any_member_and_survive_a_new_leader(cluster: Cluster) -> None:
    """A lease can be renewed and queried at any member, survives a new leader, and expires without renewals."""
    leader = cluster.leader()
    follower, other = cluster.followers()
    with connect(follower.endpoint) as client, connect(other.endpoint) as later:
        lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=2), timeout=CALL_TIMEOUT_S).ID
        client.kv.Put(rpc_pb2.PutRequest(key=b"leased", lease=lease), timeout=CALL_TIMEOUT_S)
        answer = next(client.lease.LeaseKeepAlive(iter([rpc_pb2.LeaseKeepAliveRequest(ID=lease)]), timeout=10.0))
        assert answer.TTL == 2
        question = rpc_pb2.LeaseTimeToLiveRequest(ID=lease, keys=True)
        times = client.lease.LeaseTimeToLive(question, timeout=CALL_TIMEOUT_S)
        assert (times.grantedTTL, list(times.keys)) == (2, [b"leased"])
        assert times.TTL in {1, 2}
        leader.kill()
        renewal = iter([rpc_pb2.LeaseKeepAliveRequest(ID=lease)])
        assert next(later.lease.LeaseKeepAlive(renewal, timeout=10.0)).TTL == 2
        wait_for(lambda: not get(follower.endpoint, b"leased"), 10.0, "the lease ends")
        times = later.lease.LeaseTimeToLive(question, timeout=CALL_TIMEOUT_S)
        assert times.TTL == -1


def test_a_watch_survives_an_election(cluster: Cluster) -> None:
    """A watch at a follower misses no event while the leader changes."""
    leader = cluster.leader()
    follower = cluster.followers()[0]
    with connect(follower.endpoint) as client, watching(client, b"w", b"x") as stream:
        writer = Writer([member.endpoint for member in cluster.members if member is not leader])
        writer.wait_for_more(20)
        leader.kill()
        writer.wait_for_more(20)
        writer.stop()
        seen: list[bytes] = []
        while not writer.acknowledged.keys() <= set(seen):
            seen += [event.kv.key for event in next(stream).events]
    assert [key for key in dict.fromkeys(seen) if key in writer.acknowledged] == sorted(writer.acknowledged)


@contextmanager
def watching(client: Stubs, key: bytes, range_end: bytes) -> Iterator[Any]:
    """A watch stream of a range. The client's side stays open, too."""
    requests: SimpleQueue[rpc_pb2.WatchRequest | None] = SimpleQueue()
    requests.put(rpc_pb2.WatchRequest(create_request=rpc_pb2.WatchCreateRequest(key=key, range_end=range_end)))
    stream = client.watch.Watch(iter(requests.get, None), timeout=90.0)
    assert next(stream).created
    yield stream
    stream.cancel()
    requests.put(None)


def test_a_new_member_gets_a_snapshot_and_votes_after_its_promotion(tmp_path: Path) -> None:
    """A new member receives a snapshot, because the log is compacted.

    It votes only after its promotion from learner.
    """
    settings = {"snapshot-count": 100, "experimental-snapshot-catchup-entries": 50}
    with cluster_of(1, tmp_path, settings) as cluster:
        first = cluster.members[0]
        put_many(first, 1500)
        second = cluster.add(learner=True)
        [learner] = [member for member in members_of(first) if member.isLearner]
        early = run_etcdctl(first, "member", "promote", f"{learner.ID:x}")
        assert "can only promote a learner member which is in sync with leader" in early.stderr
        second.launch()
        wait_for(lambda: bool(get_serializable(second.endpoint, b"many00000001")), 20.0, "the learner has the data")
        assert "received a snapshot" in second.log_path.read_text()
        for refused in ("put", "get"):
            outcome = run_etcdctl(second, refused, "w00000001", *(["x"] if refused == "put" else []))
            assert "rpc not supported for learner" in outcome.stderr
        member_id = f"{cluster.member_id(second):x}"
        promoted = run_etcdctl(first, "member", "promote", member_id)
        assert promoted.returncode == 0, promoted.stderr
        assert f"Member {member_id:>16} promoted" in promoted.stdout  # padded, in case the id begins with zeros
        second.wait_until_ready()
        put(second.endpoint, b"after")
        cluster.wait_until_equal()
        third = cluster.join()
        third.wait_until_ready()
        cluster.wait_until_equal()
        assert len(get_all(third)) == 1501

        def removed() -> bool:
            return run_etcdctl(first, "member", "remove", member_id).returncode == 0

        wait_for(removed, 20.0, "the member is removed")
        assert second.process is not None
        assert second.process.wait(10.0) == 0
        assert "was removed from the cluster and stops" in second.log_tail()
        assert "the member has been permanently removed from the cluster" in second.log_tail()  # for start scripts
        second.launch()
        assert second.process.wait(20.0) == 0, "it stays out"
        put(third.endpoint, b"without it")
        cluster.wait_until_equal()


def test_a_member_that_has_lost_its_data_does_not_start(cluster: Cluster) -> None:
    """A member without its data refuses to start as a new one.

    It may have voted, and if it forgot that, one term could have two leaders.
    """
    lost = cluster.followers()[0]
    lost.kill()
    settings = lost.settings
    lost.settings = {**settings, "data-dir": str(lost.directory / "other")}
    assert lost.launch().wait(20.0) == 1
    assert "has already been bootstrapped" in lost.log_tail()
    lost.settings = settings
    cluster.restart(lost)


@pytest.mark.long
@pytest.mark.extended
@pytest.mark.timeout(300)
def test_five_members_survive_the_loss_of_two(tmp_path: Path) -> None:
    """The leader and a follower of five members are killed at once, then two others: writes go on, and all return."""
    with cluster_of(5, tmp_path) as cluster:
        writer = Writer([member.endpoint for member in cluster.members])
        for _ in range(2):
            leader = cluster.leader()
            victims = [leader, next(member for member in cluster.members if member is not leader)]
            writer.wait_for_more(10)
            for victim in victims:
                victim.kill()
            writer.wait_for_more(10, timeout_s=60.0)
            for victim in victims:
                victim.launch()
            for victim in victims:
                victim.wait_until_ready()
        writer.stop()
        cluster.wait_until_equal()
        for member in cluster.members:
            expect_all(member, writer.acknowledged)


@pytest.mark.extended
def test_no_write_is_lost_when_leadership_moves(cluster: Cluster) -> None:
    """While the leadership moves around, no write is lost, no event is missed, and the lease stays alive."""
    with connect(cluster.members[0].endpoint) as client:
        lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=5), timeout=CALL_TIMEOUT_S).ID
        client.kv.Put(rpc_pb2.PutRequest(key=b"leased", lease=lease), timeout=CALL_TIMEOUT_S)
        with watching(client, b"l", b"x") as stream:
            writer = Writer([member.endpoint for member in cluster.members])
            for target in (*cluster.members, cluster.members[0]):
                writer.wait_for_more(10)
                move_leader(cluster, target)
                renewal = iter([rpc_pb2.LeaseKeepAliveRequest(ID=lease)])
                with connect(target.endpoint) as anywhere:
                    assert next(anywhere.lease.LeaseKeepAlive(renewal, timeout=10.0)).TTL == 5
            writer.wait_for_more(10)
            writer.stop()
            seen: list[bytes] = []
            while not writer.acknowledged.keys() <= set(seen):
                seen += [event.kv.key for event in next(stream).events]
    assert b"leased" not in seen, "the lease has ended"
    assert [key for key in dict.fromkeys(seen) if key in writer.acknowledged] == sorted(writer.acknowledged)
    cluster.wait_until_equal()
    expect_all(cluster.members[0], writer.acknowledged)


def test_only_the_leader_transfers_leadership(cluster: Cluster) -> None:
    """The leader transfers the leadership to the requested member. Other members reject the request."""
    leader, target = cluster.leader(), cluster.followers()[0]
    request = rpc_pb2.MoveLeaderRequest(targetID=cluster.member_id(target))
    with connect(leader.endpoint) as client, connect(target.endpoint) as follower:
        with pytest.raises(grpc.RpcError, match="not leader"):
            follower.maintenance.MoveLeader(request, timeout=CALL_TIMEOUT_S)
        with pytest.raises(grpc.RpcError, match="bad leader transferee"):
            client.maintenance.MoveLeader(rpc_pb2.MoveLeaderRequest(targetID=1), timeout=CALL_TIMEOUT_S)
        client.maintenance.MoveLeader(request, timeout=CALL_TIMEOUT_S)
    assert cluster.leader() is target


def move_leader(cluster: Cluster, target: MemberProcess) -> None:
    """Transfer the leadership to *target*, and retry until it leads."""

    def moved() -> bool:
        leader = cluster.leader()
        if leader is not target:
            request = rpc_pb2.MoveLeaderRequest(targetID=cluster.member_id(target))
            # Another member may lead by now, or an election may interrupt the transfer.
            with suppress(grpc.RpcError), connect(leader.endpoint) as client:
                client.maintenance.MoveLeader(request, timeout=CALL_TIMEOUT_S)
        return cluster.leader() is target

    wait_for(moved, 30.0, f"{target.name} leads")


def get_all(member: MemberProcess) -> list[Any]:
    """Return all keys and values of *member*."""
    with connect(member.endpoint) as client:
        return list(client.kv.Range(rpc_pb2.RangeRequest(key=b"\0", range_end=b"\0"), timeout=CALL_TIMEOUT_S).kvs)


def put_or_nothing(endpoint: str, key: bytes, value: bytes) -> int:
    """Put and return the revision, or 0 if the call fails."""
    try:
        return put(endpoint, key, value, timeout_s=2.0)
    except grpc.RpcError:
        return 0


def get_or_nothing(endpoint: str, key: bytes) -> list[bytes]:
    """Return the values of *key*, or none if the call fails."""
    try:
        return get(endpoint, key, timeout_s=2.0)
    except grpc.RpcError:
        return []


def get_serializable(endpoint: str, key: bytes) -> list[bytes]:
    """Return the values of *key* that one member has stored, or none if the call fails."""
    try:
        return get(endpoint, key, timeout_s=2.0, serializable=True)
    except grpc.RpcError:
        return []
