"""Clients of the other members notice no change of leader.  tests/sim/service has the times, and more faults."""

import signal
from contextlib import closing

import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e import releases
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import Cluster, Writer, make_leader
from tests.e2e.harness import actcd, wait_for

pytestmark = pytest.mark.e2e

LEADERS = [
    "actcd",
    *(pytest.param(each, marks=[pytest.mark.reference, pytest.mark.extended]) for each in releases.RELEASES),
]


@pytest.mark.parametrize("release", LEADERS)
def test_writes_and_renewals_outlast_a_pause_and_the_end_of_the_leader(tmp_path, release):
    """Each write is applied once.  A woken etcd, which gets proposals with a term, must not panic."""
    program = actcd() if release == "actcd" else releases.etcd(release)
    with closing(Cluster(tmp_path, [program, actcd(), actcd()], proxied=False)) as cluster:
        cluster.found(3)
        leader, *others = cluster.members
        writers = [Writer([others[number % 2].endpoint], b"w%d/" % number, CALL_TIMEOUT_S) for number in range(4)]
        with connect(others[0].endpoint) as client:
            ttls_s = range(100, 120)
            for ttl_s in ttls_s:
                client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(ID=ttl_s, TTL=ttl_s), timeout=CALL_TIMEOUT_S)

            def expect_service():
                renewals = (rpc_pb2.LeaseKeepAliveRequest(ID=ttl_s) for ttl_s in ttls_s)
                assert [it.TTL for it in client.lease.LeaseKeepAlive(renewals, timeout=CALL_TIMEOUT_S)] == [*ttls_s]
                for writer in writers:
                    writer.wait_for_more(3)

            make_leader(cluster, leader)
            expect_service()
            leader.process.send_signal(signal.SIGSTOP)
            try:
                expect_service()
            finally:
                leader.process.send_signal(signal.SIGCONT)
            with connect(leader.endpoint) as woken:
                wait_for(lambda: is_current(woken), 20.0, "the former leader has caught up")
            make_leader(cluster, leader)
            leader.kill()
            expect_service()
            for writer in writers:
                writer.stop()
            stored = client.kv.Range(rpc_pb2.RangeRequest(key=b"w", range_end=b"x"), timeout=CALL_TIMEOUT_S).kvs
    assert [failure for writer in writers for failure in writer.failures] == []
    assert {kv.key: kv.version for kv in stored} == {key: 1 for writer in writers for key in writer.acknowledged}


def is_current(client):
    try:
        return client.kv.Range(rpc_pb2.RangeRequest(key=b"w"), timeout=CALL_TIMEOUT_S) is not None
    except grpc.RpcError:
        return False
