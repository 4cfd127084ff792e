"""A client without a login floods the leader, which keeps its leadership and serves other clients' writes."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Final

import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e import floods
from tests.e2e.client import CALL_TIMEOUT_S, Stubs, connect
from tests.e2e.cluster import Cluster
from tests.e2e.harness import actcd, wait_for
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

TIMES: Final = {"heartbeat-interval": 100, "election-timeout": 2000}
FLOOD_S: Final = 3.0
CONNECTIONS: Final = 20
TRIES: Final = 3
BACKLOG_ERRORS: Final = ("etcdserver: too many requests", "etcdserver: request timed out")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three members that are ready."""
    members = Cluster(tmp_path_factory.mktemp("flooded"), programs=[actcd()] * 3, settings=TIMES, proxied=False)
    with closing(members):
        members.found(3)
        yield members


def term(client: Stubs) -> int:
    return int(client.maintenance.Status(rpc_pb2.StatusRequest(), timeout=CALL_TIMEOUT_S).raftTerm)


def put_error(client: Stubs) -> str:
    """Put a key, and return the text of the error; empty if there is none."""
    try:
        client.kv.Put(rpc_pb2.PutRequest(key=b"small", value=b"v"), timeout=CALL_TIMEOUT_S)
    except grpc.RpcError as error:
        return error.details()
    return ""


def keeps_its_term(cluster: Cluster, flood: str) -> bool:
    """Flood the leader while another client writes there. Returns whether it still leads in the same term."""
    leader = cluster.leader()
    with connect(leader.endpoint) as client, ThreadPoolExecutor(1) as pool:
        before = term(client)
        sending = pool.submit(floods.send, leader.client_port, flood, FLOOD_S, CONNECTIONS)
        puts = 0
        while not sending.done():
            if error := put_error(client):
                # Valid puts cause a backlog, which delays or rejects the writes of all clients, as in etcd.
                if flood != "valid puts" or not error.startswith(BACKLOG_ERRORS):
                    return False
            else:
                puts += 1
        sending.result()
        wait_for(lambda: not put_error(client), 60.0, "the backlog is applied")
        return puts > 0 and term(client) == before


FLOODS = ["16,000 header fields", "packed headers", "calls that must be reset", "empty data", "valid puts"]


@pytest.mark.parametrize("flood", sampled(FLOODS, "calls that must be reset", "valid puts"))
def test_a_flood_does_not_cost_the_leadership(cluster: Cluster, flood: str) -> None:
    """During a flood the leader still sends heartbeats, so the term stays, and it serves other clients.

    A busy machine sometimes costs a leader its place without a flood, so the test has several tries. A flood that is
    the cause would do it in each of them.
    """
    assert any(keeps_its_term(cluster, flood) for _ in range(TRIES))
