"""Syncs that really fail, also those through io_uring, which the sweep cannot reach."""

import subprocess
from contextlib import suppress

import grpc
import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import connect
from tests.e2e.harness import actcd, wait_for
from tests.e2e.small_disks import fill, thin_disk
from tests.support.linux import needs_linux

pytestmark = [pytest.mark.e2e, pytest.mark.extended, needs_linux]

VALUE = b"v" * 20_000


@pytest.mark.parametrize("log_sync", ["kernel", "thread"])
def test_a_log_on_a_thin_volume_that_was_full_is_whole_after_a_reboot(tmp_path, make_server, log_sync):
    acknowledged = set()

    def put(key):
        with suppress(grpc.RpcError), connect(server.endpoint) as client:
            client.kv.Put(pb.PutRequest(key=key, value=VALUE), timeout=2)
            acknowledged.add(key)
        return key in acknowledged

    with thin_disk(tmp_path / "disk", tmp_path / "pool") as image:
        settings = {"wal-dir": str(tmp_path / "disk/wal"), "log-sync": log_sync, "log-level": "info"}
        server = make_server(actcd(), settings)
        wait_for(lambda: put(b"before"), 30, "a write succeeds")
        ballast = fill(tmp_path / "pool", 4096)
        assert not all(put(b"%d" % number) for number in range(500))
        ballast.unlink()
        if server.process.poll() is not None:  # older kernels report EIO
            server.start()
        wait_for(lambda: put(b"after"), 30, "a write succeeds")
        server.kill()
        for command in (["umount"], ["mount", "-o", "loop", image]):
            subprocess.run([*command, tmp_path / "disk"], check=True)
        server.start()
        with connect(server.endpoint) as client:
            assert {client.kv.Range(pb.RangeRequest(key=key)).kvs[0].value for key in acknowledged} == {VALUE}
        server.kill()
