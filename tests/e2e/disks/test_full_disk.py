"""Disks that fill up: with clients' writes, with other files, or under one member of three.

As under etcd's NOSPACE alarm, only requests that make the store grow are rejected. Requests that free space still work,
and so does a start. Each test has its own small file system, and is skipped where mounting is not permitted.
"""

import http.client
import json
import os
import shutil
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import count, pairwise, takewhile
from pathlib import Path
from types import SimpleNamespace
from typing import Final

import pytest

from actcd.config.rotation import Rotation
from actcd.core.mvcc.key_encoding import record_key
from actcd.core.mvcc.record import tagged
from actcd.daemon.logging.rotation import MemberLogFile
from actcd.files.errors import finds_space
from actcd.proto import rpc_pb2
from actcd.storage.leveldb import open_leveldb
from tests.e2e.client import CALL_TIMEOUT_S, Stubs, connect
from tests.e2e.cluster import BEHIND_ENTRIES, Cluster, lengthen_log
from tests.e2e.differential import Failure, outcome
from tests.e2e.harness import SHORT_TIMEOUTS, Server, actcd, running, wait_for
from tests.e2e.small_disks import DISK_BYTES, btrfs_quota, fill, small_disk

pytestmark = pytest.mark.e2e

NO_SPACE: Final = Failure("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")
WRITERS: Final = 6
EVERYTHING: Final = rpc_pb2.RangeRequest(key=b"full/", range_end=b"full0", keys_only=True)


def logs_bytes(store: Path) -> int:
    """The size of LevelDB's logs."""
    return sum(log.stat().st_size for log in store.glob("*.log"))


def put_until_refused(server: Server, value_bytes: int, prefix: bytes) -> dict[bytes, int]:
    """Put new keys with several clients until each is rejected. Returns the acknowledged keys with their revisions."""
    acknowledged: dict[bytes, int] = {}

    def write(writer: int) -> Failure:
        with connect(server.endpoint) as client:
            for number in count():
                put = rpc_pb2.PutRequest(key=b"%b/%d/%06d" % (prefix, writer, number), value=os.urandom(value_bytes))
                answer = outcome(lambda put=put: client.kv.Put(put, timeout=CALL_TIMEOUT_S))
                if isinstance(answer, Failure):
                    return answer
                assert isinstance(answer, rpc_pb2.PutResponse)
                acknowledged[put.key] = answer.header.revision
        raise AssertionError("counted to the end")

    with ThreadPoolExecutor(WRITERS) as writers:
        assert set(writers.map(write, range(WRITERS))) == {NO_SPACE}, server.log_tail()
    return acknowledged


def fill_with_keys(server: Server, value_bytes: int) -> dict[bytes, int]:
    """Put new keys until no more are accepted, even after LevelDB's compactions have freed some space."""
    acknowledged: dict[bytes, int] = {}
    for attempt in count():
        acknowledged |= put_until_refused(server, value_bytes, b"full/%d" % attempt)
        settled_s = time.monotonic() + 1.0
        while page(server, "/health")[0] != http.HTTPStatus.OK:
            if time.monotonic() > settled_s:
                return acknowledged
    raise AssertionError("counted to the end")


def revisions(client: Stubs) -> dict[bytes, int]:
    """The existing keys with their revisions."""
    return {kv.key: kv.mod_revision for kv in client.kv.Range(EVERYTHING, timeout=CALL_TIMEOUT_S).kvs}


def stale(client: Stubs) -> dict[bytes, int]:
    """The keys that this member has, which may be behind the others."""
    request = rpc_pb2.RangeRequest(serializable=True)
    request.MergeFrom(EVERYTHING)
    return {kv.key: kv.mod_revision for kv in client.kv.Range(request, timeout=CALL_TIMEOUT_S).kvs}


def page(server: Server, path: str) -> tuple[int, str]:
    """Status and text of one of the server's pages; status 0 without an answer."""
    connection = http.client.HTTPConnection("127.0.0.1", server.client_port, timeout=5.0)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()
    except OSError, http.client.HTTPException:
        return 0, ""
    finally:
        connection.close()


