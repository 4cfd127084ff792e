"""A write of LevelDB itself finds the disk full. It then has to be opened again.

The members here do not see in advance that their disk is full, as under a user's quota. Otherwise this happens only if
another program takes the space at the moment of the write.
"""

import os
import random
import shutil
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import grpc
import pytest

from actcd.proto import rpc_pb2
from actcd.storage.bbolt.status import read_status
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import BEHIND_ENTRIES, Cluster, Writer, expect_all, lengthen_log
from tests.e2e.harness import SHORT_TIMEOUTS, Program, Server, actcd, on_threads, running, wait_for
from tests.e2e.small_disks import fill, small_disk

pytestmark = pytest.mark.e2e

HIDE_QUOTA = """
import os
def statvfs(path, real=os.statvfs):
    found = real(path)
    return os.statvfs_result((*found[:2], *[1 << 30] * 3, *found[5:]), {"f_fsid": found.f_fsid})
os.statvfs = statvfs
from actcd.cli.__main__ import main
main()
"""
WAITS = "no space for the store's changes"
COUNT = rpc_pb2.RangeRequest(key=b"\0", range_end=b"\0", count_only=True, serializable=True)
EVERYTHING = rpc_pb2.RangeRequest(key=b"\0", range_end=b"\0", serializable=True)


def under_a_quota(program: Program) -> Program:
    return program._replace(command=(sys.executable, "-c", HIDE_QUOTA))


def move_store(stack: ExitStack, member: Server) -> Path:
    """Restart a member with only its store on a small disk, under a quota. No merge is due that would free space."""
    with connect(member.endpoint) as client:
        client.maintenance.Defragment(rpc_pb2.DefragmentRequest(), timeout=CALL_TIMEOUT_S)
    member.stop()
    store = member.data_dir / "member" / "db"
    moved = store.rename(member.directory / "db")
    shutil.copytree(moved, stack.enter_context(small_disk(store)), dirs_exist_ok=True)
    member.program = under_a_quota(member.program)
    member.start()
    return store


def fill_except(disk: Path, free_bytes: int) -> Path:
    fill(disk)
    ballast = fill(disk, 1 << 12)
    os.truncate(ballast, ballast.stat().st_size - free_bytes)
    return ballast


def put_long_keys(server: Server, megabytes: int) -> None:
    """Each megabyte of keys is followed by a role of that size, for which LevelDB runs out of space."""
    with connect(server.endpoint) as client:
        for _ in range(megabytes):
            puts = [{"request_put": {"key": os.urandom(10_000)}} for _ in range(100)]
            client.kv.Txn(rpc_pb2.TxnRequest(success=puts), timeout=CALL_TIMEOUT_S)
            role = rpc_pb2.AuthRoleAddRequest(name=os.urandom(8).hex())
            client.auth.RoleAdd(role, timeout=CALL_TIMEOUT_S)
            grant = rpc_pb2.AuthRoleGrantPermissionRequest(name=role.name, perm={"key": os.urandom(1_000_000)})
            client.auth.RoleGrantPermission(grant, timeout=CALL_TIMEOUT_S)


def wait_for_line(member: Server, text: str) -> None:
    def is_logged() -> bool:
        assert member.process.poll() is None, member.log_tail()
        return text in member.log_path.read_text()

    wait_for(is_logged, 60.0, text)


def manifest_of(store: Path) -> str:
    """Changes when LevelDB is opened."""
    return (store / "CURRENT").read_text()


@pytest.mark.parametrize("program", [on_threads, pytest.param(actcd, marks=pytest.mark.extended)])
def test_a_member_continues_under_a_view_that_is_never_closed(tmp_path, program):
    """A client has stopped reading a snapshot, and gets all of it later."""
    server = Server(program(), tmp_path, {**SHORT_TIMEOUTS, "log-level": "info"})
    with ExitStack() as stack:
        stack.enter_context(running(server))
        put_long_keys(server, 12)
        store = move_store(stack, server)
        client = stack.enter_context(connect(server.endpoint))
        pieces = client.maintenance.Snapshot(rpc_pb2.SnapshotRequest(), timeout=120.0)
        first = next(pieces)
        opened, ballast = manifest_of(store), fill_except(store, 1_500_000)
        put_long_keys(server, 1)
        wait_for_line(server, WAITS)
        assert client.kv.Range(COUNT, timeout=CALL_TIMEOUT_S).count == 1300
        ballast.unlink()
        wait_for_line(server, "the store's changes are written again")
        assert manifest_of(store) != opened
        (tmp_path / "snapshot").write_bytes(b"".join([first.blob, *(each.blob for each in pieces)]))
        assert read_status(tmp_path / "snapshot").key_count == 1200
        server.kill()
        server.start()
        assert client.kv.Range(COUNT, timeout=CALL_TIMEOUT_S).count == 1300


