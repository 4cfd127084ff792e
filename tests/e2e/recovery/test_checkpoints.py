"""Data on which an etcd may start has no checkpoints of leases, which it would never clear."""

import pytest

from actcd.core.mvcc.key_encoding import Bucket
from actcd.proto.lease_pb2 import Lease
from actcd.storage.bbolt.reader import BoltFile
from actcd.storage.live_rows import read_live_rows
from actcd.testing import Node
from tests.e2e.recovery.snapshots import run_actcd

pytestmark = pytest.mark.e2e


def times_in(path):
    with BoltFile(path) as file:
        leases = [Lease.FromString(value) for _, value in file.items(b"lease")]
    return [(each.TTL, bool(each.RemainingTTL)) for each in leases]


def test_a_snapshot_and_a_conversion_for_etcd_have_only_the_granted_time(tmp_path):
    data = tmp_path / "data"
    with Node(data_dir=data) as node:
        node.client.put("key", "value", ttl=3600)
        node.advance("11m")
        node.client.admin.snapshot(tmp_path / "downloaded.db")
    [stored] = read_live_rows(data / "member" / "db", Bucket.LEASE.prefix).values()
    assert Lease.FromString(stored).RemainingTTL, "the store has a checkpoint"
    assert run_actcd("snapshot", "save", str(tmp_path / "rescued.db"), f"--data-dir={data}").returncode == 0
    assert times_in(tmp_path / "rescued.db") == times_in(tmp_path / "downloaded.db") == [(3600, False)]
    assert run_actcd("migrate", f"--data-dir={data}", "--to=etcd").returncode == 0
    assert times_in(data / "member" / "snap" / "db") == [(3600, False)]