def start_on_full_disk(server: Server) -> None:
    """Start the server and wait until it serves, ignoring the NOSPACE alarm."""
    process = server.launch()

    def serves() -> bool:
        assert process.poll() is None, server.log_tail()
        return page(server, "/health?exclude=NOSPACE")[0] == http.HTTPStatus.OK

    wait_for(serves, 60.0, "it serves on a full disk")


def accepts_a_put(server: Server) -> bool:
    """Whether a put is acknowledged now."""
    with connect(server.endpoint) as client:
        put = rpc_pb2.PutRequest(key=b"after", value=b"room")
        return not isinstance(outcome(lambda: client.kv.Put(put, timeout=2.0)), Failure)


def accepts_a_deletion(client: Stubs) -> bool:
    absent = rpc_pb2.DeleteRangeRequest(key=b"absent")
    return outcome(lambda: client.kv.DeleteRange(absent, timeout=CALL_TIMEOUT_S)) != NO_SPACE


@pytest.mark.parametrize(
    ("make_disk", "value_bytes"),
    [(small_disk, 1_000_000), (small_disk, 50_000), pytest.param(btrfs_quota, 50_000, marks=pytest.mark.extended)],
)
def test_clients_can_free_space_on_a_full_disk(
    tmp_path: Path, make_disk: Callable[[Path], AbstractContextManager[Path]], value_bytes: int
) -> None:
    """After clients have filled the disk, writes are rejected until clients free space.

    No acknowledged write is lost, whatever its size, and the server stays up and reports the problem.
    """
    with make_disk(tmp_path / "disk") as disk:
        settings = {**SHORT_TIMEOUTS, "data-dir": str(disk / "data")}
        with running(Server(actcd(), tmp_path / "server", settings)) as server, connect(server.endpoint) as client:
            lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=500), timeout=CALL_TIMEOUT_S).ID
            acknowledged = fill_with_keys(server, value_bytes)
            assert len(acknowledged) * value_bytes > DISK_BYTES // 16
            assert page(server, "/health") == (503, '{"health":"false","reason":"ALARM NOSPACE"}\n')
            assert page(server, "/readyz")[0] == http.HTTPStatus.OK
            [alarm] = client.maintenance.Alarm(rpc_pb2.AlarmRequest(), timeout=CALL_TIMEOUT_S).alarms
            assert alarm.alarm == rpc_pb2.NOSPACE
            assert revisions(client) == acknowledged
            server.kill()
            start_on_full_disk(server)
            assert revisions(client) == acknowledged

            if make_disk is btrfs_quota:  # the first measurement still counts the reserve that the start has deleted
                wait_for(lambda: accepts_a_deletion(client), CALL_TIMEOUT_S, "the member has measured again")
            make_room(client, lease)
            wait_for(lambda: accepts_a_put(server), CALL_TIMEOUT_S, "writes work again")


def make_room(client: Stubs, lease: int) -> None:
    """Make all requests that must work without space, and delete all keys."""
    client.lease.LeaseRevoke(rpc_pb2.LeaseRevokeRequest(ID=lease), timeout=CALL_TIMEOUT_S)
    client.auth.UserAdd(rpc_pb2.AuthUserAddRequest(name="operator", password="x"), timeout=CALL_TIMEOUT_S)
    deleted = client.kv.DeleteRange(
        rpc_pb2.DeleteRangeRequest(key=EVERYTHING.key, range_end=EVERYTHING.range_end), timeout=CALL_TIMEOUT_S
    )
    compaction = rpc_pb2.CompactionRequest(revision=deleted.header.revision, physical=True)
    client.kv.Compact(compaction, timeout=CALL_TIMEOUT_S)
    client.maintenance.Defragment(rpc_pb2.DefragmentRequest(), timeout=CALL_TIMEOUT_S)


