"""A store whose write takes seconds delays neither raft nor clients."""

import pytest

from actcd.net.rpc import Code
from actcd.proto.rpc_pb2 import PutRequest, RangeRequest, RangeResponse
from tests.sim.connections import Call
from tests.sim.quiet import leader_of, quiet_cluster

STALL_S = 6.0
RESPONSE_S = 0.5
"""In virtual time."""


def call(cluster, member, method, request):
    ends = []
    path = f"/etcdserverpb.KV/{method}"
    Call(cluster, member, path, "client", request.SerializeToString(), lambda *end: ends.append(end))
    cluster.schedule.run_until(cluster.schedule.now_s + RESPONSE_S)
    [(status, response)] = ends
    assert status.code is Code.OK
    return response


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_member_serves_and_keeps_its_role_while_its_store_stalls(monkeypatch, role):
    cluster = quiet_cluster(monkeypatch)
    leader = leader_of(cluster)
    cluster.schedule.run_until(cluster.schedule.now_s + 10.0)
    member = leader if role == "leader" else next(each for each in cluster.members if each is not leader)
    term, staging = leader.raft.term, member.booted.applier.store.staging
    member.store_stall_s = STALL_S
    for number in range(5):
        value = b"%d" % number
        call(cluster, member, "Put", PutRequest(key=b"k", value=value))
        assert RangeResponse.FromString(call(cluster, member, "Range", RangeRequest(key=b"k"))).kvs[0].value == value
        assert staging.writing
    cluster.schedule.run_until(cluster.schedule.now_s + STALL_S)
    assert not staging.writing
    assert {each.raft.term for each in cluster.members} == {term}
    assert len({each.backend.digest_now() for each in cluster.members}) == 1
