"""After a permanent loss of the majority, the last member continues as a cluster of one."""

from pathlib import Path

import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import Cluster, MemberProcess, cluster_of

pytestmark = pytest.mark.e2e

FORCED = {"force-new-cluster": True}


def members_of(member: MemberProcess) -> dict[str, bool]:
    with connect(member.endpoint) as client:
        answer = client.cluster.MemberList(rpc_pb2.MemberListRequest(linearizable=True), timeout=CALL_TIMEOUT_S)
    return {each.name: each.isLearner for each in answer.members}


def values(member: MemberProcess) -> dict[bytes, bytes]:
    with connect(member.endpoint) as client:
        answer = client.kv.Range(rpc_pb2.RangeRequest(key=b"\0", range_end=b"\0"), timeout=CALL_TIMEOUT_S)
    return {kv.key: kv.value for kv in answer.kvs}


def put(member: MemberProcess, key: bytes, timeout_s: float = CALL_TIMEOUT_S) -> None:
    with connect(member.endpoint) as client:
        client.kv.Put(rpc_pb2.PutRequest(key=key, value=b"v"), timeout=timeout_s)


def restarted_alone(cluster: Cluster, member: MemberProcess) -> None:
    member.settings = {**member.settings, **FORCED}
    cluster.restart(member)


def test_the_last_member_continues_alone(tmp_path: Path) -> None:
    """The last member keeps everything that was committed, also after a snapshot, and new members can join it.

    A write without an acknowledgement may be kept, too.
    """
    with cluster_of(3, tmp_path, {"snapshot-count": 10, "snapshot-catchup-entries": 5}) as cluster:
        leader = cluster.leader()
        acknowledged = {b"key%d" % number for number in range(25)}
        for key in sorted(acknowledged):
            put(leader, key)
        for follower in cluster.followers():
            follower.kill()
        with pytest.raises(grpc.RpcError):
            put(leader, b"unacknowledged", timeout_s=0.5)
        old_cluster_id = status(leader).header.cluster_id
        leader.kill()
        restarted_alone(cluster, leader)
        assert members_of(leader) == {leader.name: False}
        assert values(leader) | {b"unacknowledged": b"v"} == dict.fromkeys({*acknowledged, b"unacknowledged"}, b"v")
        assert status(leader).header.cluster_id == old_cluster_id

        # If the flag is left on by mistake, no entry is dropped that the cluster of one has acknowledged.
        put(leader, b"alone")
        leader.kill()
        cluster.restart(leader)
        assert b"alone" in values(leader)

        cluster.forget([member for member in cluster.members if member is not leader])
        joined = cluster.join()
        joined.wait_until_ready()
        assert values(joined) == values(leader)


def status(member: MemberProcess) -> rpc_pb2.StatusResponse:
    with connect(member.endpoint) as client:
        answer: rpc_pb2.StatusResponse = client.maintenance.Status(rpc_pb2.StatusRequest(), timeout=CALL_TIMEOUT_S)
    return answer
