"""A store may fill most of its quota, and a member's return stops no write."""

import time

import pytest

from actcd import Client
from actcd.client.errors import EtcdError
from tests.e2e import full_stores
from tests.e2e.cluster import BEHIND_ENTRIES, cluster_of, lengthen_log
from tests.e2e.harness import wait_for
from tests.nemesis.run import SETTINGS

pytestmark = [pytest.mark.e2e, pytest.mark.long]


@pytest.mark.timeout(300)
def test_a_follower_that_returns_by_snapshot_raises_no_alarm_but_a_full_store_does(tmp_path):
    with (
        cluster_of(3, tmp_path, SETTINGS | full_stores.QUOTA) as cluster,
        Client([member.endpoint for member in cluster.members], timeout=60.0) as client,
    ):
        full_stores.fill(client)
        away = cluster.followers()[0]
        away.stop()
        lengthen_log(cluster.leader(), BEHIND_ENTRIES)
        away.environment = full_stores.SLOW_INSTALLATION
        away.launch()

        def writes_until_installed():
            is_installed = "applied a snapshot" in away.log_path.read_text()
            client.put("key", "value")
            time.sleep(0.1)  # so that these writes do not fill the store
            return is_installed

        wait_for(writes_until_installed, 120.0, "the snapshot is installed")
        cluster.wait_until_equal(60.0)
        client.put("key", "value")
        full_stores.expect_no_alarm(cluster.members)
        full_stores.expect_nearly_full(full_stores.sizes_bytes(client))

        with pytest.raises(EtcdError, match="space exceeded"):
            wait_for(lambda: not client.put("key", bytes(200_000)), 60.0, "the store is full")
        wait_for(lambda: "store-full" in away.log_path.read_text(), 60.0, "the alarm is logged")


def test_a_follower_that_returns_by_log_repeats_no_alarm_that_was_cleared_meanwhile(tmp_path):
    """The members that accepted the writes have a larger quota, so only the follower finds that they exceed it."""
    with cluster_of(3, tmp_path) as cluster:
        away = cluster.followers()[0]
        away.stop()
        away.settings = {**away.settings, "quota-backend-bytes": 2 << 20}
        with Client([member.endpoint for member in cluster.running], timeout=60.0) as client:
            for _ in range(30):
                revision = client.put("key", bytes(100_000))
            client.compact(revision)
            cluster.restart(away)
            cluster.wait_until_equal(60.0)
            wait_for(lambda: away.metric("etcd_mvcc_db_total_size_in_bytes") < 200_000, 60.0, "it has compacted")
            client.put("key", "value")
            full_stores.expect_no_alarm(cluster.members)
            with pytest.raises(EtcdError, match="space exceeded"):
                wait_for(lambda: not client.put("key", bytes(100_000)), 60.0, "the follower raises the alarm")
