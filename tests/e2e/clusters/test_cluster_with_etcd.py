"""One cluster of actcd and the real etcd 3.5.1, which checks the protocol between members.

Both lead in turn, and every member accepts writes and reads. A slow member of either kind catches up with the log or
snapshot of the other, and in the end all hashes are equal.
"""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import grpc
import pytest

from actcd.core.steps import ROWS_PER_STEP
from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import Cluster, SharedCluster, make_leader, members_of, put_many
from tests.e2e.harness import actcd, real_etcd, wait_for

pytestmark = pytest.mark.e2e

ETCD_CATCH_UP = 5000
"""Entries that etcd 3.5.1 keeps for slow followers, whatever its settings are."""

SETTINGS = {"snapshot-count": 200, "experimental-snapshot-catchup-entries": 100}
"""A member that was down for a while needs a snapshot with these."""


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedCluster]:
    """The cluster that the tests of this module share."""
    with closing(
        SharedCluster(tmp_path_factory.mktemp("shared"), [actcd(), actcd(), real_etcd()], SETTINGS)
    ) as clusters:
        yield clusters


@pytest.fixture
def mixed(shared: SharedCluster) -> Cluster:
    """Two members of actcd and one of etcd."""
    return shared.whole()


@pytest.mark.parametrize("leading", [0, 2], ids=["actcd leads", "etcd leads"])
def test_every_member_accepts_writes_reads_and_leases(mixed: Cluster, leading: int) -> None:
    """Each kind of member understands the other's entries, proposals, reads and lease requests."""
    make_leader(mixed, mixed.members[leading])
    for writer in mixed.members:
        with connect(writer.endpoint) as client:
            lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=60), timeout=CALL_TIMEOUT_S).ID
            put = rpc_pb2.PutRequest(key=b"key", value=writer.name.encode(), lease=lease)
            client.kv.Put(put, timeout=CALL_TIMEOUT_S)
        for reader in mixed.members:
            with connect(reader.endpoint) as client:
                answer = client.kv.Range(rpc_pb2.RangeRequest(key=b"key"), timeout=CALL_TIMEOUT_S)
                assert [kv.value for kv in answer.kvs] == [writer.name.encode()]
                renewal = iter([rpc_pb2.LeaseKeepAliveRequest(ID=lease)])
                assert next(client.lease.LeaseKeepAlive(renewal, timeout=10.0)).TTL == 60
                times = rpc_pb2.LeaseTimeToLiveRequest(ID=lease, keys=True)
                assert client.lease.LeaseTimeToLive(times, timeout=CALL_TIMEOUT_S).keys == [b"key"]
    keys = [b"%04d" % number for number in range(4 * ROWS_PER_STEP)]
    with connect(mixed.leader().endpoint) as client:
        for at in range(0, len(keys), 100):
            puts = [{"request_put": {"key": key, "lease": lease}} for key in keys[at : at + 100]]
            client.kv.Txn(rpc_pb2.TxnRequest(success=puts), timeout=CALL_TIMEOUT_S)
    for reader in mixed.followers():
        with connect(reader.endpoint) as client:
            client.kv.Range(rpc_pb2.RangeRequest(key=b"key"), timeout=CALL_TIMEOUT_S)
            assert sorted(client.lease.LeaseTimeToLive(times, timeout=CALL_TIMEOUT_S).keys) == [*keys, b"key"]
    mixed.wait_until_equal()


@pytest.mark.parametrize(
    ("leading", "lagging"),
    [
        pytest.param(0, 2, id="from actcd to etcd"),
        pytest.param(2, 0, id="from etcd to actcd", marks=pytest.mark.extended),
    ],
)
def test_actcd_and_etcd_install_each_others_snapshots(mixed: Cluster, leading: int, lagging: int) -> None:
    """A restarted member gets the leader's snapshot if the leader's log no longer reaches back far enough."""
    leader, behind = mixed.members[leading], mixed.members[lagging]
    snapshot_words = "applying a snapshot from the leader" if behind.program.name == "actcd" else "applied snapshot"
    before = behind.log_path.read_text(errors="replace").count(snapshot_words)
    behind.kill()
    wait_for(lambda: mixed.leader() is not behind, 20.0, "the others have a leader")
    make_leader(mixed, leader)
    put_many(leader, ETCD_CATCH_UP + 1500 if leader.program.name == "etcd" else 1500)
    mixed.restart(behind)
    mixed.wait_until_equal()
    assert behind.log_path.read_text(errors="replace").count(snapshot_words) > before


@pytest.mark.long
@pytest.mark.timeout(300)
def test_actcd_joins_and_replaces_a_running_etcd(tmp_path: Path) -> None:
    """Members of actcd join a cluster of etcd, and go on after etcd's member is removed.

    They receive etcd's snapshot, serve, and take over the leadership. In this way a cluster can be moved from one to
    the other without downtime, and back.
    """
    # Changes need not wait until every connection has been up for five seconds. test_cluster.py covers that rule.
    settings = {**SETTINGS, "strict-reconfig-check": False}
    cluster = Cluster(tmp_path, programs=[real_etcd()], settings=settings)
    try:
        cluster.found(1)
        etcd = cluster.members[0]
        put_many(etcd, ETCD_CATCH_UP + 1500)
        with connect(etcd.endpoint) as client:
            client.kv.Compact(rpc_pb2.CompactionRequest(revision=1000), timeout=CALL_TIMEOUT_S)
            lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=600), timeout=CALL_TIMEOUT_S).ID
            client.kv.Put(rpc_pb2.PutRequest(key=b"leased", value=b"v", lease=lease), timeout=CALL_TIMEOUT_S)
        joined = []
        for _ in range(2):
            member = cluster.join()
            member.wait_until_ready()
            joined.append(member)
        assert "received a snapshot" in joined[0].log_path.read_text()
        cluster.wait_until_equal()
        lists = {str(sorted(members_of(member), key=str)) for member in cluster.members}
        assert len(lists) == 1, lists
        make_leader(cluster, joined[0])
        with connect(joined[1].endpoint) as client:
            question = rpc_pb2.LeaseTimeToLiveRequest(ID=lease, keys=True)
            times = client.lease.LeaseTimeToLive(question, timeout=CALL_TIMEOUT_S)
            assert (times.grantedTTL, list(times.keys)) == (600, [b"leased"])
            request = rpc_pb2.MemberRemoveRequest(ID=cluster.member_id(etcd))
            wait_for(lambda: accepted(client.cluster.MemberRemove, request), 30.0, "etcd's member is removed")
            client.kv.Put(rpc_pb2.PutRequest(key=b"after", value=b"etcd"), timeout=CALL_TIMEOUT_S)
        assert etcd.process is not None
        etcd.process.wait(20.0)
        cluster.wait_until_equal()
    finally:
        cluster.close()


def accepted(method: Any, request: object) -> bool:
    """Whether the call succeeded. Membership changes are rejected until every connection has been up for a while."""
    try:
        method(request, timeout=CALL_TIMEOUT_S)
    except grpc.RpcError:
        return False
    return True
