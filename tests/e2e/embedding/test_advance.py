"""Nodes in the test process advance their time at once. Everything that was due in between happens in order."""

from __future__ import annotations

import time
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from actcd.cli.client.errors import CallError
from actcd.client import Client
from actcd.extension import ExtensionActor
from actcd.proto import rpc_pb2
from actcd.testing import Cluster, Node, ProcessNode, UnsupportedError
from tests.e2e.client import connect

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def shared() -> Iterator[Node]:
    with Node() as started:
        yield started


@pytest.fixture
def node(shared: Node) -> Node:
    shared.wipe()
    return shared


def lend(node: Node, *ttls_s: int) -> None:
    """Put a key for each lease, named after the lease's time to live."""
    with connect(node.endpoint) as client:
        for ttl_s in ttls_s:
            lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=ttl_s)).ID
            client.kv.Put(rpc_pb2.PutRequest(key=b"%d" % ttl_s, value=b"held", lease=lease))


def test_leases_expire_in_order(node: Node) -> None:
    """Leases expire in order, no matter how far time advances at once."""
    lend(node, 3600, 20, 10, 21)
    node.advance(10)
    assert node.dump().keys() == {"20", "21", "3600"}
    node.advance("1m")
    assert node.dump().keys() == {"3600"}
    node.advance("1h")
    assert [change.key for change in node.changes() if change.value is None] == ["10", "20", "21", "3600"]


def test_advancing_time_waits_for_the_disk(node: Node) -> None:
    """After time has advanced, keys of expired leases are gone, even if a thread still has to sync their deletion."""
    with node.slow_disk(0.02):
        for _ in range(3):
            lend(node, 1)
            node.advance(1)
            assert node.dump() == {}


def test_leases_of_clients_can_be_kept(node: Node) -> None:
    """Clients' own keep-alive timers do not fire while time advances, so the test can have their leases kept."""
    lend(node, 40, 10)
    node.advance("1m", keep_leases=True)
    assert node.dump().keys() == {"40", "10"}
    node.advance("1m")
    assert node.dump() == {}


@pytest.mark.extended
def test_old_history_is_compacted() -> None:
    """Auto-compaction removes history that is older than the retention, and nothing else."""
    with Node(settings={"auto-compaction-retention": "1h"}) as node:
        node.put({"a": "1"})
        first = node.revision
        node.advance("30m")
        assert node.at(first) == {"a": "1"}
        node.put({"a": "2"})
        node.advance("2h")
        with pytest.raises(CallError, match="compacted"):
            node.at(first)
        assert node.dump() == {"a": "2"}


def test_watches_survive_when_time_advances(node: Node) -> None:
    """A watch and its connection survive, and the watch receives the events of the skipped time."""
    lend(node, 60)
    with Client(node.endpoint) as client, client.watch("60") as watch:
        node.advance("5h")
        assert next(watch).is_delete


@pytest.mark.extended
def test_a_cluster_elects_a_leader_when_time_advances() -> None:
    """When time advances, a cluster without a leader elects one, and leases expire under the new leader."""
    with Cluster() as cluster:
        leader = cluster.leader
        others = cluster.followers
        lend(leader, 5, 60)
        leader.kill()
        cluster.advance(5)
        assert len({node.leader_id for node in others} - {0}) == 1
        cluster.advance(10)
        assert [node.dump().keys() for node in others] == [{"60"}] * 2


def test_time_cannot_go_back_or_advance_in_other_processes(node: Node) -> None:
    """Time cannot go back, and cannot advance in other processes, which use the machine's clock."""
    with pytest.raises(ValueError, match="time cannot go back"):
        node.advance(-1)
    with closing(ProcessNode(["etcd"])) as other, pytest.raises(UnsupportedError, match="skipped time"):
        other.advance(60)


class Times(ExtensionActor):
    def read(self):
        return self.node.clock.wall_s(), self.node.clock.monotonic_s()


@pytest.mark.parametrize("is_cluster", [False, True])
def test_a_wipe_sets_only_the_wall_clock_back(is_cluster):
    extensions = [{"actor": Times}]
    with Cluster(1, extensions=extensions) if is_cluster else Node(extensions=extensions) as server:
        times = (server.nodes[0] if is_cluster else server).extension("Times")
        server.advance("10m")
        wall_s, monotonic_s = times.proxy().read().get()
        assert wall_s > time.time()
        server.wipe()
        assert time.time() <= times.proxy().read().get()[0] <= time.time()
        assert times.proxy().read().get()[1] >= monotonic_s