@pytest.mark.extended
def test_a_server_starts_on_a_full_disk(tmp_path: Path) -> None:
    """A server starts on a full disk, however often it is killed there.

    It serves its data, rejects requests that make it grow, and accepts them again when there is space.
    """
    with small_disk(tmp_path / "disk") as disk:
        settings = {**SHORT_TIMEOUTS, "data-dir": str(disk / "data")}
        with running(Server(actcd(), tmp_path / "server", settings)) as server, connect(server.endpoint) as client:
            put = [rpc_pb2.PutRequest(key=b"full/%d" % number, value=bytes(100_000)) for number in range(30)]
            acknowledged = {each.key: client.kv.Put(each, timeout=CALL_TIMEOUT_S).header.revision for each in put}
            server.kill()
            fill(disk)
            ballast = fill(disk, 1 << 12)
            for number in range(6):
                start_on_full_disk(server)
                assert revisions(client) == acknowledged
                assert outcome(lambda: client.kv.Put(put[0], timeout=CALL_TIMEOUT_S)) == NO_SPACE
                key = b"full/%d" % number
                client.kv.DeleteRange(rpc_pb2.DeleteRangeRequest(key=key), timeout=CALL_TIMEOUT_S)
                del acknowledged[key]
                server.kill()
            ballast.unlink()
            server.start()
            assert revisions(client) == acknowledged
            assert accepts_a_put(server)


def test_a_store_continues_after_a_write_without_space(tmp_path: Path) -> None:
    """A write that finds the disk full frees the reserve, and the store keeps all later writes."""
    with small_disk(tmp_path / "disk", 64 << 20) as disk:
        backend = open_leveldb(disk / "db", (disk / "ballast").unlink)
        written = {}
        for number in range(30):
            if number % 3 == 0:
                fill(disk)
                fill(disk, 1 << 12)
            key, value = b"c%d" % number, os.urandom(30_000)
            backend.write([(key, value)])
            written[key] = value
            assert not (disk / "ballast").exists()
        shutil.copytree(disk / "db", tmp_path / "killed")
        backend.close()
        with closing(open_leveldb(tmp_path / "killed")) as found:
            assert {key: found.get(key) for key in written} == written


@pytest.mark.parametrize("sees_it", [True, False])
def test_a_batch_without_space_is_written_later(tmp_path, monkeypatch, sees_it):
    """If the check before it does not see the full disk, LevelDB's own write fails, and it has to be opened again."""
    with small_disk(tmp_path / "disk", 64 << 20) as disk, closing(open_leveldb(disk / "db")) as backend:
        backend.write([(b"c0", b"before")])
        failing, following = backend.batch(), backend.batch()
        failing.put(b"c1", bytes(3 << 20))
        failing.put(record_key(2, 0), b"record")
        ballast = fill(disk)
        with monkeypatch.context() as patched:
            if not sees_it:
                patched.setattr(
                    "actcd.storage.leveldb_batch_writer.DISK", SimpleNamespace(free_bytes=lambda _: 1 << 40)
                )
            assert not finds_space(failing.write)
        assert (backend._leveldb._database is None) != sees_it
        assert not finds_space(failing.write)
        following.put(b"c2", b"after")
        ballast.unlink()
        failing.write()
        following.write()
        shutil.copytree(disk / "db", tmp_path / "killed")
    with closing(open_leveldb(tmp_path / "killed")) as found:
        assert [value for _, value in found.scan(b"c", b"d")] == [b"before", bytes(3 << 20), b"after"]
        assert found.record(2, 0) == tagged(b"record")


def test_reads_continue_while_there_are_too_few_inodes_to_open_leveldb_again(tmp_path):
    with small_disk(tmp_path / "disk", files_max=50) as disk, closing(open_leveldb(disk / "db")) as backend:
        backend.write([(b"c", b"before")])
        backend._leveldb.close()
        others = list(takewhile(lambda path: finds_space(path.touch), (disk / str(number) for number in count())))
        while not finds_space(backend.sync):
            others.pop().unlink()
            assert backend.get(b"c") == b"before"


def test_a_rotated_log_continues_after_a_full_disk(tmp_path):
    with small_disk(tmp_path / "disk", 8 << 20) as disk:
        file = MemberLogFile(disk / "log", Rotation(size_mb_max=1), lambda: datetime.now(UTC))
        file.write(bytes((1 << 20) - 5000))
        file.flush()
        ballast = fill(disk, 1 << 12)
        for _ in range(100):
            finds_space(partial(file.write, bytes(200)))
            finds_space(file.flush)
        ballast.unlink()
        file.write(b"after")
        file.close()
        assert (disk / "log").read_bytes().endswith(b"after")


