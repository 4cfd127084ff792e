"""Beside a fleet of new connections or large JSON responses, a lease of 5 s survives, and the leader stays."""

import multiprocessing
import time
from contextlib import ExitStack, closing

import grpc
import pytest

from actcd.net.ports import reserve_port
from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import stubs
from tests.e2e.cluster import Cluster, make_leader
from tests.e2e.grpc_proxies import OldProxy
from tests.e2e.neighbours.clients import OPTIONS, PATIENCE_S
from tests.e2e.neighbours.crowds import JSON_LOADS, KEYS_COUNT, Door, fleet
from tests.e2e.neighbours.loads import Load, prepare
from tests.support.pki import Authority

pytestmark = [pytest.mark.e2e, pytest.mark.neighbours, pytest.mark.timeout(600)]

CASES = [(fleet, place, scheme) for place in ("client", "peer", "metrics", "proxy") for scheme in ("http", "https")]
CASES += [(load, *way) for load in JSON_LOADS for way in (("client", "http"), ("client", "https"), ("proxy", "https"))]


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def longest_renewal_s(client, load, door):
    lease, waits = client.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=5), timeout=PATIENCE_S, wait_for_ready=True).ID, []
    process = multiprocessing.get_context("spawn").Process(target=load, args=(door,), daemon=True)
    process.start()
    while process.is_alive():
        began_s = time.monotonic()
        [renewed] = client.lease.LeaseKeepAlive(iter([pb.LeaseKeepAliveRequest(ID=lease)]), timeout=PATIENCE_S)
        waits.append(time.monotonic() - began_s)
        assert renewed.TTL == 5, "the lease is lost"
        process.join(0.02)
    assert process.exitcode == 0
    return max(waits)


@pytest.mark.parametrize(("load", "place", "scheme"), CASES)
def test_a_crowd_at_actcd_costs_no_lease_and_no_election(tmp_path, stack, load, place, scheme):
    authority, port = Authority(tmp_path / "pki"), stack.enter_context(reserve_port()).getsockname()[1]
    issued, url = authority.issue("both"), f"{scheme}://127.0.0.1:{port}"
    files = {"trusted-ca-file": authority.pem, "key-file": issued.key, "cert-file": issued.pem}
    tls = {name: str(path) for name, path in files.items() if scheme == "https"}
    cluster = stack.enter_context(closing(Cluster(tmp_path, proxied=False)))
    cluster.found(3)
    leader = cluster.leader()
    if place == "proxy":
        settings = {"initial-cluster": leader.settings["initial-cluster"], "listen-client-urls": url, **tls}
        stack.enter_context(closing(OldProxy(leader.program, tmp_path / "proxy", settings))).launch()
    else:
        name, section = f"listen-{place}-urls", f"{'peer' if place == 'peer' else 'client'}-transport-security"
        leader.settings = {**leader.settings, section: tls, name: f"{leader.config().get(name, '')},{url}".lstrip(",")}
        leader.stop()
        cluster.restart(leader)
        make_leader(cluster, leader)
    if load is not fleet:
        prepare(leader, Load("", None, 0, keys=(KEYS_COUNT, 500)))
    endpoint = f"127.0.0.1:{port}" if place in {"client", "proxy"} else leader.endpoint
    if tls and endpoint != leader.endpoint:
        credentials = grpc.ssl_channel_credentials(*(path.read_bytes() for path in files.values()))
        channel = grpc.secure_channel(endpoint, credentials, OPTIONS)
    else:
        channel = grpc.insecure_channel(endpoint, OPTIONS)
    elections = [each.metric("etcd_server_leader_changes_seen_total") for each in cluster.members]
    took_s = longest_renewal_s(stubs(stack.enter_context(channel)), load, Door(port, issued if tls else None))
    print(f"{load.__name__}, {place}, {scheme}: the longest renewal took {took_s:.2f} s")
    assert [each.metric("etcd_server_leader_changes_seen_total") for each in cluster.members] == elections
