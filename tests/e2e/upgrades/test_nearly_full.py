"""A cluster whose files are at 80 % of the quota is upgraded from 0.8.0, which counts them, and back."""

from contextlib import ExitStack, closing

import pytest

from actcd import Client
from tests.e2e import full_stores
from tests.e2e.cluster import Cluster, Writer, expect_all, make_leader
from tests.e2e.data_shapes import Shape
from tests.e2e.harness import actcd
from tests.e2e.upgrades.released import COMMITS, release

pytestmark = [pytest.mark.e2e, pytest.mark.upgrade]

PATIENCE_S = 90.0
SHAPE = Shape(200, 2000)
OVERWRITTEN = range(100)


def fill(client):
    written_count = 0
    while max(full_stores.sizes_bytes(client)) < 0.8 * full_stores.QUOTA_BYTES:
        SHAPE.write(client, range(written_count, written_count + 200))
        written_count += 200
        if written_count > SHAPE.count_in(0.6 * full_stores.QUOTA_BYTES):
            client.admin.defragment()  # so that the size depends on the data alone


def lead_in_turn(cluster, client, writer, leaders):
    """Each of the *leaders* leads during a compaction and a defragmentation, and is then killed."""
    for leader in leaders:
        make_leader(cluster, leader)
        SHAPE.write(client, OVERWRITTEN)
        client.compact(client.revision(), physical=True)
        client.admin.defragment()
        leader.kill()
        writer.wait_for_more(20, PATIENCE_S)
        cluster.restart(leader)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_an_upgrade_and_its_rollback_raise_no_alarm_and_lose_no_write(tmp_path):
    old = release(COMMITS["0.8.0"])
    with ExitStack() as stack:
        settings = {"election-timeout": 1000, **full_stores.QUOTA}
        cluster = stack.enter_context(closing(Cluster(tmp_path, [old] * 3, settings, proxied=False)))
        cluster.found(3)
        first, _, last = cluster.members
        endpoints = [member.endpoint for member in cluster.members]
        client = stack.enter_context(Client(endpoints, timeout=PATIENCE_S))
        fill(client)

        def replace_each(program, quota_bytes):
            writer = Writer(endpoints, program.name.encode(), timeout_s=5.0)
            stack.callback(writer.stop)
            for member in cluster.members:
                member.stop()
                member.program, member.settings = program, {**member.settings, "quota-backend-bytes": quota_bytes}
                cluster.restart(member)
                if member is first:
                    lead_in_turn(cluster, client, writer, [first, last])
            writer.stop()
            cluster.wait_until_equal(PATIENCE_S)
            expect_all(cluster.leader(), writer.acknowledged)
            assert "StatusCode.RESOURCE_EXHAUSTED" not in writer.failures
            assert not client.admin.alarms()
            full_stores.expect_no_alarm(cluster.members)

        replace_each(actcd(), full_stores.QUOTA_BYTES)
        files_bytes = int(max(member.metric("actcd_store_files_bytes") for member in cluster.members))
        assert files_bytes > 2 / 3 * full_stores.QUOTA_BYTES
        replace_each(old, 2 * files_bytes)  # as docs/upgrading.md says