def test_batches_leave_the_space_that_a_start_needs(tmp_path):
    """A start turns LevelDB's log into a table before it deletes the log."""
    with small_disk(tmp_path / "disk", 64 << 20) as disk:
        reserve = disk / "reserve"
        reserve.write_bytes(bytes(8 << 20))
        with closing(open_leveldb(disk / "db", lambda: reserve.unlink(missing_ok=True))) as backend:
            backend.write([(b"c", bytes(5 << 20))])
            fill(disk)
            for number in count():
                if not finds_space(partial(backend.write, [(b"c%d" % number, bytes(1 << 20))])):
                    break
                assert shutil.disk_usage(disk).free > logs_bytes(disk / "db")
            assert number >= 5


@pytest.mark.extended
def test_an_expiry_without_space_for_its_tombstones_waits(tmp_path: Path) -> None:
    """The end of a lease cannot be rejected, nor a deletion by another member. The member runs, also after a kill.

    A member accepts no entry without room for these tombstones, so here the store returns to its state before it.
    """
    with small_disk(tmp_path / "disk") as disk:
        settings = {**SHORT_TIMEOUTS, "data-dir": str(disk / "data")}
        with running(Server(actcd(), tmp_path / "server", settings)) as server, connect(server.endpoint) as client:
            lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=500), timeout=CALL_TIMEOUT_S).ID
            for _ in range(8):
                puts = [{"request_put": {"key": b"full/" + os.urandom(5000), "lease": lease}} for _ in range(100)]
                client.kv.Txn(rpc_pb2.TxnRequest(success=puts), timeout=CALL_TIMEOUT_S)
            server.stop()
            store = server.data_dir / "member" / "db"
            earlier = shutil.copytree(store, tmp_path / "earlier")
            server.start()
            client.lease.LeaseRevoke(rpc_pb2.LeaseRevokeRequest(ID=lease), timeout=CALL_TIMEOUT_S, wait_for_ready=True)
            assert accepts_a_put(server)  # the log then has the commit of the revocation
            server.kill()
            shutil.rmtree(store)
            shutil.copytree(earlier, store)
            store.with_name("reserve").unlink()
            ballast = fill(disk)
            os.truncate(ballast, ballast.stat().st_size - (5 << 19))  # the tombstones need 4 MB
            start_on_full_disk(server)
            wait_for(lambda: "no space for the store's changes" in server.log_tail(), 30.0, "the write fails")
            assert stale(client) == {}
            server.kill()
            server.launch()
            wait_for(lambda: page(server, "/livez")[0] == http.HTTPStatus.OK, 60.0, "it has started")
            ballast.unlink()
            wait_for(lambda: accepts_a_put(server), CALL_TIMEOUT_S, "writes work again")
            assert revisions(client) == {}


@pytest.mark.parametrize("last_step_bytes", [1 << 20, 1 << 12])
def test_a_server_survives_when_other_files_fill_its_disk(tmp_path: Path, last_step_bytes: int) -> None:
    """When other files fill the disk, even between two checks of its space, no write ends the server.

    Deletes and snapshots continue to work, also if there was no space left for the log's last write.
    """
    with small_disk(tmp_path / "disk") as disk:
        settings = {**SHORT_TIMEOUTS, "data-dir": str(disk / "data")}
        with running(Server(actcd(), tmp_path / "server", settings)) as server, connect(server.endpoint) as client:
            put = rpc_pb2.PutRequest(key=b"full/1", value=bytes(10_000))
            acknowledged = {put.key: client.kv.Put(put, timeout=CALL_TIMEOUT_S).header.revision}
            os.kill(server.pid, signal.SIGSTOP)  # otherwise the other file also gets the space that the server releases
            fill(disk)
            ballast = fill(disk, last_step_bytes)
            os.kill(server.pid, signal.SIGCONT)
            answer = outcome(lambda: client.kv.Put(put, timeout=CALL_TIMEOUT_S))
            if isinstance(answer, rpc_pb2.PutResponse):
                acknowledged[put.key] = answer.header.revision
            else:
                assert answer == NO_SPACE
            wait_for(lambda: page(server, "/health")[0] == 503, 10.0, "it says that it has no room")
            client.kv.DeleteRange(rpc_pb2.DeleteRangeRequest(key=b"none"), timeout=CALL_TIMEOUT_S)
            assert revisions(client) == acknowledged
            snapshot = client.maintenance.Snapshot(rpc_pb2.SnapshotRequest(), timeout=CALL_TIMEOUT_S)
            assert put.value in b"".join(each.blob for each in snapshot).partition(put.key)[2]
            ballast.unlink()
            wait_for(lambda: accepts_a_put(server), CALL_TIMEOUT_S, "writes work again")


