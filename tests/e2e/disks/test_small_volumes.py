"""Volumes that are sized by the quota, which does not limit the store's files."""

import subprocess
import time
from contextlib import closing, suppress
from random import Random

import pytest

from actcd import Client
from actcd.client.errors import Compacted, NoSpace
from tests.e2e import full_stores
from tests.e2e.cluster import BEHIND_ENTRIES, Cluster, lengthen_log
from tests.e2e.data_shapes import Shape
from tests.e2e.harness import Server, actcd, running, wait_for
from tests.e2e.small_disks import small_disk
from tests.nemesis.run import SETTINGS

pytestmark = [pytest.mark.e2e, pytest.mark.extended, pytest.mark.long, pytest.mark.timeout(600)]

MIB = 1 << 20
PATIENCE_S = 120.0


def events(server):
    text = server.log_path.read_text()
    return sorted((name for name in ("disk-filling", "disk-nearly-full") if name in text), key=text.index)


def recovers(client):
    try:
        wait_for(lambda: not client.admin.alarms(), 20.0, "the member has freed space")
    except AssertionError:
        return False
    return True


@pytest.mark.parametrize(("share", "volume_mib"), [(0.70, 497), (0.85, 375)])
def test_overwrites_of_a_nearly_full_store_raise_no_alarm(share, volume_mib, tmp_path):
    """The writer outruns the cleaner, so a full disk may refuse a round until space is freed.

    The smaller volume cannot always hold the store, the reserve and the log, and is then enlarged to the other's size.
    """
    shape, chance, refused_count = Shape(20, 10_000), Random(0), 0
    count = shape.count_in(share * 128 * MIB)
    server = Server(actcd(), tmp_path, {"quota-backend-bytes": 128 * MIB})
    with (
        small_disk(server.data_dir, volume_mib * MIB) as disk,
        running(server),
        Client(server.endpoint, timeout=PATIENCE_S) as client,
    ):
        shape.write(client, range(count))
        for _ in range(100):
            try:
                shape.write(client, chance.sample(range(count), count // 25))
            except NoSpace:
                refused_count += 1
                if not recovers(client):
                    subprocess.run(["mount", "-o", f"remount,size={497 * MIB}", disk], check=True)
                    assert recovers(client)
            with suppress(Compacted):  # after a round without a write
                client.compact(client.revision(), physical=True)
        print(f"{refused_count} of 100 rounds were refused")
        full_stores.expect_no_alarm([server])
        wait_for(lambda: server.metric("actcd_store_files_bytes") < 160 * MIB, PATIENCE_S, "the garbage is freed")


def test_long_keys_that_fill_the_disk_are_warned_of_before_a_write_is_refused(tmp_path):
    shape, count = Shape(1000, 0, is_leased=True), 0
    server = Server(actcd(), tmp_path, {"quota-backend-bytes": 128 * MIB})
    with small_disk(server.data_dir, 400 * MIB), running(server):
        with Client(server.endpoint, timeout=PATIENCE_S) as client:
            shape.grant(client)
            while not events(server):
                shape.write(client, range(count, count := count + 1000))
                time.sleep(0.1)  # the free space is measured on each tick
            assert server.metric("actcd_disk_missing_bytes") > 0
            assert count > shape.count_in(32 * MIB), "an almost empty store causes no warning"
            shape.write(client, range(count, 11 * count // 10))
            assert events(server) == ["disk-filling"]
            with pytest.raises(NoSpace):
                shape.write(client, range(11 * count // 10, shape.count_in(128 * MIB)))
        assert events(server) == ["disk-filling", "disk-nearly-full"]
        full_stores.expect_no_alarm([server])


@pytest.mark.parametrize("shape", [Shape(200, 0, is_leased=True), Shape(20, 2700)], ids=str)
def test_a_member_that_lacks_no_space_by_its_metric_returns_by_snapshot(shape, tmp_path):
    """Another file takes all the space that the metric allows."""
    cluster = Cluster(tmp_path, settings=SETTINGS | {"quota-backend-bytes": 64 * MIB})
    with small_disk(tmp_path / "member0" / "data", 2000 * MIB) as disk, closing(cluster):
        cluster.found(3)
        away = cluster.members[0]
        with Client([member.endpoint for member in cluster.members], timeout=PATIENCE_S) as client:
            shape.grant(client)
            shape.write(client, range(shape.count_in(0.88 * 64 * MIB)))
            cluster.wait_until_equal(PATIENCE_S)
            client.admin.defragment()
            with (disk / "other").open("wb", buffering=0) as other:
                while not away.metric("actcd_disk_missing_bytes"):
                    other.write(bytes(20 * MIB))
                    time.sleep(0.15)
                time.sleep(1.5)
                other.truncate(other.tell() - int(away.metric("actcd_disk_missing_bytes")))
            away.stop()
            lengthen_log(cluster.leader(), BEHIND_ENTRIES)
            away.launch()
            wait_for(lambda: "applied a snapshot" in away.log_path.read_text(), PATIENCE_S, "it has the snapshot")
            cluster.wait_until_equal(PATIENCE_S)
            assert len(set(full_stores.sizes_bytes(client))) == 1
        full_stores.expect_no_alarm(cluster.members)