@pytest.mark.parametrize(("stage", "free_bytes"), [("deletion", 512 << 10), ("import", 8 << 20)])
def test_the_installation_of_a_snapshot_waits_for_space(tmp_path, stage, free_bytes):
    """Until then, the member serves its earlier state, and reports the alarm."""
    settings = {"snapshot-catchup-entries": 5, "heartbeat-interval": 200, "election-timeout": 2000}
    with ExitStack() as stack:
        cluster = stack.enter_context(closing(Cluster(tmp_path, settings=settings)))
        cluster.found(3)
        leader, lagging = cluster.leader(), cluster.followers()[0]
        put_long_keys(leader, 1)
        cluster.wait_until_equal()
        store = move_store(stack, lagging)
        client = stack.enter_context(connect(lagging.endpoint))
        before = client.kv.Range(EVERYTHING, timeout=CALL_TIMEOUT_S).kvs
        cluster.isolate(lagging)
        put_long_keys(leader, 5)
        lengthen_log(leader, BEHIND_ENTRIES)
        opened, ballast = manifest_of(store), fill_except(store, free_bytes)
        cluster.heal()
        wait_for_line(lagging, WAITS)
        assert client.kv.Range(EVERYTHING, timeout=CALL_TIMEOUT_S).kvs == before
        wait_for(lambda: client.maintenance.Status(rpc_pb2.StatusRequest(), timeout=5.0).errors, 10.0, "an alarm")
        assert lagging.metric("etcd_server_snapshot_apply_in_progress_total") == 1
        ballast.unlink()
        wait_for_line(lagging, "applied a snapshot from the leader")
        if stage == "deletion":  # an import writes records and rows in turn, so LevelDB's writes may all succeed
            assert manifest_of(store) != opened
        cluster.wait_until_equal()


def take_all_space(disk: Path, until_s: float) -> None:
    """Like a program that writes as fast as it can, and so gets whatever the member frees."""
    while time.monotonic() < until_s:
        fill(disk)
        fill(disk, 1 << 12)
        time.sleep(0.002)


def churn(server: Server, stop: threading.Event, seed: int) -> None:
    """Put, delete, compact and defragment. Any request may fail."""
    chance = random.Random(seed)
    with connect(server.endpoint) as client:
        while not stop.wait(0.1):
            prefix = b"churn/%d/" % chance.randrange(20)
            puts = [{"request_put": {"key": prefix + chance.randbytes(1000), "value": bytes(2000)}} for _ in range(50)]
            delete = {"request_delete_range": {"key": prefix, "range_end": prefix[:-1] + b"0"}}
            txn = rpc_pb2.TxnRequest(success=[delete] if chance.random() < 0.3 else puts)
            with suppress(grpc.RpcError):
                revision = client.kv.Txn(txn, timeout=2.0).header.revision
                if chance.random() < 0.1:
                    client.kv.Compact(rpc_pb2.CompactionRequest(revision=revision), timeout=2.0)
            with suppress(grpc.RpcError):
                if chance.random() < 0.05:
                    client.maintenance.Defragment(rpc_pb2.DefragmentRequest(), timeout=2.0)


@pytest.mark.extended
@pytest.mark.timeout(400)
@pytest.mark.parametrize("program", [actcd, on_threads])
@pytest.mark.parametrize("is_hidden", [True, False])
def test_no_full_disk_ends_a_member(tmp_path, program, is_hidden):
    """Another program takes the space at random times: during writes, merges, cleaning, snapshots and reopening."""
    seed = int(os.environ.get("SEED", "1"))
    chance, stop = random.Random(seed), threading.Event()
    programs = [under_a_quota(program()) if is_hidden else program(), actcd(), actcd()]
    settings = {"snapshot-catchup-entries": 5, "snapshot-count": 500}
    with ExitStack() as stack:
        disk = stack.enter_context(small_disk(tmp_path / "member0" / "data", 400 << 20))
        cluster = stack.enter_context(closing(Cluster(tmp_path, programs, settings, proxied=False)))
        cluster.found(3)
        member, other, _ = cluster.members
        writer = Writer([each.endpoint for each in cluster.members])
        stack.callback(writer.stop)
        threads = stack.enter_context(ThreadPoolExecutor())
        stack.callback(stop.set)
        churners = [threads.submit(churn, each, stop, seed + at) for at, each in enumerate((member, other))]
        for _ in range(12):
            if chance.random() < 0.4:
                installs_count = member.log_path.read_text().count("applying a snapshot")
                os.kill(member.pid, signal.SIGSTOP)
                lengthen_log(other, BEHIND_ENTRIES + 500)
                os.kill(member.pid, signal.SIGCONT)
                until_s = time.monotonic() + 5.0
                while member.log_path.read_text().count("applying a snapshot") == installs_count:
                    if time.monotonic() > until_s:
                        break
                    time.sleep(0.005)
            take_all_space(disk, time.monotonic() + chance.uniform(0.1, 3.0))
            ballast = disk / "ballast"
            os.truncate(ballast, max(0, ballast.stat().st_size - chance.randrange(30 << 20)))
            time.sleep(chance.uniform(0.0, 1.0))
            take_all_space(disk, time.monotonic() + chance.uniform(0.1, 1.0))
            ballast.unlink()
            time.sleep(chance.uniform(0.5, 3.0))
            assert member.process.poll() is None, member.log_tail()
        stop.set()
        writer.stop()
        for each in churners:
            each.result()
        cluster.wait_until_equal(60.0)
        expect_all(member, writer.acknowledged)
        member.kill()
        cluster.restart(member)
        cluster.wait_until_equal()
