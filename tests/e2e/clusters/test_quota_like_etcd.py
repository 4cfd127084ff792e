"""Whatever fits into etcd's quota fits into the same quota of actcd."""

from contextlib import closing

import pytest

from actcd import Client
from actcd.client.errors import NoSpace
from actcd.proto.rpc_pb2 import StatusRequest
from tests.e2e import full_stores
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import Cluster, Writer, expect_all
from tests.e2e.commands.tool_runs import run_tool
from tests.e2e.data_shapes import Shape
from tests.e2e.harness import actcd, run_etcdctl, wait_for
from tests.e2e.releases import etcd, tool

pytestmark = [pytest.mark.e2e, pytest.mark.reference, pytest.mark.timeout(600)]

PATIENCE_S = 120.0
QUOTA_BYTES = 16 << 20
SIZES_BYTES = [(20, 0), (200, 0), (1000, 0), (50, 20), (20, 200), (100, 2000), (1000, 3000), (50, 100_000)]


def status(server):
    with connect(server.endpoint) as client:
        return client.maintenance.Status(StatusRequest(), timeout=CALL_TIMEOUT_S)


@pytest.mark.parametrize("shape", [Shape(*sizes, leased) for sizes in SIZES_BYTES for leased in (False, True)], ids=str)
def test_the_size_is_at_most_that_which_etcd_has_in_use(shape, make_server):
    """A defragmentation gives etcd's file its smallest size."""
    ours, theirs = (make_server(program, {"unsafe-no-fsync": True}) for program in (actcd(), etcd()))
    count = shape.count_in(3_000_000)

    def load(client):
        shape.grant(client)
        shape.write(client, range(count))

    def churn(client):
        shape.write(client, range(0, count, 3))
        client.delete("0", end="4")

    for change in (load, churn, lambda client: client.compact(client.revision(), physical=True)):
        for server in (ours, theirs):
            with Client(server.endpoint, timeout=PATIENCE_S) as client:
                change(client)
                client.admin.defragment()
        own, limit_bytes = status(ours), status(theirs).dbSizeInUse
        print(f"{shape}: {own.dbSize / limit_bytes:.0%} of etcd's size in use")
        assert limit_bytes / 3 < own.dbSize == own.dbSizeInUse <= limit_bytes


@pytest.mark.long
def test_a_nearly_full_cluster_migrates_under_writes_and_a_full_one_recovers_as_in_etcd(tmp_path):
    """With long keys and tiny values, the files of actcd exceed the quota."""
    shape, count = Shape(200, 5, is_leased=True), 0
    cluster = Cluster(tmp_path, [etcd()] * 3, {"quota-backend-bytes": QUOTA_BYTES})
    with closing(cluster):
        cluster.found(3)
        endpoints = [member.endpoint for member in cluster.members]
        with Client(endpoints, timeout=PATIENCE_S) as client:
            shape.grant(client)
            while status(cluster.members[0]).dbSize < 0.78 * QUOTA_BYTES:
                shape.write(client, range(count, count := count + 256))
            writer = Writer(endpoints, timeout_s=5.0)
            try:
                for member in cluster.members:
                    member.stop()
                    done = run_tool("migrate", f"--data-dir={member.data_dir}", "--to=actcd")
                    assert done.returncode == 0, done.stderr
                    member.program = actcd()
                    cluster.restart(member)
                    writer.wait_for_more(50, PATIENCE_S)
            finally:
                writer.stop()
            cluster.wait_until_equal(PATIENCE_S)
            assert "StatusCode.RESOURCE_EXHAUSTED" not in writer.failures
            full_stores.expect_no_alarm(cluster.members)
            expect_all(cluster.leader(), writer.acknowledged)
            assert len({status(member).dbSize for member in cluster.members}) == 1
            assert all(member.metric("actcd_store_files_bytes") > QUOTA_BYTES for member in cluster.members)

            with pytest.raises(NoSpace):
                wait_for(lambda: not client.put("key", bytes(100_000)), PATIENCE_S, "the store is full")
            wait_for(client.admin.alarms, PATIENCE_S, "the alarm is raised")
            for words in (["compact", str(client.revision())], ["defrag", "--cluster"], ["alarm", "disarm"]):
                done = run_etcdctl(cluster.members[0], "--command-timeout=60s", *words, tool=tool("etcdctl"))
                assert done.returncode == 0, done.stderr
            client.put("key", bytes(100_000))
            assert not client.admin.alarms()