def test_a_deletion_without_space_for_its_tombstones_is_rejected(tmp_path: Path) -> None:
    """Other files have also taken much of the reserve. The same keys can be deleted in parts."""
    with small_disk(tmp_path / "disk") as disk:
        settings = {"data-dir": str(disk / "data")}
        with running(Server(actcd(), tmp_path / "server", settings)) as server, connect(server.endpoint) as client:
            for _ in range(160):
                puts = [{"request_put": {"key": os.urandom(1500)}} for _ in range(100)]
                client.kv.Txn(rpc_pb2.TxnRequest(success=puts), timeout=CALL_TIMEOUT_S)
            reserve = server.data_dir / "member" / "reserve"
            wait_for(lambda: reserve.stat().st_size > 25_000_000, 30.0, "the reserve covers the deletion")
            os.kill(server.pid, signal.SIGSTOP)
            os.truncate(reserve, 20_000_000)
            fill(disk)
            os.kill(server.pid, signal.SIGCONT)
            wait_for(lambda: page(server, "/health")[0] == 503, 10.0, "it says that it has no room")
            everything = rpc_pb2.DeleteRangeRequest(key=b"\0", range_end=b"\0")
            txn = rpc_pb2.TxnRequest(failure=[{"request_txn": {"success": [{"request_delete_range": everything}]}}])
            assert outcome(lambda: client.kv.DeleteRange(everything, timeout=CALL_TIMEOUT_S)) == NO_SPACE
            assert outcome(lambda: client.kv.Txn(txn, timeout=CALL_TIMEOUT_S)) == NO_SPACE
            part = rpc_pb2.DeleteRangeRequest(key=b"\0", range_end=b"\2")
            assert client.kv.DeleteRange(part, timeout=CALL_TIMEOUT_S).deleted


@pytest.mark.extended
def test_a_member_with_a_full_disk_does_not_delay_the_cluster(tmp_path: Path) -> None:
    """A member with a full disk stays in the cluster, also after a restart, rejects growth, and catches up later.

    A member of etcd would end.
    """
    with small_disk(tmp_path / "member0" / "data") as disk:
        cluster = Cluster(tmp_path, proxied=False)
        try:
            cluster.found(3)
            full, other, _ = cluster.members
            ballast = fill(disk)
            wait_for(lambda: page(full, "/health")[0] == 503, 10.0, "it says that it has no room")
            with connect(other.endpoint) as client, connect(full.endpoint) as near:
                put = rpc_pb2.PutRequest(value=bytes(1_000_000))

                def is_put() -> bool:  # a put may be lost while the member with the full disk transfers the leadership
                    return not isinstance(outcome(lambda: client.kv.Put(put, timeout=5.0)), Failure)

                # Log, store and reserve each need this many megabytes, and all three must fit on the disk.
                for number in range(45):
                    put.key = b"full/%d" % number
                    wait_for(is_put, 60.0, "the others take a put")
                assert outcome(lambda: near.kv.Put(put, timeout=CALL_TIMEOUT_S)) == NO_SPACE
                assert full.process is not None
                assert full.process.poll() is None, full.log_tail()
                assert page(other, "/health")[0] == http.HTTPStatus.OK
                full.stop()
                full.launch()
                wait_for(lambda: page(full, "/livez")[0] == http.HTTPStatus.OK, 60.0, "it serves without entries")
                assert page(full, "/health") == (503, '{"health":"false","reason":"ALARM NOSPACE"}\n')
                assert near.maintenance.Alarm(rpc_pb2.AlarmRequest(), timeout=CALL_TIMEOUT_S).alarms
                assert 0 < len(stale(near)) < 45
                ballast.unlink()
                # A read may time out, because catching up can cost a busy machine an election.
                wait_for(lambda: stale(near) == outcome(lambda: revisions(client)), 60.0, "it has caught up")
        finally:
            cluster.close()


