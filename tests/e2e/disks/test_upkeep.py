"""Protection of running servers: automatic compaction, and detection of corruption and of stalled disks."""

import http.client
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, closing, contextmanager
from pathlib import Path

import grpc
import pytest

from actcd.core.errors import MemberBehind
from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import Cluster, MemberProcess, Writer, cluster_of
from tests.e2e.conftest import MakeServer
from tests.e2e.corrupt import change_one_byte, lose_live_key
from tests.e2e.harness import Program, Server, actcd, real_etcd, wait_for

pytestmark = pytest.mark.e2e


def page(server: Server, path: str) -> tuple[int, str]:
    """Return status and text of a page."""
    with closing(http.client.HTTPConnection("127.0.0.1", server.client_port, timeout=5.0)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def put(endpoint: str, key: bytes, value: bytes = b"v") -> int:
    """Put at one server and return the revision."""
    with connect(endpoint) as client:
        return int(client.kv.Put(rpc_pb2.PutRequest(key=key, value=value), timeout=CALL_TIMEOUT_S).header.revision)


def is_compacted(server: Server, revision: int) -> bool:
    """Whether a read at *revision* fails because of a compaction."""
    with connect(server.endpoint) as client:
        try:
            client.kv.Range(rpc_pb2.RangeRequest(key=b"key", revision=revision), timeout=CALL_TIMEOUT_S)
        except grpc.RpcError as error:
            return "required revision has been compacted" in str(error.details())
    return False


@pytest.mark.parametrize("program", [actcd(), real_etcd()], ids=lambda program: program.name)
def test_old_history_is_compacted_automatically(make_server: MakeServer, program: Program) -> None:
    """History older than the retention is compacted without a client's request, and current values stay readable."""
    server = make_server(program, {"auto-compaction-mode": "periodic", "auto-compaction-retention": "1s"})
    first = put(server.endpoint, b"key", b"old")
    put(server.endpoint, b"key", b"new")
    wait_for(lambda: is_compacted(server, first), 15.0, "the first revision is compacted")
    with connect(server.endpoint) as client:
        answer = client.kv.Range(rpc_pb2.RangeRequest(key=b"key"), timeout=CALL_TIMEOUT_S)
    assert [kv.value for kv in answer.kvs] == [b"new"]


# -- corruption ------------------------------------------------------------------------------------------------------


def compact(endpoint: str, revision: int) -> None:
    """Compact at *revision*."""
    with connect(endpoint) as client:
        client.kv.Compact(rpc_pb2.CompactionRequest(revision=revision), timeout=CALL_TIMEOUT_S)


def corrupt_alarms(member: Server) -> list[int]:
    """Return the members with a CORRUPT alarm."""
    with connect(member.endpoint) as client:
        alarms = client.maintenance.Alarm(rpc_pb2.AlarmRequest(alarm=rpc_pb2.CORRUPT), timeout=CALL_TIMEOUT_S).alarms
    return [alarm.memberID for alarm in alarms]


def damage(member: MemberProcess) -> None:
    """Stop *member* and change one byte of a stored value."""
    member.stop()  # which writes its last changes
    assert change_one_byte(member.data_dir, b"right", b"wrong") == 1


def reads(member: Server) -> bool:
    """Whether *member*, which must still run, answers a linearizable read."""
    assert member.process is not None, "not started"
    assert member.process.poll() is None, f"{member.name} has exited:\n{member.log_tail()}"
    with connect(member.endpoint) as client:
        try:
            client.kv.Range(rpc_pb2.RangeRequest(key=b"key"), timeout=CALL_TIMEOUT_S)
        except grpc.RpcError:
            return False
    return True


def expect_writes_refused(member: Server) -> None:
    """Assert that every write fails with the error of a CORRUPT alarm, and that reads still work."""
    with connect(member.endpoint) as client:
        for method, request in (
            (client.kv.Put, rpc_pb2.PutRequest(key=b"k")),
            (client.kv.DeleteRange, rpc_pb2.DeleteRangeRequest(key=b"k")),
            (client.kv.Compact, rpc_pb2.CompactionRequest(revision=2)),
            (client.lease.LeaseGrant, rpc_pb2.LeaseGrantRequest(TTL=60)),
        ):
            with pytest.raises(grpc.RpcError) as refused:
                method(request, timeout=CALL_TIMEOUT_S)
            assert refused.value.code() is grpc.StatusCode.DATA_LOSS
            assert refused.value.details() == "etcdserver: corrupt cluster"
        assert client.kv.Range(rpc_pb2.RangeRequest(key=b"key"), timeout=CALL_TIMEOUT_S).kvs


def test_a_member_with_damaged_data_does_not_start(tmp_path: Path) -> None:
    """A member with one changed byte on disk does not start, and logs the reason.

    This is the initial check, which is on by default.
    """
    with cluster_of(3, tmp_path) as cluster:
        put(cluster.members[0].endpoint, b"key", b"right")
        cluster.wait_until_equal()
        victim = cluster.followers()[0]
        damage(victim)
        process = victim.launch()
        assert process.wait(90.0) == 1
        assert "found data inconsistency with peers" in victim.log_tail()
        put(cluster.leader().endpoint, b"key", b"others go on")


@pytest.mark.parametrize(
    "settings",
    [
        {"feature-gates": "InitialCorruptCheck=false,CompactHashCheck=false", "corrupt-check-time": "1s"},
        {"feature-gates": "InitialCorruptCheck=false", "compact-hash-check-time": "1s", "corrupt-check-time": 0},
    ],
    ids=["periodic", "after a compaction"],
)
def test_the_leader_detects_a_member_with_damaged_data(tmp_path: Path, settings: Mapping[str, object]) -> None:
    """When one byte changes on the disk of a stopped member, the alarm names it and stops all writes everywhere."""
    with cluster_of(3, tmp_path, settings) as cluster:
        put(cluster.members[0].endpoint, b"key", b"right")
        last = put(cluster.members[0].endpoint, b"other")
        cluster.wait_until_equal()
        victim = cluster.followers()[0]
        damage(victim)
        victim.launch()
        # Do not wait until it is healthy: the leader may raise the alarm before, and then it never becomes healthy.
        wait_for(lambda: reads(victim), 90.0, "the victim serves")
        victim_id, leader = cluster.member_id(victim), cluster.leader()
        if "CompactHashCheck" not in str(settings["feature-gates"]):
            compact(leader.endpoint, last)
        wait_for(lambda: corrupt_alarms(leader) == [victim_id], 60.0, "the alarm is raised")
        for member in cluster.members:
            expect_writes_refused(member)
        assert "corruption was found" in leader.log_path.read_text()


def test_hashes_of_actcd_and_etcd_can_be_compared(tmp_path: Path) -> None:
    """An actcd that leads a real etcd 3.5.1 can compare hashes with it, and raises no false alarm."""
    settings = {"experimental-corrupt-check-time": 1_000_000_000}
    cluster = Cluster(tmp_path, programs=[actcd(), actcd(), real_etcd()], settings=settings)
    try:
        cluster.found(3)
        for number in range(20):
            put(cluster.members[number % 3].endpoint, b"key%d" % (number % 4), b"%d" % number)
        compact(cluster.members[2].endpoint, 9)
        put(cluster.members[0].endpoint, b"key")
        leader = cluster.leader()
        if leader.program.name == "etcd":
            with connect(leader.endpoint) as client:
                target = cluster.member_id(cluster.members[0])
                client.maintenance.MoveLeader(rpc_pb2.MoveLeaderRequest(targetID=target), timeout=CALL_TIMEOUT_S)
            wait_for(lambda: cluster.leader() is cluster.members[0], 20.0, "actcd leads")
            leader = cluster.members[0]
        wait_for(lambda: "corruption check passed" in leader.log_path.read_text(), 20.0, "all were compared")
        assert corrupt_alarms(leader) == []
        assert "corruption was found" not in leader.log_path.read_text()
    finally:
        cluster.close()


# -- a stalled disk ----------------------------------------------------------------------------------------------------

STALL_S = 60

StalledDisk = Callable[[Server], AbstractContextManager[None]]


@pytest.fixture
def stalled_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> StalledDisk:
    """Return a context in which every fdatasync of a member waits, and nothing else does.

    strace would stop the member at each system call, and threads make many when they take turns at the GIL. On a busy
    machine, the member would then not respond at all.
    """
    if sys.platform != "linux" or shutil.which("cc") is None:
        pytest.skip("Linux and a C compiler are needed to make a disk hang")
    library = tmp_path / "stalled_disk.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("stalled_disk.c")], check=True)
    monkeypatch.setenv("LD_PRELOAD", str(library))
    monkeypatch.setenv("STALLED_DISKS", str(tmp_path))

    @contextmanager
    def stall(member: Server) -> Iterator[None]:
        mark = tmp_path / str(member.pid)
        mark.touch()
        try:
            yield
        finally:
            mark.unlink()

    return stall


@pytest.mark.extended
def test_a_leader_with_a_stalled_disk_is_replaced(tmp_path: Path, stalled_disk: StalledDisk) -> None:
    """When the leader's disk stalls, another member leads and writes go on.

    The process still runs, answers, and could go on sending heartbeats.
    """
    # Only calls can be delayed from outside, not the kernel's own syncs. test_wal.py covers how those are observed.
    with cluster_of(3, tmp_path, {"log-sync": "thread"}) as cluster:
        old = cluster.leader()
        others = [member for member in cluster.members if member is not old]
        writer = Writer([member.endpoint for member in others])
        writer.wait_for_more(20)
        writer.gap_s = 0.0
        with stalled_disk(old):
            wait_for(lambda: cluster.leader() in others, 20.0, "another leads, and the old leader knows")
            writer.wait_for_more(50)
            wait_for(lambda: "the disk does not respond" in old.log_path.read_text(), 20.0, "it notices the stall")
            with connect(old.endpoint) as client:  # the event loop does not wait for the disk
                request = rpc_pb2.RangeRequest(key=b"w", range_end=b"x", serializable=True)
                assert client.kv.Range(request, timeout=5.0).count
                wait_for(lambda: b"is behind" in old.page("/readyz")[1], 20.0, "it is not ready")
                assert MemberBehind.text in client.maintenance.Status(rpc_pb2.StatusRequest(), timeout=5.0).errors
            assert old.page("/livez")[0] == 200
        writer.stop()
        assert writer.gap_s < STALL_S / 4
        wait_for(lambda: old.page("/readyz")[0] == 200, 20.0, "it has caught up")
        put(old.endpoint, b"after", b"v")
        cluster.wait_until_equal()


@pytest.mark.parametrize("log_sync", ["kernel", "thread"])
def test_a_lone_member_with_a_stalled_disk_still_answers(
    make_server: MakeServer, stalled_disk: StalledDisk, log_sync: str
) -> None:
    """As etcd does: otherwise its supervisor takes it for hung, and ends it, which a stalled disk makes no better."""
    server = make_server(actcd(), {"log-sync": log_sync})
    for number in range(50):  # one client alone, whose syncs are short: the case in which it pays to wait for them
        put(server.endpoint, b"w%d" % number)
    with stalled_disk(server), connect(server.endpoint) as client:

        def stalls() -> bool:
            client.kv.Put.future(rpc_pb2.PutRequest(key=b"stuck"), timeout=STALL_S)
            # The kernel's own syncs cannot be delayed from outside, only calls.
            return log_sync == "kernel" or "the disk does not respond" in server.log_path.read_text()

        wait_for(stalls, 20.0, "it notices the stall")
        assert page(server, "/livez") == (200, "ok\n")
        request = rpc_pb2.RangeRequest(key=b"w", range_end=b"x", serializable=True)
        assert client.kv.Range(request, timeout=5.0).count == 50
    put(server.endpoint, b"after")


def test_a_lost_live_key_is_detected_and_restored(make_server: MakeServer) -> None:
    """A key that the index lacks is detected, and restored at the next start.

    The key's revisions still exist, so hashes do not show the loss. Only the member itself can detect it.
    """
    server = make_server(actcd(), {})
    put(server.endpoint, b"key", b"right")
    server.stop()
    lose_live_key(server.data_dir, b"key")
    server.launch()  # not until it is healthy, which it never is with the alarm
    wait_for(lambda: reads(server), 60.0, "it serves")
    wait_for(lambda: len(corrupt_alarms(server)) == 1, 30.0, "the alarm is raised")
    assert "it does not serve the change at revision 2" in server.log_path.read_text()
    server.stop()
    server.launch()
    wait_for(lambda: reads(server), 60.0, "it serves again")
    expect_writes_refused(server)
    with connect(server.endpoint) as client:
        found = client.kv.Range(rpc_pb2.RangeRequest(key=b"key"), timeout=CALL_TIMEOUT_S).kvs
    assert [kv.value for kv in found] == [b"right"]