@pytest.mark.extended
@pytest.mark.parametrize("is_leader", [True, False])
def test_a_member_with_a_larger_disk_rejects_puts_while_the_others_can_still_delete(tmp_path, is_leader):
    with (
        small_disk(tmp_path / "member1" / "data", 200 << 20),
        small_disk(tmp_path / "member2" / "data", 200 << 20),
        closing(Cluster(tmp_path, settings={"election-timeout": 3000}, proxied=False)) as cluster,
    ):
        cluster.found(3)
        large, small, _ = cluster.members
        with (
            connect(cluster.leader().endpoint) as client,
            connect((large if is_leader else small).endpoint) as next_one,
        ):
            target = next_one.maintenance.Status(rpc_pb2.StatusRequest(), timeout=CALL_TIMEOUT_S).header.member_id
            client.maintenance.MoveLeader(rpc_pb2.MoveLeaderRequest(targetID=target), timeout=CALL_TIMEOUT_S)
        with connect(large.endpoint) as client:
            lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=500), timeout=CALL_TIMEOUT_S).ID
            acknowledged = fill_with_keys(large, 500_000)
            assert len(acknowledged) > 40
            assert revisions(client) == acknowledged
            assert "disk-majority-full" in large.log_path.read_text()
            make_room(client, lease)
        wait_for(lambda: accepts_a_put(large), 60.0, "writes work again")


@pytest.mark.extended
def test_old_segments_of_the_log_do_not_fill_the_disk(tmp_path):
    """The five that `max-wals` keeps are larger than this disk, so no deletion would free enough."""
    with small_disk(tmp_path / "disk", 256 << 20) as disk:
        settings = {"data-dir": str(disk / "data")}
        with running(Server(actcd(), tmp_path / "server", settings)) as server, connect(server.endpoint) as client:
            written_count = 0
            while written_count < 500:
                written_count += len(put_until_refused(server, 1_000_000, b"full"))
                deletion = rpc_pb2.DeleteRangeRequest(key=EVERYTHING.key, range_end=EVERYTHING.range_end)
                revision = client.kv.DeleteRange(deletion, timeout=CALL_TIMEOUT_S).header.revision
                client.kv.Compact(rpc_pb2.CompactionRequest(revision=revision, physical=True), timeout=CALL_TIMEOUT_S)
                client.maintenance.Defragment(rpc_pb2.DefragmentRequest(), timeout=CALL_TIMEOUT_S)
                wait_for(lambda: accepts_a_put(server), CALL_TIMEOUT_S, "writes work again")
            server.kill()
            server.start()


@pytest.mark.extended
def test_a_snapshot_without_space_is_logged_and_sent_less_often(tmp_path):
    settings = {"snapshot-catchup-entries": 5}
    with (
        small_disk(tmp_path / "member1" / "data") as disk,
        closing(Cluster(tmp_path, settings=settings, proxied=False)) as cluster,
    ):
        cluster.found(1)
        [leader] = cluster.members
        with connect(leader.endpoint) as client:
            for number in range(50):
                client.kv.Put(rpc_pb2.PutRequest(key=b"%d" % number, value=bytes(1 << 20)), timeout=CALL_TIMEOUT_S)
        lengthen_log(leader, BEHIND_ENTRIES)
        (disk / "ballast").write_bytes(bytes(70 << 20))
        learner = cluster.join(learner=True)

        def rejections():
            *complete, _ = learner.log_path.read_text().split("\n")
            lines = [line for line in complete if "snapshot-rejected" in line]
            return [datetime.fromisoformat(json.loads(line)["ts"]) for line in lines]

        pause = timedelta(seconds=4)
        wait_for(lambda: any(b - a >= pause for a, b in pairwise(rejections())), 60.0, "the pauses grow")
        (disk / "ballast").unlink()
        learner.wait_until_ready()
